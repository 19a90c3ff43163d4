// The row `z` of the system range: which metadata of each keyspace its standby zone is known to hold
// (docs/design/key-moves.md#standby-zones). Pure.
//
// The system range commits in the primary zone alone, and the standby receives each range by itself. So the standby
// could get writes before the change that says where they belong, and a promotion would not find them.
//
// Invariant: a node of the primary zone sends no log entry and no snapshot of a keyspace to the standby while the
// metadata that this node has of the keyspace is unconfirmed. A mark compares a fingerprint, so this holds for every
// change, whichever job has made it.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>

#include "base/key_place.h"
#include "base/types.h"

namespace cairn::server {

class Directory;

inline constexpr char kStandbyMarksRow = 'z';

using ZoneByKeyspace = std::map<KeyspaceId, std::string>;

ZoneByKeyspace standby_zones_by_keyspace(const Directory& directory);
// Returns the keyspaces whose standby zone may lack their present metadata.
ZoneByKeyspace unconfirmed_keyspaces(const Directory& directory);
// Whether `from` must keep the data of the keyspace from `to` for now.
bool must_withhold_data(const Directory& directory, KeyspaceId keyspace, NodeId from, NodeId to);
// The same, and faster with the result of unconfirmed_keyspaces().
bool must_withhold_data(const ZoneByKeyspace& unconfirmed, const Directory& directory, KeyspaceId keyspace, NodeId from,
                        NodeId to);

// Returns the next value of the row, or none if it stays. Changed metadata first gets a mark that awaits `next_index`,
// the entry behind the leader's log. That entry also tells the standby that the change is committed. The mark is
// confirmed when `held_in` says that the standby zone has the log up to there.
std::optional<std::string> next_standby_marks(const Directory& directory, LogIndex next_index,
                                              const std::function<LogIndex(const std::string& zone)>& held_in);

}  // namespace cairn::server
