// The requests that this node has sent to its peers, and whose answers it awaits.
#pragma once

#include <functional>

#include "base/clock.h"
#include "base/types.h"
#include "server/cluster/wire/id_table.h"

namespace cairn::server {

// `Request` is what its owner needs to handle the answer.
// Invariant: each request ends exactly once. Either take() returns it, or it goes to `unanswered`.
template <class Request>
class PendingRequests {
 public:
  using Unanswered = std::function<void(NodeId peer, Request request)>;  // It may add further requests.
  // With a random `salt`, a late answer to a request from before this node's restart matches no request.
  explicit PendingRequests(Unanswered unanswered, uint64_t salt = 0)
      : unanswered_(std::move(unanswered)), salt_(salt) {}

  // Returns the number that the request carries, and that its answer has to repeat.
  uint64_t add(NodeId peer, Instant deadline, Request request) {
    return table_.add({peer, deadline, std::move(request)}) ^ salt_;
  }
  // Returns none if the request has ended, or has gone to another peer.
  std::optional<Request> take(NodeId peer, uint64_t number) {
    const Pending* found = table_.find(number ^ salt_);
    if (found == nullptr || found->peer != peer) return std::nullopt;
    return table_.take(number ^ salt_).transform([](Pending taken) { return std::move(taken.request); });
  }
  void peer_lost(NodeId peer) {
    give_up([peer](const Pending& pending) { return pending.peer == peer; });
  }
  void tick(Instant now) {
    give_up([now](const Pending& pending) { return now > pending.deadline; });
  }
  size_t size() const { return table_.size(); }

 private:
  struct Pending {
    NodeId peer;
    Instant deadline = 0;
    Request request;
  };
  void give_up(auto test) {
    for (const uint64_t id : table_.ids_where(test)) {
      if (auto pending = table_.take(id)) unanswered_(pending->peer, std::move(pending->request));
    }
  }

  Unanswered unanswered_;
  uint64_t salt_;
  IdTable<Pending> table_;
};

}  // namespace cairn::server
