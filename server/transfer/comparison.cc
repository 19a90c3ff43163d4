#include "server/transfer/comparison.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>

#include "base/ascii.h"
#include "base/checksum.h"
#include "server/commands/bitmap/bit_count.h"
#include "server/commands/bloom/filter.h"
#include "server/commands/dump/rdb_value.h"
#include "server/commands/hyperloglog/sketch.h"
#include "server/commands/json/comparison.h"
#include "server/commands/json/text_parser.h"
#include "server/commands/series/codec/block.h"
#include "server/commands/series/series_commands.h"
#include "server/commands/sorted_set/sorted_set_rows.h"
#include "server/resp/error_texts.h"
#include "server/resp/reply_parser.h"

namespace cairn::server::transfer {

// An expected reply in RESP2. The null of RESP3 stands for any reply.
class Comparison::Reply {
 public:
  Reply& array(size_t count) { return line('*', count); }
  Reply& number(uint64_t value) { return line(':', static_cast<int64_t>(value)); }
  Reply& status(std::string_view text) { return line('+', text); }
  Reply& null() { return line('$', -1); }
  Reply& text(std::string_view text) {
    line('$', text.size()).bytes.append(text) += "\r\n";
    return *this;
  }
  Reply& texts(std::span<const std::string> all) {
    array(all.size());
    for (const std::string& one : all) text(one);
    return *this;
  }
  Reply& any(size_t count = 1) {
    while (count-- > 0) line('_', "");
    return *this;
  }

  static bool matches(std::string_view wanted, std::string_view got) {
    for (ReplyHead head; read_reply_head(wanted, head) == ReplyState::kComplete; wanted.remove_prefix(head.bytes)) {
      size_t length = head.bytes;
      if (head.type == '_' ? reply_length(got, length) != ReplyState::kComplete
                           : !got.starts_with(wanted.substr(0, length)))
        return false;
      got.remove_prefix(length);
    }
    return true;
  }

  std::string bytes;

 private:
  Reply& line(char type, const auto& value) {
    fmt::format_to(std::back_inserter(bytes), "{}{}\r\n", type, value);
    return *this;
  }
};

namespace {
constexpr uint64_t kNoExpiry = UINT64_MAX;  // The reply -1, as an unsigned number.
constexpr size_t kScoreReplyBytes = 32;
constexpr uint16_t kFirstVersionWithStreamCounters = 10;
constexpr uint64_t kSkewMs = 1000;  // the cluster's clock may be so far ahead

// Two HyperLogLogs are equal if their registers are. The encoding and the cached count depend on who has read them.
std::optional<hll::Registers> decode_hll_registers(std::string_view value) {
  hll::Registers registers{};
  return hll::has_valid_hll_header_and_size(value) && hll::merge_sketch_into_registers(registers, value)
             ? std::optional(registers)
             : std::nullopt;
}

// The order of members and the spelling of numbers and strings may differ.
bool are_equal_documents(std::string_view one, std::string_view other) {
  if (one == other) return true;
  const Result<json::Parsed> left = json::parse_json_text(one), right = json::parse_json_text(other);
  if (!left || !right) return false;
  WorkBudget unlimited;
  json::Source source(unlimited);
  source.raise_step_limit_for(left->bytes.size() + right->bytes.size());
  return json::are_equal(source, left->value(), right->value()) && source.complete();
}

// The text of a score depends on the cluster's Redis version, so the numbers are compared.
bool reply_matches_scores(std::string_view reply, std::span<const double> scores) {
  const std::vector<std::string> words = flatten_reply(reply).value_or(std::vector<std::string>());
  return std::ranges::equal(words, scores, [](const std::string& word, double wanted) {
    double score = 0;
    return parse_score(word, score) && score == wanted;
  });
}

bool reply_matches_samples(std::string_view reply, const series::Samples& samples) {
  const std::vector<std::string> words = flatten_reply(reply).value_or(std::vector<std::string>());
  if (words.size() != 2 * samples.size()) return false;
  for (size_t i = 0; i < samples.size(); ++i) {
    double value = 0;
    if (words[2 * i] != std::to_string(samples[i].ms) || !series::parse_sample_value(words[2 * i + 1], value))
      return false;
    if (value != samples[i].value && !(std::isnan(value) && std::isnan(samples[i].value))) return false;
  }
  return true;
}
}  // namespace

void Comparison::report_difference(uint64_t database, const std::string& key, std::string_view what) {
  std::string line = fmt::format("db {} key {}: {}", database, quote_and_truncate_name(key), what);
  differing_ != nullptr ? void((*differing_)[{database, key}] = std::move(line)) : report_(line);
}

Result<void> Comparison::report_if_key_exists(const KeyName& key, std::string_view message) {
  Request request;
  request.add_command({"EXISTS", key.second}).done = [this, key, message](std::string_view reply,
                                                                          bool) -> Result<void> {
    CAIRN_TRY_VOID(flatten_reply(reply));
    if (reply != ":0\r\n") report_difference(key.first, key.second, message);
    return {};
  };
  return target_.send(key.first, std::move(request));
}

Result<void> Comparison::expect_left_out_keys_absent() {
  Result<void> done;
  plan_.left_out_keys.for_each([&](uint64_t own, const std::string& key, const std::string& /*reason*/) {
    const auto database = plan_.databases.find(own);
    if (!done || database == plan_.databases.end()) return;
    seen_.push_back(hash64(key, plan_.rules.holder_of(database->second, key)));
    done = report_if_key_exists({database->second, key}, "left out, but the cluster has a key of that name");
  });
  return done;
}

// `what` must be a string literal, because it is used after this call.
void Comparison::send_and_compare_reply(const Reply& wanted, std::string_view what,
                                        std::initializer_list<std::string_view> words,
                                        std::span<const std::string> more) {
  send_and_check_reply([bytes = wanted.bytes](std::string_view reply) { return Reply::matches(bytes, reply); },
                       wanted.bytes.size(), what, std::move(Request().add_command(words, more)));
}

void Comparison::send_and_check_reply(ReplyCheck is_right, size_t reply_bytes, std::string_view what, Request request) {
  if (!outcome_ || subject_->reported) return;
  request.reply_bytes = reply_bytes;
  request.done = [this, subject = subject_, is_right = std::move(is_right), what](std::string_view reply,
                                                                                  bool) -> Result<void> {
    if (subject->reported || is_right(reply)) return {};
    const Key& key = subject->key;
    if (reply.starts_with('-') && !reply.starts_with("-WRONGTYPE") && !reply.starts_with("-NOGROUP") &&
        !reply.starts_with("-SIBLINGS") && !is_error(reply, kNoSuchKey) && !is_error(reply, kNoSuchSeries))
      return with_context(flatten_reply(reply).error(), key.describe_with_location());
    if (subject->changes_ms != 0 && subject->changes_ms <= clock_.wall_ms() + kSkewMs) return {};
    subject->reported = true;
    const bool unfinished = reply.substr(1).starts_with(kUnfinished);
    report_difference(key.database, key.name,
                      reply == "+none\r\n" ? "missing"
                      : unfinished         ? "its import is unfinished"
                                           : what);
    return {};
  };
  outcome_ = target_.send(subject_->key.database, std::move(request));
}

Result<void> Comparison::take_key_piece(const Piece& piece) {
  const Key& key = piece.key;
  if (piece.first()) {
    const uint64_t* database = plan_.target_database_for(key);
    subject_.reset();
    if (database == nullptr || is_due(key.expire_ms, clock_)) return {};
    subject_ = std::make_shared<Subject>(Subject{{*database, key.name, key.expire_ms, key.offset}, key.expire_ms});
  }
  if (!subject_) return {};
  const bool first_to_count = subject_->elements == 0;
  const uint64_t now = clock_.wall_ms();
  for (const uint64_t ms : piece.value.expiries) {
    if (ms > now && (subject_->changes_ms == 0 || ms < subject_->changes_ms)) subject_->changes_ms = ms;
  }
  subject_->elements += piece.elements_so_far() - piece.before -
                        static_cast<uint64_t>(std::ranges::count_if(piece.value.expiries,
                                                                    [&](uint64_t ms) { return ms != 0 && ms <= now; }));
  if (subject_->elements == 0 && piece.value.type == ValueType::kHash) return {};  // A hash without fields is no key.
  if (first_to_count) {
    seen_.push_back(hash64(key.name, plan_.rules.holder_of(subject_->key.database, key.name)));
    send_and_compare_reply(Reply().status(to_string(piece.value.type)), "another type", {"TYPE", key.name});
    if (plan_.exact_expiries)
      send_and_compare_reply(Reply().number(key.expire_ms == 0 ? kNoExpiry : key.expire_ms), "another expiry",
                             {"PEXPIRETIME", key.name});
  }
  compare_elements(piece);
  return outcome_;
}

void Comparison::compare_elements(const Piece& piece) {
  const std::string& key = piece.key.name;
  const std::vector<std::string>& items = piece.value.items;
  const auto expect_length = [&](std::string_view command) {
    if (piece.last) send_and_compare_reply(Reply().number(subject_->elements), "another length", {command, key});
  };
  Reply each;
  switch (piece.value.type) {
    case ValueType::kString:
      return piece.value.bitmap_bytes != 0 ? compare_bitmap(piece) : compare_string(key, items[0]);
    case ValueType::kList:
      send_and_compare_reply(
          Reply().texts(items), "other elements",
          {"LRANGE", key, std::to_string(piece.before), std::to_string(piece.elements_so_far() - 1)});
      return expect_length("LLEN");
    case ValueType::kSet:
      each.array(items.size());
      for (size_t i = 0; i < items.size(); ++i) each.number(1);
      send_and_compare_reply(each, "other members", {"SMISMEMBER", key}, items);
      return expect_length("SCARD");
    case ValueType::kSortedSet:
      send_and_check_reply(
          [scores = piece.value.scores](std::string_view reply) { return reply_matches_scores(reply, scores); },
          kScoreReplyBytes * items.size(), "other members or scores",
          std::move(Request().add_command({"ZMSCORE", key}, items)));
      return expect_length("ZCARD");
    case ValueType::kHash: compare_hash_fields(piece); return expect_length("HLEN");
    case ValueType::kStream:
      compare_stream_entries(piece);
      if (piece.last) compare_consumer_groups(piece);
      return;
    case ValueType::kJson: return compare_document(piece);
    case ValueType::kBloom:
      if (piece.last) compare_bloom_filter(piece);
      return;
    case ValueType::kSeries:
      compare_samples(piece);
      if (piece.last) compare_series_options(piece);
      return;
  }
}

void Comparison::compare_document(const Piece& piece) {
  subject_->text += piece.value.items[0];
  if (!piece.last) return;
  const auto is_equal = [subject = subject_](std::string_view reply) {
    ReplyHead head;
    return read_reply_head(reply, head) == ReplyState::kComplete && are_equal_documents(subject->text, head.text);
  };
  send_and_check_reply(is_equal, subject_->text.size(), "another value",
                       std::move(Request().add_command({"JSON.GET", piece.key.name})));
}

void Comparison::compare_samples(const Piece& piece) {
  constexpr size_t kSampleReplyBytes = 48;
  series::Samples samples;
  for (Decoder in(piece.value.series.blocks); !in.at_end();) (void)series::decode_block(in.bytes(), samples);
  if (samples.empty()) return;
  subject_->samples += samples.size();
  Request request;
  request.add_command({"TS.RANGE", piece.key.name, std::to_string(samples.front().ms),
                       std::to_string(samples.back().ms), "COUNT", std::to_string(samples.size() + 1)});
  send_and_check_reply([samples](std::string_view reply) { return reply_matches_samples(reply, samples); },
                       kSampleReplyBytes * samples.size(), "other samples", std::move(request));
}

void Comparison::compare_series_options(const Piece& last_piece) {
  const series::Options& options = last_piece.value.series.options;
  const series::Labels& labels = last_piece.value.series.settings.labels;
  Reply info;
  info.array(28).status("totalSamples").number(subject_->samples).any(6);
  info.status("retentionTime").number(options.retention_ms).any(6);
  info.status("duplicatePolicy").status(ascii_lower(series::kPolicyNames.at(static_cast<size_t>(options.policy))));
  info.status("labels").array(labels.size());
  for (const auto& [name, value] : labels) info.array(2).text(name).text(value);
  send_and_compare_reply(info, "another number of samples, or other options or labels",
                         {"TS.INFO", last_piece.key.name});
}

// Only DUMP shows the bits of a Bloom filter, so those of a filter that comes in pieces are not compared.
void Comparison::compare_bloom_filter(const Piece& last_piece) {
  const bloom::Shape shape = bloom::Shape::decode(last_piece.value.shape).value_or(bloom::Shape());
  uint64_t items = 0;
  for (const bloom::Layer& layer : shape.layers) items += layer.items;
  send_and_compare_reply(Reply().number(items), "another number of items", {"BF.CARD", last_piece.key.name});
  if (last_piece.whole.empty()) return;
  const auto has_its_bits = [payload = std::string(last_piece.whole)](std::string_view reply) {
    ReplyHead head;
    return read_reply_head(reply, head) == ReplyState::kComplete && head.text.starts_with(payload);
  };
  send_and_check_reply(has_its_bits, last_piece.whole.size(), "other items",
                       std::move(Request().add_command({"DUMP", last_piece.key.name})));
}

void Comparison::compare_string(const std::string& key, const std::string& value) {
  if (!decode_hll_registers(value)) return send_and_compare_reply(Reply().text(value), "another value", {"GET", key});
  const auto has_its_registers = [value](std::string_view reply) {
    ReplyHead head;
    return read_reply_head(reply, head) == ReplyState::kComplete &&
           decode_hll_registers(head.text) == decode_hll_registers(value);
  };
  send_and_check_reply(has_its_registers, hll::kDenseBytes, "another value",
                       std::move(Request().add_command({"GET", key})));
}

// If all items are equal and no further bit is set, the bytes between the items are zero in the cluster too.
void Comparison::compare_bitmap(const Piece& piece) {
  const rdb::Value& value = piece.value;
  const std::string& key = piece.key.name;
  for (size_t i = 0; i < value.items.size(); ++i) {
    const std::string& item = value.items[i];
    if (item.empty()) continue;
    subject_->set_bits += count_set_bits(item);
    send_and_compare_reply(
        Reply().text(item), "another value",
        {"GETRANGE", key, std::to_string(value.offsets[i]), std::to_string(value.offsets[i] + item.size() - 1)});
  }
  if (!piece.last) return;
  send_and_compare_reply(Reply().number(value.bitmap_bytes), "another value", {"STRLEN", key});
  send_and_compare_reply(Reply().number(subject_->set_bits), "another value", {"BITCOUNT", key});
}

void Comparison::compare_hash_fields(const Piece& piece) {
  const rdb::Value& value = piece.value;
  const size_t count = value.items.size() / 2;
  std::vector<std::string> names;
  Reply values, expiries;
  values.array(count);
  expiries.array(count);
  for (size_t i = 0; i < count; ++i) {
    const uint64_t ms = value.expiries.empty() ? 0 : value.expiries[i];
    const bool due = is_due(ms, clock_);
    names.push_back(value.items[2 * i]);
    due ? values.null() : values.text(value.items[2 * i + 1]);
    due ? expiries.any() : expiries.number(ms == 0 ? kNoExpiry : ms);
  }
  send_and_compare_reply(values, "other fields or values", {"HMGET", piece.key.name}, names);
  send_and_compare_reply(expiries, "other expiries of fields",
                         {"HPEXPIRETIME", piece.key.name, "FIELDS", std::to_string(count)}, names);
}

void Comparison::compare_stream_entries(const Piece& piece) {
  const rdb::Value& value = piece.value;
  const std::string& key = piece.key.name;
  if (!value.entries.empty()) {
    Reply entries;
    entries.array(value.entries.size());
    size_t at = 0;
    for (const auto& [id, items] : value.entries)
      entries.array(2).text(id.text()).texts(std::span(value.items).subspan(std::exchange(at, at + items), items));
    send_and_compare_reply(entries, "other entries",
                           {"XRANGE", key, value.entries.front().first.text(), value.entries.back().first.text(),
                            "COUNT", std::to_string(value.entries.size() + 1)});
  }
  if (!piece.last) return;
  Reply info;
  info.array(20)
      .text("length")
      .number(piece.elements_so_far())
      .any(4)
      .text("last-generated-id")
      .text(value.last_id.text());
  // Before Redis 7.0 a stream has no such counters, while the cluster has kept them since the full copy.
  if (piece.version >= kFirstVersionWithStreamCounters)
    info.text("max-deleted-entry-id").text(value.highest_deleted.text()).text("entries-added").number(value.added);
  send_and_compare_reply(info, "another length, or other ids", {"XINFO", "STREAM", key});
}

// The times of consumers and deliveries are not compared, because commands show them only relative to now.
void Comparison::compare_consumer_groups(const Piece& piece) {
  constexpr size_t kPage = 10'000;
  const std::string& key = piece.key.name;
  Reply groups;
  groups.array(piece.value.groups.size());
  for (const auto& [name, group] : piece.value.groups) {
    groups.array(12).text("name").text(name).any(2).text("pending").number(group.deliveries.size());
    groups.text("last-delivered-id").text(group.last_id.text()).text("entries-read");
    (plan_.may_be_replica ? groups.any()
     : group.entries_read ? groups.number(*group.entries_read)
                          : groups.null())
        .any(2);
  }
  send_and_compare_reply(groups, "other groups", {"XINFO", "GROUPS", key});
  for (const auto& [name, group] : piece.value.groups) {
    std::set<std::string> consumers;
    for (const auto& consumer : group.consumers) consumers.insert(consumer.first);
    compare_consumers(key, name, std::move(consumers));
    std::vector<Delivery> pending = group.deliveries;
    std::ranges::sort(pending, {}, &Delivery::id);
    for (size_t at = 0; at < pending.size(); at += kPage) {
      const auto page = std::span(pending).subspan(at, std::min(kPage, pending.size() - at));
      compare_pending_entries(key, name, {page.begin(), page.end()});
    }
  }
}

bool Comparison::excuse_unreplicated(const std::string& key, std::string_view what) {
  if (plan_.may_be_replica && excused_.insert(what).second) {
    plan_.warn(fmt::format("the stream {} has {} in the source, as others may. Redis does not replicate that",
                           quote_and_truncate_name(key), what));
  }
  return plan_.may_be_replica;
}

// A read or a claim that finds no entry creates its consumer only on the master. If a missing consumer has pending
// entries, their comparison fails.
void Comparison::compare_consumers(const std::string& key, const std::string& group, std::set<std::string> names) {
  constexpr size_t kWords = 8, kConsumerReplyBytes = 128;
  const size_t bytes = kConsumerReplyBytes * names.size();
  const auto is_right = [this, key, names = std::move(names)](std::string_view reply) {
    const auto words = flatten_reply(reply);
    if (!words || words->size() % kWords != 0) return false;
    size_t found = 0;
    for (size_t at = 0; at < words->size(); at += kWords) {
      const std::string& name = (*words)[at + 1];
      // Here the consumer with the empty name holds what XNACK has released, and stays when those entries have gone.
      if (!names.contains(name) && !name.empty()) return false;
      found += names.count(name);
    }
    return found == names.size() || excuse_unreplicated(key, "further consumers");
  };
  send_and_check_reply(is_right, bytes, "other consumers",
                       std::move(Request().add_command({"XINFO", "CONSUMERS", key, group})));
}

// A consumer that reads its pending entries again raises their delivery counts only on the master.
void Comparison::compare_pending_entries(const std::string& key, const std::string& group, std::vector<Delivery> page) {
  constexpr size_t kWords = 4, kEntryReplyBytes = 96;
  Request request;
  request.add_command({"XPENDING", key, group, page[0].id.text(), "+", std::to_string(page.size())});
  const size_t bytes = kEntryReplyBytes * page.size();
  const auto is_right = [this, key, page = std::move(page)](std::string_view reply) {
    const auto words = flatten_reply(reply);
    if (!words || words->size() != kWords * page.size()) return false;
    bool has_lower_count = false;
    for (size_t i = 0; i < page.size(); ++i) {
      const auto entry = std::span(*words).subspan(kWords * i, kWords);
      const auto count = static_cast<uint64_t>(std::strtoll(entry[3].c_str(), nullptr, 10));
      if (entry[0] != page[i].id.text() || entry[1] != page[i].consumer || count > page[i].count) return false;
      has_lower_count = has_lower_count || count < page[i].count;
    }
    return !has_lower_count || excuse_unreplicated(key, "higher delivery counts");
  };
  send_and_check_reply(is_right, bytes, "other pending entries", std::move(request));
}

Result<void> Comparison::report_extra_keys(uint64_t database, uint64_t named_by) {
  std::string cursor = "0";
  do {
    CAIRN_TRY(const std::string reply, target_.send_and_await_reply(database, {"SCAN", cursor, "COUNT", "5000"}));
    CAIRN_TRY(const std::vector<std::string> page, flatten_reply(reply));
    if (page.empty()) return Error{ErrorCode::kUnsupported, "the cluster's answer to SCAN is malformed"};
    cursor = page[0];
    for (const std::string& key : std::span(page).subspan(1)) {
      // Each key counts once, in the keyspace that stores it, and only if a compared database shows it.
      if (plan_.rules.holder_of(named_by, key) != database) continue;
      if (!std::ranges::binary_search(seen_, hash64(key, database))) report_difference(named_by, key, kStranger);
    }
  } while (cursor != "0");
  return {};
}

Result<void> Comparison::compare_extra_keys_and_libraries() {
  CAIRN_TRY_VOID(expect_left_out_keys_absent());
  CAIRN_TRY_VOID(target_.wait_for_all_replies());
  std::ranges::sort(seen_);
  for (const auto& [own, database] : plan_.databases) CAIRN_TRY_VOID(report_extra_keys(database, database));
  for (const auto& [holder, database] : plan_.ruled) CAIRN_TRY_VOID(report_extra_keys(holder, database));
  if (plan_.libraries.empty()) return {};
  CAIRN_TRY(auto present, fetch_function_libraries(target_));
  for (const auto& [name, text] : plan_.libraries) {
    if (present[name] != text)
      report_(fmt::format("library {}: {}", name, present[name].empty() ? "missing" : "another text"));
  }
  return {};
}

}  // namespace cairn::server::transfer
