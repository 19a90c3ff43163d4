// What a command needs beyond the right to run it. Pure.
#pragma once

#include <array>
#include <string_view>

#include "server/commands/acl/selector.h"
#include "server/commands/keys.h"

namespace cairn::server::acl {

// The permissions of each command are derived from the command table.
struct RequiredPermissions {
  enum class Channels : uint8_t { kNone, kFirst, kAll, kPatterns };
  // The keys that a command reaches without naming them.
  enum class Unnamed : uint8_t { kNone, kAllKeys, kInterval, kIndex, kSortPatterns };
  enum class Databases : uint8_t { kNone, kSelected, kAll, kFirst, kFirstTwo, kSecond, kBehindDb };

  KeyPositions keys;
  uint8_t of_first_key = kNames, of_other_keys = kNames;
  bool by_arguments = false;  // key_access_from_arguments() decides, in place of `of_first_key` and `of_other_keys`.
  Channels channels = Channels::kNone;
  Unnamed unnamed = Unnamed::kNone;
  Databases databases = Databases::kNone;  // The databases that the command needs besides those of its keys.
};

const RequiredPermissions& cached_required_permissions(const Invocation& command);
// The Need bits of SET, BITFIELD, DELEX or DELIFEQ, which depend on the options.
uint8_t key_access_from_arguments(const Invocation& command);

// The prefix that all keys from `start` up to, but without, `end` share. The bounds are those of CAIRN.RANGE.
std::string_view common_prefix_of_key_range(std::string_view start, std::string_view end);
// "BY" or "GET": the first option of a SORT that may read other keys. Empty: there is none.
std::string_view first_sort_by_or_get_option(Argv argv);

}  // namespace cairn::server::acl
