// The cluster as a Sentinel client sees it: one master, its replicas, and their sentinels (docs/using/clients.md).
// Every node takes writes, so each one names itself as the master while it is well. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"

namespace cairn::server {

struct SentinelNode {
  // The states are in the order in which nodes are chosen as the master.
  enum class State : uint8_t {
    kUp,
    kDrained,  // The node serves, but the operator wants its clients elsewhere.
    kUnseen,   // Only other nodes reach it, or this node has just started and cannot judge it yet.
    kDown,     // The node is dead, shuts down, or is cut off from the majority.
  };
  NodeId id;
  std::string run_id = {};  // The same 40 hex digits as in CLUSTER MYID.
  std::string host = {};
  uint16_t port = 0;
  State state = State::kDown;
  bool host_is_guessed = false;  // The node advertises a wildcard, so `host` is that of its peer address.

  bool serves() const { return state <= State::kDrained; }
};

struct SentinelView {
  NodeId self;
  // The nodes that have a port of the client's kind, with or without TLS. They are sorted by id.
  std::vector<SentinelNode> nodes;

  // The node that clients should use. Among nodes of the best state it is this one, or else the next one by id, so that
  // the clients of different nodes go to different places. Null: no node serves.
  const SentinelNode* master() const;
};

// Splits the value of cluster.sentinel_names. Without any name it gives "mymaster", as Redis' example file has it.
std::vector<std::string_view> sentinel_names(std::string_view configured);

// Turns the changes from one view to the next into the messages that a sentinel publishes.
class SentinelEvents {
 public:
  struct Message {
    std::string_view channel;
    std::string text;
  };

  // A client may have its master from any node. So whenever some node stops serving, +switch-master leads from that
  // node to the master of `view`. While there is no master, the messages are held back.
  std::vector<Message> follow(const SentinelView& view, const std::vector<std::string_view>& names);
  void forget() { announced_.clear(); }  // The next view is taken as it is, without messages.

 private:
  std::map<NodeId, SentinelNode> announced_;  // Invariant: no state is kUnseen.
};

}  // namespace cairn::server
