#include "server/commands/json/comparison.h"

#include <map>

namespace cairn::server::json {
namespace {

// A long double holds every integer of 64 bits and every double exactly.
long double as_long_double(const Value& number) {
  return number.is_whole() ? static_cast<long double>(number.whole()) : number.number();
}

bool have_equal_items(Source& source, const Value& left, const Value& right) {
  Items others(source, right);
  for (Items items(source, left); items.next() && others.next();) {
    if (!are_equal(source, items.value, others.value)) return false;
  }
  return true;
}

bool have_equal_members(Source& source, const Value& left, const Value& right) {
  constexpr uint64_t kStepsOfLookup = 8;
  std::map<std::string_view, Value> others;
  for (Items items(source, right); items.next() && source.spend(2 * kStepsOfLookup);)
    others.emplace(items.name, items.value);
  for (Items items(source, left); items.next();) {
    const auto other = others.find(items.name);
    if (other == others.end() || !are_equal(source, items.value, other->second)) return false;
  }
  return true;
}

}  // namespace

bool are_equal(Source& source, const Value& left, const Value& right) {
  if (left.count != right.count) return false;
  if (!left.is_container()) return compare_json_scalars(source, left, right) == 0;
  if (left.kind != right.kind) return false;
  return left.kind == Kind::kArray ? have_equal_items(source, left, right) : have_equal_members(source, left, right);
}

std::partial_ordering compare_json_scalars(Source& source, const Value& left, const Value& right) {
  if (left.is_number() && right.is_number()) return as_long_double(left) <=> as_long_double(right);
  if (left.is_boolean() && right.is_boolean()) return left.kind <=> right.kind;
  if (left.kind != right.kind || left.is_container()) return std::partial_ordering::unordered;
  if (left.kind == Kind::kNull) return std::partial_ordering::equivalent;
  std::string left_text, right_text;
  return source.read_whole_string(left, left_text) <=> source.read_whole_string(right, right_text);
}

}  // namespace cairn::server::json
