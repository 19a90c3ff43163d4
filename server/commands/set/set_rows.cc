#include "server/commands/set/set_rows.h"

#include <set>

#include "base/codec.h"
#include "server/resp/number.h"

namespace cairn::server {
namespace {
constexpr uint64_t kIntegerSetMax = 512;
constexpr uint64_t kPoppedOneByOne = 64;

void write_member_and_index_rows(Collection& set, std::string_view row, std::string_view member, uint64_t index) {
  std::string value;
  put_varint(value, index);
  set.put_row(row, value);
  set.put_row(row_name_for_place(index), member);
}

void update_set_size_and_encoding(Collection& set, std::string_view member) {
  ++set.count;
  int64_t number = 0;
  set.outgrown = set.outgrown || set.count > kIntegerSetMax || !parse_integer(member, number);
}

void add_member(Collection& set, std::string_view row, std::string_view member) {
  write_member_and_index_rows(set, row, member, set.count);
  update_set_size_and_encoding(set, member);
}

// If the member does not fit, all members move into rows.
void add_packed_member(Collection& set, size_t index, std::string_view member) {
  set.call().spend(WorkBudget::kRow / 2);
  if (set.packed()->try_insert(index, member, set.call().ctx.rows.packed_bytes_max))
    return update_set_size_and_encoding(set, member);
  const PackedItems members = set.take_items_and_unpack();
  for (size_t i = 0; i < members.size(); ++i) add_member(set, row_name_for_member(members[i]), members[i]);
  add_member(set, row_name_for_member(member), member);
}

// In a set that is stored as rows, the last member takes the index of the removed one.
void remove_member(Collection& set, std::string_view member, uint64_t index) {
  --set.count;
  if (PackedItems* members = set.packed()) return members->erase(index);
  if (index != set.count) {
    const std::string last = member_at(set, set.count);
    write_member_and_index_rows(set, row_name_for_member(last), last, index);
  }
  set.remove_row(row_name_for_member(member));
  set.remove_row(row_name_for_place(set.count));
}

// A pop looks up two rows and writes four. For a large share it is cheaper to read the set in order, and to write what
// stays as a new one.
void pop_by_rewriting(Collection& set, uint64_t count, const std::function<void(std::string_view)>& on_popped) {
  Call& call = set.call();
  if (!call.expect(set.count + WorkBudget::kRow * (set.count - count))) return;
  std::vector<std::string> staying;
  uint64_t unseen = set.count;
  visit_members(set, [&](std::string_view member, std::string_view) {
    if (call.ctx.rows.random() % unseen-- < count) {
      --count;
      on_popped(member);
    } else {
      call.reserve_memory(staying.emplace_back(member).size());
    }
    return unseen > 0 && call.ok();
  });
  if (unseen > 0) call.refuse(kCorruptRow);
  if (!call.ok()) return;
  set.clear_rows_for_rewrite();
  fill_set(set, staying);
}
}  // namespace

bool add_or_remove_member(Collection& set, std::string_view member, bool should_add) {
  if (const PackedItems* members = set.packed()) {
    const size_t index = packed_lower_bound(*members, Encoding::kSet, member);
    if ((index < members->size() && (*members)[index] == member) == should_add) return false;
    should_add ? add_packed_member(set, index, member) : remove_member(set, member, index);
    return true;
  }
  const std::string row = row_name_for_member(member);
  const auto place = set.get_row(row);
  if (place.has_value() == should_add) return false;
  place ? remove_member(set, member, Decoder(*place).varint()) : add_member(set, row, member);
  return true;
}

void fill_set(Collection& set, std::span<const std::string> members) {
  if (members.size() <= PackedItems::kItemsMax) {
    for (const std::string& member : members)
      set.packed() != nullptr ? void(add_or_remove_member(set, member, true))
                              : add_member(set, row_name_for_member(member), member);
    return;
  }
  uint64_t bytes = 0;
  for (const std::string& member : members) bytes += member.size();
  set.put_new_members(members.size(), bytes, [&](RowGroupWriter& writer) {
    add_member_rows(
        writer, members.size(), [&](size_t place) { return std::string_view(members[place]); },
        [](size_t place, std::string& row) { put_varint(row, place); });
    for (size_t place = 0; place < members.size(); ++place) writer.add(row_name_for_place(place), members[place]);
  });
}

std::string member_at(Collection& set, uint64_t index) {
  if (const PackedItems* members = set.packed()) return std::string((*members)[index]);
  const auto member = set.get_row(row_name_for_place(index));
  if (!member) set.call().refuse(kCorruptRow);
  return std::string(member.value_or(""));
}

void pop_random_members(Collection& set, uint64_t count, const std::function<void(std::string_view)>& on_popped) {
  if (count >= kPoppedOneByOne && count >= set.count / 4) return pop_by_rewriting(set, count, on_popped);
  for (; count > 0 && set.call().spend(1); --count) {
    const uint64_t place = set.call().ctx.rows.random() % set.count;
    const std::string member = member_at(set, place);
    on_popped(member);
    remove_member(set, member, place);
  }
}

void visit_set(Collection& set, const std::function<bool(std::string_view)>& visit) {
  if (const PackedItems* members = set.packed()) {
    if (!set.call().spend(set.count)) return;
    for (size_t i = 0; i < members->size(); ++i) {
      if (!visit((*members)[i])) break;
    }
    return;
  }
  std::set<int64_t> numbers;
  visit_members(set, [&](std::string_view member, std::string_view) {
    int64_t number = 0;
    return !set.outgrown && parse_integer(member, number) ? numbers.insert(number).second : visit(member);
  });
  for (const int64_t number : numbers) {
    if (!visit(std::to_string(number))) return;
  }
}

}  // namespace cairn::server
