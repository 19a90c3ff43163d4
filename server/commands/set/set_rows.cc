#include "server/commands/set/set_rows.h"

#include <set>

#include "base/codec.h"
#include "server/resp/number.h"

namespace cairn::server {
namespace {
constexpr uint64_t kIntegerSetMax = 512;
constexpr uint64_t kPoppedOneByOne = 64;

std::string member_index_row_name(uint64_t place) {
  std::string name{'p', static_cast<char>(place >> 32)};
  put_big_u32(name, static_cast<uint32_t>(place));
  return name;
}

void put_member(Collection& set, std::string_view row, std::string_view member, uint64_t place) {
  std::string value;
  put_varint(value, place);
  set.put(row, value);
  set.put(member_index_row_name(place), member);
}

void count_new_member(Collection& set, std::string_view member) {
  ++set.count;
  int64_t number = 0;
  set.outgrown = set.outgrown || set.count > kIntegerSetMax || !parse_integer(member, number);
}

void add_member(Collection& set, std::string_view row, std::string_view member) {
  put_member(set, row, member, set.count);
  count_new_member(set, member);
}

// If the member does not fit, all members move into rows.
void add_packed_member(Collection& set, size_t index, std::string_view member) {
  set.call().spend(WorkBudget::kRow / 2);
  if (set.packed()->insert(index, member, set.call().ctx.rows.packed_bytes_max)) return count_new_member(set, member);
  const PackedItems members = set.unpack();
  for (size_t i = 0; i < members.size(); ++i) add_member(set, member_row(members[i]), members[i]);
  add_member(set, member_row(member), member);
}

// In a set that is stored as rows, the last member takes the index of the removed one.
void remove_member(Collection& set, std::string_view member, uint64_t place) {
  --set.count;
  if (PackedItems* members = set.packed()) return members->erase(place);
  if (place != set.count) {
    const std::string last = member_at(set, set.count);
    put_member(set, member_row(last), last, place);
  }
  set.remove(member_row(member));
  set.remove(member_index_row_name(set.count));
}

// A pop looks up two rows and writes four. For a large share it is cheaper to read the set in order, and to write what
// stays as a new one.
void pop_by_rewriting(Collection& set, uint64_t count, const std::function<void(std::string_view)>& see) {
  Call& call = set.call();
  if (!call.expect(2 * WorkBudget::kRow * (set.count - count))) return;
  std::vector<std::string> staying;
  uint64_t unseen = set.count;
  visit_members(set, [&](std::string_view member, std::string_view) {
    if (call.ctx.rows.random() % unseen-- < count) {
      --count;
      see(member);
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

bool set_membership(Collection& set, std::string_view member, bool wanted) {
  if (const PackedItems* members = set.packed()) {
    const size_t index = packed_lower_bound(*members, Encoding::kSet, member);
    if ((index < members->size() && (*members)[index] == member) == wanted) return false;
    wanted ? add_packed_member(set, index, member) : remove_member(set, member, index);
    return true;
  }
  const std::string row = member_row(member);
  const auto place = set.get(row);
  if (place.has_value() == wanted) return false;
  place ? remove_member(set, member, Decoder(*place).varint()) : add_member(set, row, member);
  return true;
}

void fill_set(Collection& set, std::span<const std::string> members) {
  set.reserve(members.size());
  for (const std::string& member : members)
    set.packed() != nullptr ? void(set_membership(set, member, true)) : add_member(set, member_row(member), member);
}

std::string member_at(Collection& set, uint64_t place) {
  if (const PackedItems* members = set.packed()) return std::string((*members)[place]);
  const auto member = set.get(member_index_row_name(place));
  if (!member) set.call().refuse(kCorruptRow);
  return std::string(member.value_or(""));
}

void pop_members(Collection& set, uint64_t count, const std::function<void(std::string_view)>& see) {
  if (count >= kPoppedOneByOne && count >= set.count / 4) return pop_by_rewriting(set, count, see);
  for (; count > 0 && set.call().spend(1); --count) {
    const uint64_t place = set.call().ctx.rows.random() % set.count;
    const std::string member = member_at(set, place);
    see(member);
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
