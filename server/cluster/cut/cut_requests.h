// What nodes ask each other about the cuts that they hold (docs/internals/formats/cuts.md).
#pragma once

#include "server/cluster/cut/cut.h"
#include "server/cluster/cut/cut_images.h"
#include "server/cluster/wire/pending_requests.h"

namespace cairn::server {

struct CutRequest {
  enum class Kind : uint8_t {
    kKeep,  // these two have no answer
    kRelease,
    kCopy,  // of a convergent range
    kPage,  // body: a ExportPageRequest. Answer: a KeyPage
    kRows,  // body: a place. Answer: see read_versioned_rows()
  };
  Kind kind = Kind::kKeep;
  Cut cut;  // with the one part that it is about, if any
  std::string body = {};
};

// It serves the requests of others too. Thread safety: on the range loop.
class CutRequests : ShardPart {
 public:
  using Done = std::function<void(Result<std::string>)>;
  CutRequests(const ShardPart& part, CutImages& cut_images) : ShardPart(part), cut_images_(cut_images) {}

  void ask(NodeId node, const CutRequest& request, Done done);  // also this node; `done` runs once, in a later turn
  void tell_all(CutRequest::Kind kind, uint64_t cut);

  void on_frame(NodeId from, std::string_view frame);
  void peer_lost(NodeId peer) { pending_.peer_lost(peer); }
  void tick() { pending_.tick(loop_.now()); }

 private:
  void send(NodeId node, uint64_t number, const CutRequest& request);
  void serve(const CutRequest& request, Done done);
  void report_silence(NodeId node, Done done);

  CutImages& cut_images_;
  PendingRequests<Done> pending_{std::bind_front(&CutRequests::report_silence, this), loop_.random()};
};

}  // namespace cairn::server
