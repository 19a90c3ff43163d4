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
// sessions and epochs anew, so refusals from before the restart do not count for it.
class RefusedForwardStreams {
 public:
  // True: an earlier command of this stream and epoch was refused. Requires: the target's kind is kPeer.
  bool is_stream_refused(const ReplyTarget& target, RangeId range);
  void mark_stream_refused(const ReplyTarget& target, RangeId range);
  void clear_refusals_of_node(NodeId node);

 private:
  static constexpr size_t kMax = 100'000;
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
  std::map<Key, Refusal> refusals_;
};

}  // namespace cairn::server
