// The row `l` of the system range, by which a forced recovery tells whether its survivors have the whole of a restore
// or an import (docs/design/backups.md#loads-and-recoveries). Pure.
#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>

#include "base/key_place.h"
#include "base/types.h"

namespace cairn::server {

inline constexpr char kLoadMarksRow = 'l';
inline constexpr char kFenceBaseRow = 'j';  // See Directory::fence_index_at().
// A partial keyspace follows this load whenever it follows no other. Nobody writes under this id.
inline constexpr std::string_view kPartialLoadId = "load:partial";

struct LoadMarks {
  struct Mark {
    LogIndex fence_index;  // A range has all writes of the load if its own fence index is at least this one.
    uint64_t time_ms = 0;
  };

  std::set<KeyspaceId> partial;  // A recovery has left these keyspaces with only part of a load.
  std::map<KeyspaceId, Mark> last_loads;

  // Opens a partial keyspace that was loaded again. A recovery during that load has removed its mark, so it stays shut.
  void open_if_reloaded(KeyspaceId keyspace) {
    if (last_loads.contains(keyspace)) partial.erase(keyspace);
  }

  std::string encode() const;
  static LoadMarks decode(std::string_view row);
  static std::set<KeyspaceId> partial_keyspaces_in(std::string_view row);  // This is faster than decode().
};

}  // namespace cairn::server
