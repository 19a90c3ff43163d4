// Keys in their order, of an ordered keyspace or of one tag in a compound one: the arguments of CAIRN.RANGE, and the
// page of one range.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/commands/command.h"

namespace cairn::server {

struct KeyInterval {
  std::string start;               // `start` is included.
  std::optional<std::string> end;  // `end` is not included. None: the interval has no end.
  bool reverse = false;
  bool values = false;
  uint64_t limit = ~uint64_t{0};
  // The node knows that the fenced keys have moved. Otherwise they may be moving, and a page with their values fails.
  bool skips_moved_keys = false;

  bool empty() const { return limit == 0 || (end && *end <= start); }
};
KeyInterval interval_of_pattern(std::string_view pattern);  // No key outside of the result matches the glob pattern.
// Parses a whole CAIRN.RANGE command. Returns the error, or nothing.
std::string_view parse_key_interval(Argv argv, KeyInterval& interval);

// Both functions take a bound as the client has written it.
inline bool is_open_start(std::string_view start) { return start.empty() || start == "-"; }
inline bool is_open_end(std::string_view end) { return end.empty() || end == "+"; }
// The tag of both bounds, or of the one that is not open. Empty: there is no such tag.
std::string_view common_hash_tag_of_bounds(std::string_view start, std::string_view end);
// Why the keyspace has no order between these two bounds, or empty if it has.
std::string_view key_range_bounds_error(KeyspaceId keyspace, std::string_view start, std::string_view end);

// The words of a kOrderedPageCommand for the range that holds `routing_key`, which in a compound keyspace is the tag.
// `interval.limit` bounds the keys that the range looks at.
std::vector<std::string> make_ordered_page_command(std::string_view routing_key, const KeyInterval& interval,
                                                   std::string_view pattern, std::string_view type);

// Reply, in RESP2: array of the number of keys that were looked at, where to continue, and the keys. The next page has
// the second as its start, or in reverse as its end; null: there is none. A value follows its key: null for another
// type than a string, and an integer for a string that is too long for a page.
extern const CommandSpec kOrderedPageCommand;

}  // namespace cairn::server
