// Remembers which forwarded commands this node has refused, so that later commands of their connection cannot overtake
// them.
#pragma once

#include <cstdint>
#include <map>

#include "server/call/command_call.h"

namespace cairn::server {

// The number of a request has this many low bits for a counter. The bits above are the boot counter of the sending
// node.
inline constexpr int kRequestBits = 40;

// A stream is the commands of one connection of another node for one range. After one refusal, the stream is refused
// until its sender begins a higher epoch, in which it sends everything again in order. A node that restarts begins its
// sessions and epochs anew, so refusals from before the restart do not count for it. A refusal outlasts the connection
// between the nodes, because the commands behind it may come through a relay.
class RefusedForwardStreams {
 public:
  // True: an earlier command of this stream and epoch was refused. Requires: the target's kind is kPeer.
  bool is_stream_refused(const ReplyTarget& target, RangeId range);
  void mark_stream_refused(const ReplyTarget& target, RangeId range);
  void forget_old_refusals(Instant now);  // Call this regularly.

 private:
  // A sender gives a command up long before this time, and then sets a fence against it.
  static constexpr Duration kKeptFor = 600 * kSecond;
  static constexpr size_t kMax = 100'000;  // With more refusals in that time, the older ones are kept less long.
  struct Key {
    NodeId node;
    uint64_t session;
    RangeId range;
    friend auto operator<=>(const Key&, const Key&) = default;
  };
  struct Refusal {
    uint64_t life = 0;
    uint64_t epoch = 0;
    friend auto operator<=>(const Refusal&, const Refusal&) = default;
  };
  void begin_generation();

  // Invariant: no stream is in both.
  std::map<Key, Refusal> refusals_, older_refusals_;
  Instant next_generation_at_ = 0;
};

}  // namespace cairn::server
