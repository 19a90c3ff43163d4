#include "server/commands/collection/members.h"

#include <algorithm>
#include <unordered_map>

#include "base/assert.h"
#include "base/checksum.h"
#include "base/codec.h"
#include "server/commands/arguments.h"
#include "server/commands/rows/glob.h"
#include "sharding/key_encoding.h"

namespace cairn::server {
namespace {
constexpr uint64_t kRepeatedMax = 1u << 20;
constexpr uint64_t kHashEnd = uint64_t{1} << 32;

std::string first_row_name_for_hash(uint64_t hash) {
  if (hash >= kHashEnd) return interval_of_all_member_rows().to;
  std::string name(1, kMemberPart);
  put_big_u32(name, static_cast<uint32_t>(hash));
  return name;
}

[[gnu::always_inline]] inline void append_member_row_name(std::string& row, std::string_view member) {
  char* const out = write_fixed(extend(row, kMemberAt + member.size()), kMemberPart);
  write_raw(write_fixed(out, std::byteswap(hash32(member))), member);
}

struct Member {
  std::string name, value;
};

size_t packed_value_bytes(const Collection& rows) { return rows.encoding() == Encoding::kSet ? 0 : sizeof(double); }

// Shorter members come first, and those with a minus sign come before all others in reverse order. That is a total
// order of all strings, and for integers it is their numeric order.
[[gnu::always_inline]] inline bool is_before_in_packed_set_order(std::string_view a, std::string_view b) {
  const bool negative = a.starts_with('-');
  if (negative != b.starts_with('-')) return negative;
  if (negative) std::swap(a, b);
  return a.size() != b.size() ? a.size() < b.size() : a < b;
}

// Returns the number of items if the member is absent.
size_t index_of_member(Collection& rows, const PackedItems& items, std::string_view member) {
  if (rows.encoding() == Encoding::kSet) {
    const size_t index = packed_lower_bound(items, Encoding::kSet, member);
    return index < items.size() && items[index] == member ? index : items.size();
  }
  constexpr size_t kItemsPerWorkUnit = 32;
  if (!rows.call().spend(items.size() / kItemsPerWorkUnit)) return items.size();
  for (size_t index = 0; index < items.size(); ++index) {
    const std::string_view item = items[index];
    // Members often share their length and a prefix, so the last byte rules out most of them.
    if (item.size() != sizeof(double) + member.size() || (!member.empty() && item.back() != member.back())) continue;
    if (item.ends_with(member)) return index;
  }
  return items.size();
}
}  // namespace

std::string row_name_for_member(std::string_view member) {
  std::string row;
  append_member_row_name(row, member);
  return row;
}
void set_member_row_key(std::string& row_key, std::string_view meta_key, uint64_t version, std::string_view member) {
  row_key.clear();
  put_raw(row_key, meta_key);
  row_key.back() = static_cast<char>(sharding::RowKind::kCollection);
  put_big_u64(row_key, version);
  append_member_row_name(row_key, member);
}
std::string_view member_from_row_name(std::string_view row) { return row.substr(kMemberAt); }
Interval interval_of_all_member_rows() { return interval_with_prefix({&kMemberPart, 1}); }

void add_member_rows(RowGroupWriter& writer, size_t count, const std::function<std::string_view(size_t)>& member_at,
                     const std::function<void(size_t, std::string&)>& write_value) {
  std::vector<std::pair<uint32_t, uint32_t>> order;  // The hash and the index of each member.
  order.reserve(count);
  for (size_t i = 0; i < count; ++i) order.emplace_back(hash32(member_at(i)), i);
  const auto is_before = [&](auto a, auto b) {
    return a.first != b.first ? a.first < b.first : member_at(a.second) < member_at(b.second);
  };
  if (!std::ranges::is_sorted(order, is_before)) std::ranges::sort(order, is_before);
  std::string name, value;
  for (const auto& [hash, index] : order) {
    name.clear();
    value.clear();
    append_member_row_name(name, member_at(index));
    write_value(index, value);
    writer.add(name, value);
  }
}

size_t packed_lower_bound(const PackedItems& items, Encoding encoding, std::string_view item) {
  if (encoding == Encoding::kSet)
    return items.partition_point([&](std::string_view other) { return is_before_in_packed_set_order(other, item); });
  return items.partition_point([&](std::string_view other) { return other < item; });
}

void pack_if_small(Collection& rows) {
  if (!rows.take_pending_pack_check() || rows.count == 0 || rows.count > PackedItems::kItemsMax) return;
  PackedItems items;
  visit_members(rows, [&](std::string_view member, std::string_view value) {
    const std::string item = std::string(value.substr(0, packed_value_bytes(rows))).append(member);
    return items.try_insert(packed_lower_bound(items, rows.encoding(), item), item,
                            rows.call().ctx.rows.packed_bytes_max);
  });
  if (items.size() != rows.count || !rows.call().ok()) return;
  rows.clear_rows_for_rewrite();
  rows.count = items.size();
  *rows.packed() = std::move(items);
}

std::optional<std::string_view> find_member_value(Collection& rows, std::string_view member) {
  const PackedItems* items = rows.packed();
  if (items == nullptr) return rows.get_row(row_name_for_member(member));
  const size_t index = index_of_member(rows, *items, member);
  if (index == items->size()) return std::nullopt;
  return (*items)[index].substr(0, packed_value_bytes(rows));
}

void visit_members(Collection& rows, const Collection::Visit& visit, std::string_view first_row) {
  if (const PackedItems* items = rows.packed()) {
    if (!rows.call().spend(rows.count)) return;
    CAIRN_ASSERT_MSG(first_row.empty(), "a packed collection has no rows to resume at");
    for (size_t index = 0; index < items->size(); ++index) {
      const std::string_view item = (*items)[index], value = item.substr(0, packed_value_bytes(rows));
      if (!visit(item.substr(value.size()), value)) break;
    }
    return;
  }
  rows.call().expect(rows.count);
  Interval names = interval_of_all_member_rows();
  if (!first_row.empty()) names.from = first_row;
  rows.scan_rows(names, {.expected = rows.count + 1}, [&](std::string_view name, std::string_view value) {
    return visit(member_from_row_name(name), value);
  });
}

std::vector<uint64_t> random_member_indexes(Collection& rows, int64_t count) {
  Call& call = rows.call();
  const bool repeats = count < 0 && rows.count > 0;
  const uint64_t wanted = repeats ? static_cast<uint64_t>(-count) : std::min(static_cast<uint64_t>(count), rows.count);
  if (repeats && wanted > kRepeatedMax) call.refuse("ERR value is out of range");
  std::vector<uint64_t> places;
  std::unordered_map<uint64_t, uint64_t> moved;  // The positions that a partial Fisher-Yates shuffle has swapped.
  const auto at = [&](uint64_t i) { return moved.contains(i) ? moved[i] : i; };
  for (uint64_t i = 0; i < wanted && call.spend(2) && call.reserve_memory(sizeof i); ++i) {
    const uint64_t first = repeats ? 0 : i, drawn = first + call.ctx.rows.random() % (rows.count - first);
    places.push_back(at(drawn));
    if (!repeats && i + 1 < wanted) moved[drawn] = at(i);
  }
  return places;
}

void run_sscan_or_zscan(Call& call, Encoding encoding, std::string (*text_of)(std::string_view value)) {
  uint64_t cursor = 0;
  if (const auto error = parse_scan_cursor(call.argv[2], cursor); !error.empty()) return call.reply.error(error);
  Collection rows(call, call.argv[1], encoding);
  if (!rows.usable()) return;
  ScanOptions options;
  const std::string_view names_only = text_of != nullptr ? "NOSCORES" : "";
  const std::string_view error =
      rows.exists() ? parse_scan_options(call.argv.subspan(3), false, options, names_only) : "";
  if (!error.empty()) return call.reply.error(error);
  // A small collection comes whole, as in Redis.
  const uint64_t wanted = rows.count <= kInlineFieldsMax ? rows.count : rows_to_look_at(options);
  std::vector<Member> found;
  uint64_t seen = 0, last = kHashEnd, next = 0;
  const auto collect = [&](std::string_view member, std::string_view value) {
    if (!options.pattern || glob_matches(*options.pattern, member))
      found.push_back({std::string(member), std::string(value)});
    return true;
  };
  const auto look = [&](std::string_view name, std::string_view value) {
    const uint64_t hash = get_big_u32(name.data() + sizeof kMemberPart);
    if (seen++ >= wanted && hash != last) {
      next = hash;
      return false;
    }
    last = hash;
    return collect(member_from_row_name(name), value);
  };
  if (rows.packed() != nullptr) {
    visit_members(rows, collect);
  } else if (!rows.outgrown && rows.count <= PackedItems::kItemsMax) {
    // Redis still has a compact encoding for this collection, although it has too many bytes to be packed here.
    visit_members(rows, collect);
    std::ranges::sort(found, [encoding](const Member& a, const Member& b) {
      return encoding == Encoding::kSet ? is_before_in_packed_set_order(a.name, b.name)
                                        : std::tie(a.value, a.name) < std::tie(b.value, b.name);
    });
  } else {
    rows.scan_rows({first_row_name_for_hash(cursor), first_row_name_for_hash(kHashEnd)}, {.expected = wanted + 1},
                   look);
  }
  call.reply.array(2);
  call.reply.bulk(std::to_string(next));
  const bool with_values = text_of != nullptr && !options.names_only;
  call.reply.array(found.size() * (with_values ? 2 : 1));
  for (const Member& member : found) {
    if (call.reply_bulk(member.name) && with_values) call.reply_bulk(text_of(member.value));
  }
}

}  // namespace cairn::server
