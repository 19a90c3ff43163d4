// When a shard lets writes through: room on the disk, memory, and the pace of flushes.
#pragma once

#include "server/cluster/ranges/ranges.h"
#include "server/cluster/state/shard_host.h"
#include "storage/tablet/write_pacer.h"

namespace cairn::server {

class WriteAdmission : ShardPart {
 public:
  WriteAdmission(const ShardPart& part, const ShardStorage& storage, const Ranges& ranges, const ShardHost& host)
      : ShardPart(part), storage_(storage), ranges_(ranges), host_(host) {}

  // ReplicaHost says what these five mean.
  bool has_room() const;
  bool has_memory() const;
  bool has_memory_for_large() const;
  bool admits(Replica& replica);
  void wrote(Replica& replica, size_t bytes);

  void resume();               // the writes that were held
  double write_delay() const;  // nanoseconds a byte, so that the flushes keep up

  // A follower here does not take entries if its flushes lag, or if the log has no room and the others do without this
  // copy. Its leader sends them again.
  bool takes(const Replica& replica, const consensus::AppendRequest& append) const;
  // A leader here need not send entries that a follower has no room for.
  bool keeps_back(RangeId range, NodeId to, const consensus::Message& message) const;

 private:
  double follower_write_delay(const Replica& replica) const;
  bool others_suffice(const Replica& replica) const;

  const ShardStorage& storage_;
  const Ranges& ranges_;
  const ShardHost& host_;
  storage::WritePacer pacer_{kMillisecond};
  bool memory_stalled_ = false;  // writes wait for memory
  bool pacing_ = false;          // a timer will call resume()
  RangeId resumed_first_;        // the next pass begins behind it
};

}  // namespace cairn::server
