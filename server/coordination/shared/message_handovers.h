// Follows the planned changes of leaders, on a node with subscribers. The messages of the old and of the new leader
// arrive over different connections. So those of the new one wait until the old one has said that it has sent its last.
// If it never says so, it has failed, and messages may be lost. Pure.
//
// Example: node 1 hands range 5 to node 2, and its link to this node is slow.
// 1. Node 2 announces its takeover from term 7, and sends message B. B is held.
// 2. Message A of node 1 arrives, and is delivered. It would have been dropped as a duplicate behind B.
// 3. Node 1 announces the end of term 7. B is delivered.
#pragma once

#include <map>
#include <vector>

#include "base/clock.h"
#include "server/commands/messages/message_loss.h"

namespace cairn::server {

class MessageHandovers {
 public:
  static constexpr Duration kPatience = 3 * kSecond;   // The end of a tenure may come this long after the takeover.
  static constexpr Duration kEndsKept = 60 * kSecond;  // It may come this long before.
  static constexpr size_t kHeldBytesMax = 32U << 20U;  // With more, nothing waits any longer.

  void note_takeover(NodeId successor, const Takeover& takeover, Instant now);
  void note_end(const Tenure& tenure, Instant now) { ends_[tenure] = now; }
  // True: the message, which the node `from` has ordered, has to wait, and was moved from.
  bool hold(NodeId from, Notice& message);

  // The losses have to take effect before the messages are delivered.
  struct Due {
    std::vector<MessageScope> lost;
    Notices messages;
  };
  Due take_due(Instant now);
  void forget_old_ends(Instant now);

 private:
  struct Handover {
    NodeId successor;
    Takeover takeover;
    Instant deadline = 0;
    bool is_open = true;  // The tenure before it has neither ended nor been given up.
    Notices held = {};
  };

  std::vector<Handover> handovers_;  // In the order of the successors' terms.
  std::map<Tenure, Instant> ends_;
  size_t held_bytes_ = 0;
};

}  // namespace cairn::server
