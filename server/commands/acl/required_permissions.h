// What a command needs beyond the right to run it. Pure.
#pragma once

#include <array>
#include <string_view>

#include "server/commands/acl/selector.h"
#include "server/commands/keys.h"

namespace cairn::server::acl {

// It follows from the tables of commands.
struct RequiredPermissions {
  enum class Channels : uint8_t { kNone, kFirst, kAll, kPatterns };
  enum class Unnamed : uint8_t { kNone, kAllKeys, kInterval, kIndex, kSortPatterns };  // keys that it does not name
  enum class Databases : uint8_t { kNone, kSelected, kAll, kFirst, kFirstTwo, kSecond, kBehindDb };

  KeyPositions keys;
  uint8_t of_first_key = kNames, of_other_keys = kNames;
  bool by_arguments = false;  // need_by_arguments() replaces the two
  Channels channels = Channels::kNone;
  Unnamed unnamed = Unnamed::kNone;
  Databases databases = Databases::kNone;  // beside those of its keys
};

const RequiredPermissions& permissions_for(const Invocation& command);
uint8_t need_by_arguments(const Invocation& command);  // SET, BITFIELD, DELEX and DELIFEQ

// All keys from `start` up to, but without, `end` begin so. The bounds are those of CAIRN.RANGE.
std::string_view prefix_of_interval(std::string_view start, std::string_view end);
// "BY" or "GET": the first option of a SORT that may read other keys. Empty: there is none.
std::string_view first_sort_pattern(Argv argv);

}  // namespace cairn::server::acl
