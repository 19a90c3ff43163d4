// Equality and order of JSON values, for filters and JSON.ARRINDEX.
#pragma once

#include <compare>

#include "server/commands/json/value.h"

namespace cairn::server::json {

// Numbers are equal by their value, and objects whatever the order of their members is.
bool are_equal(Source& source, const Value& left, const Value& right);
// Two numbers, two strings, two booleans and two nulls have an order. All other pairs are unordered.
std::partial_ordering compare_json_scalars(Source& source, const Value& left, const Value& right);

}  // namespace cairn::server::json
