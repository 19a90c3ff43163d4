// What a node has refused of the commands that others forward.
#pragma once

#include <cstdint>
#include <map>

#include "server/call/command_call.h"

namespace cairn::server {

// The number of a request begins with the life of its node.
inline constexpr int kRequestBits = 40;

// The receiving side's memory of refusals: after one, the rest of the stream is refused up to that epoch, so that
// nothing overtakes what was refused. A node that starts again begins its sessions and epochs anew: refusals of its
// former life, which may even come late, do not count for them.
class RefusedStreams {
 public:
  // `target`: kPeer.
  bool refused(const ReplyTarget& target, RangeId range);
  void refuse(const ReplyTarget& target, RangeId range);
  void forget(NodeId node);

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
