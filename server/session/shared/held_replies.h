// Replies that wait until the messages of their scripts or transactions have their place in the order of the channel.
// Otherwise a message that the client publishes next could overtake them. Pure.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <tuple>
#include <utility>

#include "base/assert.h"
#include "server/call/command_call.h"

namespace cairn::server {

class HeldReplies {
 public:
  using Reply = std::pair<ReplyTarget, std::string>;

  bool empty() const { return held_.empty(); }
  void add_hold(const ReplyAddress& address) { ++held_[key_of(address)].holds; }
  // Returns false if the reply may leave now.
  bool try_keep(const ReplyTarget& target, std::string_view reply) {
    const auto found = held_.find(key_of(target));
    if (found != held_.end()) found->second.reply.emplace(target, reply);
    return found != held_.end();
  }
  // Returns the reply, if it has come and this was its last hold.
  std::optional<Reply> end_hold(const ReplyAddress& address) {
    const auto found = held_.find(key_of(address));
    CAIRN_ASSERT_MSG(found != held_.end(), "each hold ends once");
    if (--found->second.holds > 0) return std::nullopt;
    return std::move(held_.extract(found).mapped().reply);
  }

 private:
  using Key = std::tuple<ReplyAddress::Kind, NodeId, uint64_t, uint64_t>;
  struct Held {
    size_t holds = 0;
    std::optional<Reply> reply;
  };
  static Key key_of(const ReplyAddress& address) { return {address.kind, address.node, address.id, address.sequence}; }

  std::map<Key, Held> held_;
};

}  // namespace cairn::server
