// Sends the requests of convergent replicas to other nodes, and matches the answers. The messages of one iteration of
// the event loop for one node share a frame. Nothing is sent twice.
#pragma once

#include <functional>
#include <map>
#include <string>

#include "consensus/convergent/versioned.h"
#include "server/cluster/wire/pending_requests.h"
#include "server/cluster/wire/transport.h"
#include "server/ranges/convergent/host.h"
#include "server/ranges/convergent/traced_notes.h"
#include "server/ranges/convergent/values/notes.h"

namespace cairn::server {

class PeerExchange : DataPlanePart {
 public:
  using Answered = std::move_only_function<void(const Note& answer, const Source& source)>;
  explicit PeerExchange(const DataPlanePart& part) : DataPlanePart(part) {}

  NodeId own_node_id() const;
  std::vector<NodeId> members_that_may_return() const;  // All nodes but those that are lost permanently.
  uint32_t cluster_level() const;     // The cluster level, which says which data formats all nodes understand.
  bool can_reach(NodeId node) const;  // This node always reaches itself.
  // The newest timestamp in any row that some node has purged. Every new write gets a later timestamp.
  consensus::StampClock& purged() { return purged_; }
  // Returns this node's id and logical time, as a label for rows that are read now. Each call gives a later time.
  Source next_local_source_stamp(uint64_t epoch);

  // Sends a request. `answered` runs once, never inside this call, and gets a refusal if no answer comes. False:
  // nothing was sent, and `answered` never runs.
  bool try_send_request(NodeId to, Note request, Answered answered);
  void send_response(const Source& to, uint64_t id, Note answer);
  void flush();

  void dispatch_requests_and_responses(const PeerIdentity& from, std::string_view frame,
                                       const std::function<void(const Note& request, const Source& source)>& serve);
  void peer_lost(NodeId peer) { asked_.peer_lost(peer); }
  void tick(Instant now) { asked_.tick(now); }

 private:
  struct Asked {
    uint64_t epoch = 0;
    Answered answered;
  };
  struct Outgoing {
    Incarnation life;
    std::string frame;
  };
  void append_to_outgoing_frame(NodeId to, Incarnation incarnation, const Note& note);
  void send_outgoing_frame(NodeId to, Outgoing& outgoing);

  consensus::StampClock purged_;
  uint64_t sequence_ = 0;
  PendingRequests<Asked> asked_{[](NodeId peer, Asked asked) { asked.answered({}, {peer, {}, asked.epoch}); }};
  std::map<NodeId, Outgoing> outgoing_;
  TracedNotes traced_{loop_};
};

}  // namespace cairn::server
