// Replicas of this node that are damaged, and what is done so that they become whole. One whose files are damaged,
// while its log is not, serves nothing and leads nothing until its leader has sent it a snapshot. One whose log is
// damaged is filled again by its leader (docs/internals/consensus.md, "Damage"). What was damaged is kept until every
// replica is whole.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "server/cluster/ranges/ranges.h"

namespace cairn::server {

class Snapshots;

class Repairs : ShardPart {
 public:
  Repairs(const ShardPart& part, ShardStorage& storage, Ranges& ranges, Snapshots& snapshots)
      : ShardPart(part), storage_(storage), ranges_(ranges), snapshots_(snapshots) {}

  void tablet_damaged(RangeId range, const Error& error);
  void tick();  // asks whoever leads for snapshots, until they are installed
  bool mended(RangeId range) { return asked_.erase(range) > 0; }  // a snapshot was installed; true: it was asked for

  void forget(RangeId range);  // its replica goes

  // Once, when the replicas are there and nothing was written yet.
  Result<void> find_leftovers();
  bool keeps_files() const { return !manifests_.empty(); }  // SSTables that only a damaged manifest names

  // The log is a new one in place of a damaged one: replicas that it does not know may have been in that.
  bool log_damaged = false;
  void count_mended(RangeId range);

 private:
  void watch(const Replica& replica);
  bool all_whole() const;
  void remove_leftovers();

  ShardStorage& storage_;
  Ranges& ranges_;
  Snapshots& snapshots_;
  std::map<RangeId, Instant> asked_;         // damaged replicas, and when to ask for a snapshot again
  std::set<RangeId> suspect_;                // replicas whose log has lost something
  std::map<RangeId, Instant> lonely_since_;  // damaged replicas, and when that was first seen
  std::set<RangeId> hopeless_;               // damaged replicas of which there is no other one
  std::vector<std::string> manifests_;       // damaged ones that were set aside
  std::vector<std::string> orphans_;         // SSTables that no tablet has
};

}  // namespace cairn::server
