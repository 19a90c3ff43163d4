// The values that clients set for the whole cluster, as rows of the system range.
#pragma once

#include <memory>

#include "server/call/peers.h"
#include "server/cluster/wire/requests.h"
#include "server/commands/scripting/libraries.h"

namespace cairn::server {

class Shard;
struct NodeState;

// A node reads its own copy under a lease: for a second after it has asked the leader how far the log is committed. A
// writer waits until every node has its change, or until all earlier leases are over. Thread safety: on the range loop.
class SharedRows final : public SharedValues {
 public:
  SharedRows(Shard& shard, const NodeState& node) : shard_(shard), node_(node) {}

  Currency currency() override;
  std::string_view value(Name name) const override;
  const Libraries& libraries() override;
  void change(Name name, Change change, ReplyDone done) override {
    try_change(name, std::move(change), std::move(done), 0);
  }

  void follow_directory();
  // `done(true)` when this node has applied the system range up to `index`, perhaps in this call; else after a second.
  void when_applied(LogIndex index, std::function<void(bool)> done, Duration waited = 0);

  // See Shard.
  void request(const Request& request, ReplyDone done);
  void spread(ReplyDone done);

 private:
  // `done` gets the index that was committed and is applied here now. 0: that is not known.
  void catch_up(std::function<void(LogIndex)> done);
  void try_change(Name name, Change change, ReplyDone done, int conflicts);

  Shard& shard_;
  const NodeState& node_;
  Instant lease_end_ = 0;
  bool asking_ = false, failed_ = false;
  Libraries libraries_;
  uint64_t libraries_hash_ = 0;  // of their row
};

}  // namespace cairn::server
