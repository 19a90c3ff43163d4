// The first step of a search: a range names the keys whose labels pass the filter, a page at a time.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/commands/command.h"

namespace cairn::server::series {

// The keys between two row keys. Such an interval stays the same when ranges split or merge.
struct Stretch {
  std::string from;  // `from` is included.
  std::string to;    // `to` is not included.
};

struct KeyPage {
  std::string next;               // The next page begins here. If it equals the interval's `to`, nothing is left.
  std::vector<std::string> keys;  // The keys are in the order of their rows.

  std::string encode() const;
  static std::optional<KeyPage> decode(std::string_view bytes);
};

// Returns the slot of the interval's first row. kKeyPageCommand is routed to that row's range, by this slot or by its
// first argument as a key.
uint16_t first_slot(const Stretch& stretch);
std::vector<std::string> key_page_arguments(const Stretch& stretch, std::string_view filter);

// Finds the series that pass a filter in one range. Its reply is a bulk string with a KeyPage. It locks no keys, so
// labels may change meanwhile: kSamplePageCommand checks them again. A further argument lists the prefixes that the
// sender knows to have left the keyspace, and the range refuses if it has others.
extern const CommandSpec kKeyPageCommand;

}  // namespace cairn::server::series
