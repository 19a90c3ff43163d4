// What nodes prove to each other: peer.secret, and a second one while it is changed.
#pragma once

#include <algorithm>
#include <atomic>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

namespace cairn::server {

// Copies share the secrets, so a change reaches whoever has one. Thread safety: any thread.
class PeerSecrets {
 public:
  // The constructors are implicit, because most callers have one secret that never changes.
  PeerSecrets(std::string secret, std::string second = {}) : state_(std::make_shared<State>()) {
    set(std::move(secret), std::move(second));
  }
  PeerSecrets(const char* secret) : PeerSecrets(std::string(secret)) {}

  // Changes the secrets, without ending any connection. An empty `second` means that there is only one.
  void set(std::string secret, std::string second) {
    std::vector<std::string> all{std::move(secret)};
    if (!second.empty() && second != all.front()) all.push_back(std::move(second));
    set_all(std::move(all));
  }
  // Requires: there is at least one.
  void set_all(std::vector<std::string> all) {
    const std::lock_guard lock(state_->mutex);
    state_->all = std::move(all);
  }

  // A peer may prove any of these. A node dials with the first, and with the next if that is refused.
  std::vector<std::string> all() const {
    const std::lock_guard lock(state_->mutex);
    return state_->all;
  }

  // Whether a password has closed the peer port. The members all have the generated secret by then, whereas a new
  // peer.secret reaches them one at a time.
  bool is_required_by_password() const {
    const std::lock_guard lock(state_->mutex);
    return state_->generated.is_in_use && std::ranges::none_of(state_->all, &std::string::empty);
  }

  // What applies only to a node without peer.secret, whose secrets are generated.
  struct Generated {
    std::atomic<bool> is_in_use = false;
    // A cluster of the previous release has no generated secret. So a new node with a password, which admits no peer
    // without one, still asks such a cluster without one, and notes whether it was admitted.
    std::atomic<bool> asks_previous_release = false, has_met_previous_release = false;
  };
  Generated& generated() const { return state_->generated; }

 private:
  struct State {
    std::mutex mutex;
    std::vector<std::string> all;
    Generated generated;
  };
  std::shared_ptr<State> state_;
};

}  // namespace cairn::server
