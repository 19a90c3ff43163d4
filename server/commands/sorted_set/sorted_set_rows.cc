#include "server/commands/sorted_set/sorted_set_rows.h"

#include <bit>
#include <cctype>
#include <cerrno>
#include <charconv>
#include <cmath>

#include "base/codec.h"
#include "server/commands/collection/members.h"
#include "server/resp/double_text.h"

namespace cairn::server {
namespace {
constexpr uint64_t kSignBit = uint64_t{1} << 63;
constexpr uint64_t kErasedOneByOne = 64;
}  // namespace

std::string encode_score_member_key(double score, std::string_view member) {
  const auto bits = std::bit_cast<uint64_t>(score == 0 ? 0.0 : score);
  std::string key;
  const uint64_t ordered = (bits & kSignBit) != 0 ? ~bits : bits | kSignBit;
  write_raw(write_fixed(extend(key, sizeof ordered + member.size()), std::byteswap(ordered)), member);
  return key;
}

double decode_score_from_key(std::string_view order_key) {
  const uint64_t bits = std::byteswap(Decoder(order_key).u64());
  return std::bit_cast<double>((bits & kSignBit) != 0 ? bits ^ kSignBit : ~bits);
}

bool parse_score(std::string_view text, double& score) {
  if (text.empty() || std::isspace(static_cast<unsigned char>(text[0]))) return false;
  const auto plain = std::from_chars(text.begin(), text.end(), score);  // several times as fast
  if (plain.ec == std::errc() && plain.ptr == text.end()) return !std::isnan(score);
  const std::string terminated(text);
  char* end = nullptr;
  errno = 0;
  score = std::strtod(terminated.c_str(), &end);
  const bool beyond = errno == ERANGE && (std::isinf(score) || score == 0);
  return end == terminated.c_str() + terminated.size() && !beyond && !std::isnan(score);
}

std::string score_text(double score) { return std::string(DoubleText(score).view()); }

void write_score(Call& call, double score) { write_double(call.reply, DoubleText(score).view()); }

void write_double(RespWriter& reply, std::string_view text) {
  if (reply.proto() == 2) return reply.bulk(text);
  reply.buffer().append(",").append(text).append("\r\n");
}

Scores score_reply_format(const Call& call, bool with_scores) {
  if (!with_scores) return Scores::kWithout;
  return call.reply.proto() == 3 ? Scores::kPaired : Scores::kFlat;
}

bool write_member_and_score(Call& call, std::string_view order_key, Scores scores) {
  if (scores == Scores::kPaired) call.reply.array(2);
  if (!call.reply_bulk(member_of(order_key))) return false;
  if (scores != Scores::kWithout) write_score(call, decode_score_from_key(order_key));
  return true;
}

void reply_with_scored_members(Call& call, const std::vector<std::string>& order_keys, Scores scores) {
  call.reply.array(scored_items(order_keys.size(), scores));
  for (const std::string& key : order_keys) write_member_and_score(call, key, scores);
}

void store_sorted_set_and_reply(Call& call, std::string_view key, const std::vector<std::string>& order_keys,
                                std::string_view event) {
  const Asking asking(call.ctx, false);
  SortedSet target(call, key);
  if (!call.ok() || !call.expect(WorkBudget::kRow * order_keys.size())) return;
  target.clear();
  target.fill(order_keys);
  target.save();
  target.rows.announce_stored(event);
  call.count(order_keys.size());
}

std::optional<double> SortedSet::score(std::string_view member) {
  return find_member_value(rows, member).transform(decode_score_from_key);
}

uint64_t SortedSet::rank(std::string_view key) {
  const PackedItems* items = rows.packed();
  return items != nullptr ? packed_lower_bound(*items, Encoding::kSortedSet, key) : order_.rank(key);
}

std::string SortedSet::order_key_at_rank(uint64_t rank) {
  const PackedItems* items = rows.packed();
  return items != nullptr ? std::string((*items)[rank]) : order_.key_at(rank);
}

void SortedSet::visit_order_keys(CountedTree::Walk options, const CountedTree::Visit& visit) {
  const PackedItems* items = rows.packed();
  if (items == nullptr) return order_.visit_keys(options, visit);
  const uint64_t low = rank(options.low), high = std::max(low, rank(options.high));
  for (uint64_t i = options.skipped; i < high - low; ++i) {
    if (!rows.call().spend(1) || !visit((*items)[options.from == End::kLow ? low + i : high - 1 - i])) break;
  }
}

void SortedSet::clear() {
  rows.delete_key_and_reset();
  order_.clear();
}

void SortedSet::fill(std::span<const std::string> order_keys) {
  if (order_keys.size() <= PackedItems::kItemsMax) {
    for (const std::string& key : order_keys)
      set_member_score(member_of(key), std::nullopt, decode_score_from_key(key));
    return;
  }
  uint64_t bytes = 0;
  for (const std::string& key : order_keys) bytes += key.size();
  rows.put_new_members(order_keys.size(), bytes, [&](RowGroupWriter& writer) {
    add_member_rows(
        writer, order_keys.size(), [&](size_t i) { return member_of(order_keys[i]); },
        [&](size_t i, std::string& row) { row.append(order_keys[i], 0, sizeof(double)); });
    for (const std::string& key : order_keys) order_.toggle(key);
  });
}

void SortedSet::insert_member_rows(std::string key) {
  rows.put_row(row_name_for_member(member_of(key)), std::string_view(key).substr(0, sizeof(double)));
  order_.toggle(std::move(key));
  ++rows.count;
}

void SortedSet::erase_packed(std::string_view key) {
  const uint64_t index = rank(key);
  index < rows.packed()->size() ? rows.packed()->erase(index) : rows.call().refuse(kCorruptRow);
}

void SortedSet::set_member_score(std::string_view member, std::optional<double> old_score, double score) {
  PackedItems* const items = rows.packed();
  if (old_score) {
    items != nullptr ? erase_packed(encode_score_member_key(*old_score, member))
                     : order_.toggle(encode_score_member_key(*old_score, member));
    --rows.count;
  }
  std::string key = encode_score_member_key(score, member);
  if (items == nullptr) {
    insert_member_rows(std::move(key));
  } else if (items->try_insert(rank(key), key, rows.call().ctx.rows.packed_bytes_max)) {
    rows.call().spend(WorkBudget::kRow / 2);
    ++rows.count;
  } else {
    const PackedItems earlier = rows.take_items_and_unpack();
    for (size_t i = 0; i < earlier.size(); ++i) insert_member_rows(std::string(earlier[i]));
    insert_member_rows(std::move(key));
  }
  rows.outgrown = rows.outgrown || size() > kInlineFieldsMax || member.size() > kInlineItemBytesMax;
}

void SortedSet::erase(std::span<const std::string> order_keys) {
  if (order_keys.size() == size()) return clear();
  for (const std::string& key : order_keys) {
    if (rows.packed() != nullptr) {
      erase_packed(key);
    } else {
      rows.remove_row(row_name_for_member(member_of(key)));
      order_.toggle(key);
    }
  }
  rows.count -= order_keys.size();
}

void SortedSet::collect_keys_at_ranks(Slice ranks, std::vector<std::string>& order_keys) {
  if (ranks.count == 0) return;
  visit_order_keys({.skipped = ranks.first, .expected = ranks.count}, [&](std::string_view key) {
    return rows.call().reserve_memory(order_keys.emplace_back(key).size()) && --ranks.count > 0;
  });
}

void SortedSet::erase_ranks(Slice ranks) {
  if (PackedItems* items = rows.packed()) {
    rows.count -= ranks.count;
    return items->erase(ranks.first, ranks.count);
  }
  Call& call = rows.call();
  const uint64_t staying = size() - ranks.count, behind = ranks.first + ranks.count;
  if (!call.expect(WorkBudget::kRow * std::min(staying, ranks.count))) return;
  std::vector<std::string> keys;
  if (staying > 0 && (ranks.count <= kErasedOneByOne || ranks.count < staying)) {
    collect_keys_at_ranks(ranks, keys);
    if (call.ok()) erase(keys);
    return;
  }
  collect_keys_at_ranks({0, ranks.first}, keys);
  collect_keys_at_ranks({behind, size() - behind}, keys);
  if (!call.ok()) return;
  rows.clear_rows_for_rewrite();
  order_.clear();
  fill(keys);
}

void SortedSet::save() {
  pack_if_small(rows);
  if (rows.packed() != nullptr) return rows.save_or_delete_if_empty();
  if (size() > 0) order_.write_pending_changes();
  if (size() > 0 && order_.shape().keys != size()) rows.call().refuse(kCorruptRow);
  rows.may_keep_meta_row = true;
  rows.save_or_delete_if_empty(std::string(1, static_cast<char>(order_.shape().height)));
}

void add_scored_members_and_reply(Call& call, const AddOptions& options,
                                  std::span<const std::pair<double, std::string_view>> members) {
  SortedSet set(call, call.argv[1]);
  if (!set.usable()) return;
  uint64_t added = 0, changed = 0;
  std::optional<double> result;
  for (auto [score, member] : members) {
    const auto before = set.score(member);
    if (before ? options.only_new : options.only_old) continue;
    if (before && options.increment) score += *before;
    if (std::isnan(score)) return call.reply.error("ERR resulting score is not a number (NaN)");
    if (before && ((options.only_higher && score <= *before) || (options.only_lower && score >= *before))) continue;
    result = score;
    if (before == score) continue;
    set.set_member_score(member, before, score);
    ++(before ? changed : added);
  }
  if (added + changed > 0) set.save(options.increment ? "zincr" : "zadd");
  if (!options.increment) return call.count(options.count_changed ? added + changed : added);
  result ? write_score(call, *result) : call.reply.null();
}

}  // namespace cairn::server
