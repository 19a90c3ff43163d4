// The values of each dimension, and the pairs that cannot meet. Commands, protocols, durabilities and levels come from
// the tables of the server.
#include "server/commands/consistency.h"
#include "test/sim/crossing/crossing.h"
#include "test/sim/crossing/forms.h"
#include "test/sim/crossing/meanwhile.h"

namespace cairn::sim::crossing {
namespace {

std::vector<Value> values_of(const auto& table) {
  std::vector<Value> values;
  for (const auto& row : table) {
    if constexpr (requires { row.weight; }) {
      values.push_back({row.name, row.weight});
    } else if constexpr (requires { row.name; }) {
      values.push_back({row.name});
    } else {
      values.push_back({row});
    }
  }
  return values;
}

std::array<Axis, kDimensions> all_axes() {
  std::array<Axis, kDimensions> axes;
  axes[kPlace] = {"place", {{"default", 2}, {"database"}, {"keyspace", 4}, {"prefix rule", 2}}};
  axes[kProtocol] = {"protocol", values_of(consensus::kProtocolNames)};
  axes[kSharding] = {"sharding", {}};
  for (const auto sharding :
       {server::Sharding::kHash, server::Sharding::kWhole, server::Sharding::kRange, server::Sharding::kCompound})
    axes[kSharding].values.push_back({to_string(sharding), sharding == server::Sharding::kHash       ? 3U
                                                           : sharding == server::Sharding::kCompound ? 2U
                                                                                                     : 1U});
  axes[kRanges] = {"ranges", {{"as they come"}, {"one"}}};
  axes[kKeys] = {"keys", {{"one slot", 3}, {"any slots", 2}}};
  axes[kIndex] = {"index", {{"none", 2}, {"local"}, {"global"}}};
  axes[kDurability] = {"durability", values_of(server::kDurabilityNames)};
  axes[kRetention] = {"retention", {{"for ever"}, {"by the clock"}}};
  axes[kSize] = {"size",
                 {{"as released"},
                  {"chunked"},
                  {"bulk"},
                  {"long"},
                  {"in parts"},
                  {"paged"},
                  {"small entries"},
                  {"waiting"},
                  {"all tiny", 2}}};
  axes[kUser] = {"user", {{"default", 2}, {"restricted"}}};
  axes[kMeanwhile] = {"meanwhile", values_of(meanwhiles())};
  axes[kLevel] = {"level", values_of(server::kConsistencyNames)};
  // Few lives allow TWO, THREE and LOCAL.
  for (Value& level : axes[kLevel].values) {
    if (level.name == "TWO" || level.name == "THREE") level.weight = 2;
    if (level.name == "DEFAULT") level.weight = 3;
    if (level.name == "LOCAL") level.weight = 4;
  }
  axes[kForm] = {"form", values_of(forms())};
  axes[kDoor] = {"door", {{"leader", 2}, {"another node", 3}, {"loading node"}, {"cluster client"}, {"READONLY"}}};
  axes[kListener] = {"listener", {{"nobody"}, {"subscriber"}, {"tracking"}}};
  axes[kRows] = {"rows", {{"none"}, {"in memory", 2}, {"on disk", 2}, {"behind deletions", 2}, {"moved", 2}}};
  axes[kEnding] = {"ending", {{"plain", 3}, {"foreign key"}}};
  axes[kCommand] = {"command", values_of(server::command_table())};
  return axes;
}

const std::vector<Exclusion> kExclusions{
    {kPlace, "default|database", kProtocol, "!raft", "the keyspace default uses Raft"},
    {kPlace, "default", kSharding, "range|compound", "the keyspace default is not ordered"},
    {kPlace, "database", kSharding, "!whole", "databases need the sharding whole"},
    {kPlace, "default|database", kRetention, "!for ever", "the keyspace default has no retention"},
    {kProtocol, "quorum|sites", kRetention, "!for ever", "a convergent keyspace has no retention"},
    {kProtocol, "quorum|sites", kRows, "moved", "a convergent keyspace has no RENAME, COPY and RESTORE"},
    {kMeanwhile, "slow but healthy", kDoor, "loading node", "a cluster in which a node restarts is not healthy"},
    {kMeanwhile, "no majority", kDoor, "loading node", "two nodes are down already"},
    {kMeanwhile, "SWAPDB", kSharding, "!whole", "databases need the sharding whole"},
    {kProtocol, "quorum|sites", kSharding, "range|compound", "a convergent keyspace is not ordered"},
    {kProtocol, "quorum|sites", kKeys, "any slots", "a convergent keyspace has no transactions"},
    {kProtocol, "quorum|sites", kMeanwhile, "renames and listings",
     "a convergent keyspace has no RENAME and no scripts"},
    {kProtocol, "quorum|sites", kIndex, "!none", "a convergent keyspace has no indexes"},
    {kSharding, "range", kIndex, "!none", "an ordered keyspace has no indexes"},
    {kSharding, "whole", kIndex, "global", "a whole keyspace has no global indexes"},
    {kPlace, "database", kIndex, "!none", "only database 0 has indexes"},
    {kProtocol, "quorum|sites", kDurability, "!quorum", "a durability needs one leader"},
    {kProtocol, "quorum|sites", kMeanwhile, "transfer", "a convergent range has no leader"},
    {kProtocol, "quorum|sites", kLevel, "STRONG", "STRONG needs one leader"},
    {kProtocol, "!quorum|sites", kLevel, "TWO|THREE", "TWO and THREE need a convergent keyspace"},
    {kProtocol, "!sites", kLevel, "LOCAL", "LOCAL needs sites"},
    {kProtocol, "quorum|sites", kMeanwhile, "split|merge", "convergent ranges keep their bounds"},
    {kSharding, "!hash", kRanges, "one", "only a hash keyspace has a sole range"},
    {kProtocol, "quorum|sites", kRanges, "one", "a convergent keyspace has no sole range"},
    {kMeanwhile, "conversion", kProtocol, "quorum|sites", "a convergent keyspace cannot be converted"},
    {kMeanwhile, "conversion", kPlace, "default|database", "default cannot be converted"},
    {kMeanwhile, "conversion", kIndex, "!none", "a keyspace with an index cannot be converted"},
    {kMeanwhile, "prefix return", kCommand,
     "FLUSHALL|FLUSHDB|SWAPDB|FT.ALIASADD|FT.ALIASDEL|FT.ALIASUPDATE|FT.ALTER|FT.CREATE|FT.DROP|FT.DROPINDEX",
     "too many flushes make the job give up"},
    {kSharding, "whole", kMeanwhile, "split|merge", "a whole keyspace has one range"},
};
}  // namespace

const Space& space() {
  static const Space all(all_axes(), kExclusions);
  return all;
}

}  // namespace cairn::sim::crossing
