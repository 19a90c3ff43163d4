// What the classes that forward commands need from their node, and what they count.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/memory_budget.h"
#include "base/metrics.h"
#include "base/types.h"
#include "server/call/command_call.h"
#include "server/cluster/wire/peer_frames.h"
#include "server/routing/forward/in_doubt_resolver.h"

namespace cairn::server {

struct ForwardingMetrics {
  Counter forwarded;  // sent to another node
  Counter refused;    // The receiver answered that it is not the leader.
  Counter expired;    // no leader, or no range, within cluster.wait_for_leader
  Counter doubted;    // the reply was lost, and a leader was asked for it
  Counter lost;       // nobody could tell the outcome
  Counter withdrawn;  // had to wait, and its client had closed the connection
};

// Where a command runs, by the ranges as they are now.
struct Destination {
  enum class Kind : uint8_t {
    kRange,
    kUnknown,    // no range has its slot just now
    kGone,       // It is bound to a range that has changed, or its keyspace was deleted. It gets `error` as its reply.
    kSplit,      // It needs a sole range, and that has split. So it goes back to its session, to run as a transaction.
    kConverted,  // Its keyspace has a successor. It goes back in the same way.
  };
  Kind kind = Kind::kRange;
  RangeId range = {};
  std::string_view error = {};
};

class ForwardingHost {
 public:
  virtual ~ForwardingHost() = default;
  // Returns where the command has to run now. `range` is the one for which it was queued.
  virtual Destination destination(const OwnedCommand& /*command*/, RangeId range) { return {.range = range}; }
  virtual MemoryBudget& memory_budget() const { return MemoryBudget::or_unlimited(nullptr); }
  // Whether this node still coordinates an earlier command of the same connection on a convergent key of `command`.
  virtual bool is_behind(const OwnedCommand& /*command*/) const { return false; }
  // Whether the connection has reads pending on the local follower of the range.
  virtual bool reads_beside(uint64_t /*session*/, RangeId /*range*/) const { return false; }
  // The range takes no commands for a moment without having lost its leader: this node is that leader, or the range
  // splits, merges or has just been replaced. While all its nodes answer, it only passes from one leader to the next.
  virtual bool counts_as_led(RangeId /*range*/) const { return false; }
  // Asks the session of a command that is about to be sent. `has_moved`: it was queued for another range. True: the
  // session has taken it back, because it must wait for earlier commands or one of those has failed.
  virtual bool try_return_to_session(const OwnedCommand& /*command*/, bool /*has_moved*/) { return false; }
  virtual bool leads(RangeId range) = 0;
  // Runs the command on the local leader. True: `reply` holds the answer; false: it comes by deliver().
  virtual bool execute_here(RangeId range, const CommandCall& call, std::string& reply) = 0;
  // Returns the node to which commands for the range are forwarded, or 0 if they have to wait.
  virtual NodeId leader_of(RangeId range) = 0;
  // `refuser` has refused a command for the range, and has named `leader`, which is 0 if it knows none.
  virtual void learn_leader(RangeId range, NodeId refuser, NodeId leader) = 0;
  // What the local replica of the range can say just now to confirm the leader for this command.
  virtual std::optional<ForwardFrame::Witness> witness_for(const CommandSpec& /*spec*/, RangeId /*range*/) const {
    return std::nullopt;
  }
  virtual void deliver(const ReplyTarget& target, std::string_view reply) = 0;
  // None: the range keeps no receipts, so nobody can be asked about its writes.
  virtual std::optional<KnownLog> known_log(RangeId /*range*/) { return std::nullopt; }
  virtual void inquire(InDoubtQuery inquiry) = 0;
  // Brings a command that waited for its range to where it runs; `deadline` goes with it. False: its range is still
  // unknown. May deliver replies before it returns.
  virtual bool resume(const CommandCall& call, Instant deadline) = 0;
};

}  // namespace cairn::server
