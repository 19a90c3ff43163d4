// Finds the values of a document that a path names.
#pragma once

#include <boost/container/small_vector.hpp>
#include <functional>
#include <span>

#include "server/commands/json/path.h"
#include "server/commands/json/value.h"

namespace cairn::server::json {

// The numbers of the items that lead to a value. The first number is always 0, and stands for the root.
using Place = boost::container::small_vector<uint32_t, 6>;

// A visitor returns false to end the search. The place lasts only for its call.
using MatchVisit = std::function<bool(const Value& value, const Place& place)>;
// Visits the matches in the order of the path, a value before those within it. A union may name a value twice.
void visit_matches(Source& source, const Value& root, std::span<const Step> steps, const MatchVisit& visit);

}  // namespace cairn::server::json
