// The first step of a search: a range names the keys whose labels pass the filter, a page at a time.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/commands/command.h"

namespace cairn::server::series {

// A stretch holds the keys between two row keys. It stays the same when ranges split or merge.
struct Stretch {
  std::string from;  // `from` is included.
  std::string to;    // `to` is not included.
};

struct KeyPage {
  std::string next;               // The rest of the stretch begins here; at its `to` nothing is left.
  std::vector<std::string> keys;  // The keys are in the order of their rows.

  std::string encode() const;
  static std::optional<KeyPage> decode(std::string_view bytes);
};

// The command goes to the range of the stretch's first row, which has this slot, or the first argument as its key.
uint16_t first_slot(const Stretch& stretch);
std::vector<std::string> key_page_arguments(const Stretch& stretch, std::string_view filter);

// Its reply is a bulk string with a KeyPage. It holds no keys, so the labels of one may have changed meanwhile:
// kSamplePageCommand looks at them again.
extern const CommandSpec kKeyPageCommand;

}  // namespace cairn::server::series
