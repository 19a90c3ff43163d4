// The cluster as a Sentinel client sees it: one master, its replicas, and their sentinels (docs/using/clients.md).
// Every node takes writes, so any of them can be the master, and a wrong choice never costs data. Pure.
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

  // The master that the cluster's metadata records for all sentinels. 0: this node prefers itself.
  NodeId shared_master = {};
  enum class Record : uint8_t {
    kCurrent,
    kStale,    // This node has been out of contact, and may have missed a failover.
    kOverdue,  // The shared master is down, and the system range has failed to replace it in time.
  };
  Record record = Record::kCurrent;
  // The connection to the shared master has just broken, and its heartbeats cannot have told yet whether it has died.
  bool is_master_in_doubt = false;

  const SentinelNode* find(NodeId id) const;
  // Chooses among the nodes of the best state. Null: no node serves. A shared master is succeeded by the lowest id, so
  // that it does not move ahead of a rolling restart. Without one, this node is succeeded by the next id, so that the
  // clients of different nodes go to different places.
  const SentinelNode* best_master_candidate() const;
  // The node that clients should use. Like Redis Sentinel, a node continues naming a failed shared master until the
  // failover, because clients take every other answer for one. Null: this node cannot tell.
  const SentinelNode* advertised_master() const;
  // The advertised master, or else the most likely one. Some clients fail instead of asking the next sentinel if they
  // get no address. Null: this node knows no cluster.
  const SentinelNode* likeliest_master() const;
};

// Splits the value of cluster.sentinel_names. Without any name it gives "mymaster", as Redis' example file has it.
std::vector<std::string_view> parse_sentinel_master_names(std::string_view configured);

// Turns the changes from one view to the next into the messages that a sentinel publishes.
class SentinelEvents {
 public:
  struct Message {
    std::string_view channel;
    std::string text;
  };

  // With a shared master, +switch-master announces each change of it. Otherwise a client may have any node as its
  // master, so the message is sent whenever some node stops serving. While there is no master, all are held back.
  std::vector<Message> update_view_and_collect_events(const SentinelView& view,
                                                      const std::vector<std::string_view>& names);
  void forget() { announced_.clear(); }  // The next view is taken as it is, without messages.

 private:
  std::map<NodeId, SentinelNode> announced_;  // Invariant: no state is kUnseen.
  SentinelNode master_;                       // The master of the last view. It is valid unless `announced_` is empty.
};

}  // namespace cairn::server
