// The commands of one connection for one range, in the client's order, and the rules for which of them may be in flight
// together. Forwarding sends them; forwarding.h has the invariants and an example.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "base/lazy_queue.h"
#include "base/memory_budget.h"
#include "server/call/command_call.h"
#include "server/call/in_doubt_write.h"
#include "server/routing/forward/key_hashes.h"
#include "server/routing/forward/relay.h"

namespace cairn::server {

// The fields that are reset when a ForwardedCommand is reused with its buffers.
struct ForwardedCommandState {
  Instant arrived = 0;  // When the command was added, or later if it had to wait for an earlier one before it was sent.
  Instant deadline = 0;
  Instant outcome_due = 0;  // Its client waits this long for an outcome that is in doubt. 0: it was never in doubt.
  uint64_t request = 0;     // The number under which the command was sent to `peer`; 0 while it waits.
  RangeId range;
  NodeId peer;
  NodeId hop;  // The first node on the path to `peer`: a relay, or `peer` itself.
  Instant sent = 0;
  uint32_t lost = 0;            // How often a connection broke while the command was in flight.
  std::optional<KnownLog> log;  // Set if the leader was asked to log a receipt, which survives a failover.
  bool asking = false;     // The reply was lost, and a leader is being asked for it. The command counts as in flight.
  bool doubted = false;    // `asking` has been true at some time.
  bool overtaken = false;  // A later command on one of its keys may have run.
};

struct ForwardedCommand : ForwardedCommandState {
  OwnedCommand command;
  std::string pieces;  // The part of a large reply that has arrived so far.
  std::unique_ptr<MemoryReservation> pieces_memory;
  std::optional<KeyHashes> keys;  // Computed on first use.

  const KeyHashes& key_hashes() { return keys ? *keys : keys.emplace(command); }
  bool is_write() const { return (command.spec()->flags & kWrite) != 0; }
  bool large() const { return command.size() > kLargeFrameBytes; }
  ForwardWay way() const { return {peer, hop, large()}; }
};

// The fields that are reset when a ForwardStream is reused.
struct ForwardStreamState {
  uint64_t epoch = 0;
  size_t sent = 0;  // The number of commands in flight.
  // The limit of `sent`. It drops to 1 when a leader returns a command to be run as a transaction, because the leader
  // then refuses all commands behind that one.
  size_t window = SIZE_MAX / 2;
  // Guards Forwarding::pump() against recursion: a reply that it delivers may make the session add its next command.
  bool pumping = false;
  bool refused = false;        // A command came back unanswered. Nothing is sent until none is in flight.
  bool reads = false;          // A read without a receipt may be in flight.
  bool read_receipts = false;  // A write has waited for a read, so reads before writes ask for receipts.
  bool long_reads = false;     // A reply to a read was too long to be worth a receipt.
  bool lacks_leader = false;   // The unsent commands wait because no leader is known.
  bool sent_back = false;      // A leader has sent a command back (leaving.h), which explains its refusals.
  uint8_t credits = 0;         // How often, since the last reply, time in a leader's queue extended the deadline.
  Instant heard = 0;           // When the last reply, or a piece of one, arrived.
  Instant flowed_until = 0;    // Up to this time each reply came within kClosedClientGrace of the one before.
  Instant unblocked = 0;       // Until this time the unsent commands have waited for earlier commands to finish.
  Instant patient_until = 0;   // No unsent command times out before this time.
};

struct ForwardStream : ForwardStreamState {
  using Items = LazyQueue<std::unique_ptr<ForwardedCommand>, 16>;
  Items items;

  // Whether `next` is a write, and a read of one of its keys is in flight without a receipt. The write has to wait,
  // because the read would see it if the read were sent again.
  bool follows_read(ForwardedCommand& next);
  // Whether a write to one of the keys of `read`, which is the next command to be sent, is queued closely behind it.
  bool precedes_write(ForwardedCommand& read);
  // Marks the earlier commands that share a key with `item`, which is a write that may have been applied, or a read
  // that has been answered. If they ran again, they would undo that write or see more than that read.
  void note_overtaking(ForwardedCommand& item);
  // Whether the unsent commands wait for other commands, which have their own time limits. A leader may work on one
  // command and refuse the next, so a refusal alone does not show that the stream lacks a leader.
  bool waits_behind_work(Instant now) const;
  // Call this only for a command that is not in flight. One that a leader has held for long must keep its age, because
  // its client may have given up and written the key through the next leader.
  void discount_wait_behind_others(ForwardedCommand& unsent) const {
    unsent.arrived = std::max(unsent.arrived, unblocked);
  }
};

}  // namespace cairn::server
