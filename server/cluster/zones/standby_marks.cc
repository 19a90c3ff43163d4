#include "server/cluster/zones/standby_marks.h"

#include <utility>

#include "base/checksum.h"
#include "base/fields.h"
#include "base/plant.h"
#include "consensus/protocol.h"
#include "server/cluster/state/directory.h"
#include "server/cluster/state/key_move.h"
#include "server/cluster/zones/two_zones.h"

namespace cairn::server {

struct StandbyMark {
  uint64_t fingerprint = 0;
  LogIndex awaited;  // 0: the standby has the metadata with this fingerprint.
  friend bool operator==(const StandbyMark&, const StandbyMark&) = default;
};
struct StandbyMarks {
  std::map<uint32_t, StandbyMark> by_keyspace;
};

void fields(auto& io, StandbyMark& mark) { io(as_fixed(mark.fingerprint), mark.awaited); }
void fields(auto& io, StandbyMarks& marks) {
  io.constant(uint8_t{1});
  io(marks.by_keyspace);
}

namespace {
// A row that is missing or unreadable confirms nothing.
StandbyMarks stored_standby_marks(const Directory& directory) {
  return from_bytes<StandbyMarks>(directory.shared(kStandbyMarksRow).bytes).value_or(StandbyMarks());
}

// A fingerprint covers all that decides which keys reach a keyspace, and which of them it keeps. Range descriptors are
// left out, because a recovery rebuilds them from the replicas. So are the leader zones, or a switchover would make all
// writes wait. All nodes must compute the same, so a change of this list needs a new cluster level.
std::map<KeyspaceId, uint64_t> metadata_fingerprints(const Directory& directory, const ZoneByKeyspace& standbys) {
  std::map<KeyspaceId, FieldWriter> given_away;
  for (const auto& [id, record] : directory.keyspaces()) {
    for (const PrefixRule& rule : record.rules) given_away[rule.from](id.value, rule.prefix, rule.state);
  }
  std::map<KeyspaceId, std::string> imports = directory.imports();
  const KeyMoves& moves = directory.key_moves();
  std::map<KeyspaceId, uint64_t> fingerprints;
  for (const auto& [id, zone] : standbys) {
    KeyspaceRecord record = directory.keyspace(id);
    record.leader_zones.clear();
    FieldWriter metadata;
    metadata(record.encode(), given_away[id].out, imports[id], moves.is_unfinished(id) || moves.is_receiving(id),
             directory.indexes(id).record.version, directory.feed(id));
    fingerprints[id] = hash64(metadata.out);
  }
  return fingerprints;
}

bool uses_standby_marks(const Directory& directory) {
  return directory.level() >= kStandbyMetadataLevel && !CAIRN_PLANTED("data-overtakes-metadata");
}

// A keyspace without a primary zone also has replicas in the standby of the system range, and its metadata reaches
// them as late. Empty: there is no standby.
std::string standby_zone_of(const TwoZones& zones, const Directory& directory, KeyspaceId keyspace) {
  sharding::ZoneQuotas quotas = zones.quotas(keyspace);
  if (!quotas.applies() && uses_standby_marks(directory) && !consensus::is_convergent(keyspace) &&
      directory.replication_factor(keyspace) > 1)
    quotas = zones.quotas();
  return quotas.applies() ? std::move(quotas.standby) : "";
}

ZoneByKeyspace without_confirmed(const Directory& directory, ZoneByKeyspace standbys) {
  if (standbys.empty() || !uses_standby_marks(directory)) return {};
  const StandbyMarks marks = stored_standby_marks(directory);
  for (const auto& [id, fingerprint] : metadata_fingerprints(directory, standbys)) {
    const auto mark = marks.by_keyspace.find(id.value);
    if (mark != marks.by_keyspace.end() && mark->second == StandbyMark{fingerprint, {}}) standbys.erase(id);
  }
  return standbys;
}
}  // namespace

ZoneByKeyspace standby_zones_by_keyspace(const Directory& directory) {
  const TwoZones zones(directory);
  ZoneByKeyspace found;
  for (const auto& [id, record] : directory.keyspaces()) {
    if (std::string zone = standby_zone_of(zones, directory, id); !zone.empty()) found[id] = std::move(zone);
  }
  return found;
}

ZoneByKeyspace unconfirmed_keyspaces(const Directory& directory) {
  return without_confirmed(directory, standby_zones_by_keyspace(directory));
}

bool must_withhold_data(const Directory& directory, KeyspaceId keyspace, NodeId from, NodeId to) {
  const std::string standby = standby_zone_of(TwoZones(directory), directory, keyspace);
  return !standby.empty() &&
         must_withhold_data(without_confirmed(directory, {{keyspace, standby}}), directory, keyspace, from, to);
}

// A sender in the standby zone has applied the metadata itself. Survivors must also be able to update each other.
bool must_withhold_data(const ZoneByKeyspace& unconfirmed, const Directory& directory, KeyspaceId keyspace, NodeId from,
                        NodeId to) {
  const auto standby = unconfirmed.find(keyspace);
  if (standby == unconfirmed.end()) return false;
  const auto is_standby = [&](NodeId node) {
    const auto record = directory.nodes().find(node);
    return record != directory.nodes().end() && record->second.zone == standby->second;
  };
  return is_standby(to) && !is_standby(from);
}

std::optional<std::string> next_standby_marks(const Directory& directory, LogIndex next_index,
                                              const std::function<LogIndex(const std::string& zone)>& held_in) {
  const ZoneByKeyspace standbys = standby_zones_by_keyspace(directory);
  if (standbys.empty() || !uses_standby_marks(directory)) return std::nullopt;
  const StandbyMarks stored = stored_standby_marks(directory);
  StandbyMarks next;
  for (const auto& [id, fingerprint] : metadata_fingerprints(directory, standbys)) {
    const auto known = stored.by_keyspace.find(id.value);
    const bool is_marked = known != stored.by_keyspace.end() && known->second.fingerprint == fingerprint;
    StandbyMark mark = is_marked ? known->second : StandbyMark{fingerprint, next_index};
    if (mark.awaited.value != 0 && held_in(standbys.at(id)) >= mark.awaited) mark.awaited = {};
    next.by_keyspace[id.value] = mark;
  }
  if (next.by_keyspace == stored.by_keyspace) return std::nullopt;
  return to_bytes(next);
}

}  // namespace cairn::server
