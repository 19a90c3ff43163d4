// What nodes ask each other about the cuts (cluster-wide snapshots) that they hold (docs/internals/formats/cuts.md).
#pragma once

#include "server/cluster/wire/pending_requests.h"
#include "server/coordination/cut/cut.h"
#include "server/coordination/cut/cut_images.h"

namespace cairn::server {

struct CutRequest {
  enum class Kind : uint8_t {
    kKeep,     // Keeps the snapshot from expiring, by renewing its lease. This request has no answer.
    kRelease,  // Drops the receiver's data of the snapshot. This request has no answer.
    kCopy,     // Takes a snapshot of the receiver's replica of a convergent range. The body is a CutFence.
    kPage,     // The body is an ExportPageRequest, and the answer is a KeyPage.
    kRows,     // The body says where to continue, and the answer is the result of read_versioned_rows().
  };
  Kind kind = Kind::kKeep;
  Cut cut;  // The snapshot, with only the one range that the request is about. For kKeep and kRelease it has no range.
  std::string body = {};
};

// Sends requests about cuts (cluster-wide snapshots) to other nodes, and serves their requests from the CutImages of
// this node. Thread safety: on the range loop.
class ConsistentCutRpc : DataPlanePart {
 public:
  using Done = std::function<void(Result<std::string>)>;
  ConsistentCutRpc(const DataPlanePart& part, CutImages& cut_images) : DataPlanePart(part), cut_images_(cut_images) {}

  // `node` may be this node. `done` runs once, in a later iteration of the event loop. Requires: the request has a kind
  // with an answer.
  void send_request(NodeId node, const CutRequest& request, Done done);
  void send_to_all_nodes(CutRequest::Kind kind,
                         uint64_t cut);  // Sends kKeep or kRelease to all nodes, this one included.

  void on_request_or_reply_frame(NodeId from, std::string_view frame);
  void peer_lost(NodeId peer) { pending_.peer_lost(peer); }
  void tick() { pending_.tick(loop_.now()); }

 private:
  void send_request_frame(NodeId node, uint64_t number, const CutRequest& request);
  void handle_request(const CutRequest& request, Done done);
  void fail_as_unreachable(NodeId node, Done done);

  CutImages& cut_images_;
  PendingRequests<Done> pending_{std::bind_front(&ConsistentCutRpc::fail_as_unreachable, this), loop_.random()};
};

}  // namespace cairn::server
