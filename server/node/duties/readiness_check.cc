#include "server/node/duties/readiness_check.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>
#include <utility>

#include "server/node/data_plane/data_plane.h"
#include "server/node/duties/node_health_monitor.h"
#include "server/replica/replica.h"

namespace cairn::server {
namespace {
constexpr Duration kFirstLeadersAwaited = 5 * kSecond;

// A leader may be behind a broken link. Then the commands reach it through another node.
bool has_way_to_leader(const NodeState& state, const Replica& replica) {
  return state.reaches(replica.core().leader()) ||
         std::ranges::any_of(replica.core().configuration().voters, [&](const consensus::Member& voter) {
           return state.network.of(state.identity.node, voter.node) != Ailment::kNone;
         });
}

bool reaches_only_minority(const NodeState& state) {
  size_t members = 0, reached = 0;
  for (const auto& [id, record] : state.directory.nodes()) {
    members += state.given_up(id) || record.membership == Membership::kLost ? 0 : 1;
    reached += state.reaches(id) ? 1 : 0;
  }
  return 2 * reached < members;
}
}  // namespace

void ReadinessCheck::tick(Instant now) {
  if (!awaits_leaders_) return;
  const size_t leaderless = count_leaderless();
  if (awaits_until_ == 0 || !unfinished_start().empty() || !lack_of_service().empty()) {
    awaits_until_ = now + kFirstLeadersAwaited;
  } else {
    awaits_leaders_ = leaderless > 0 && now < awaits_until_;
  }
}

std::string ReadinessCheck::obstacle() const {
  if (std::string why = own_fault(); !why.empty()) return why;
  if (std::string why = lack_of_service(); !why.empty()) return why;
  return awaits_leaders_ ? leaderless_text(count_leaderless()) : expired_certificate();
}

std::string ReadinessCheck::obstacle_to_any_range() const {
  if (std::string why = own_fault(); !why.empty()) return why;
  return leaderless_text(count_leaderless());
}

// Certificates that were issued together expire together. The clients of the plain ports must not lose all nodes then.
std::string ReadinessCheck::expired_certificate() const {
  const auto has_good_certificates = [this](NodeId node) {
    const std::optional<TlsFacts> facts = health_.tls(node);
    return state_.reaches(node) && facts && !facts->certificate_ends;
  };
  if (!health_.tls(state_.identity.node).value_or(TlsFacts()).client_certificate_expired) return {};
  const bool has_plain_port = !state_.options.addresses.client.empty();
  if (has_plain_port && std::ranges::none_of(state_.directory.nodes() | std::views::keys, has_good_certificates))
    return {};
  return "the certificate of the TLS client port has expired";
}

std::string ReadinessCheck::unfinished_start() const {
  if (state_.identity.node.value == 0) return "not joined yet";
  if (!state_.directory_loaded || !state_.directory.cluster()) return "the system range is not loaded yet";
  if (state_.directory.foreign()) return "the nodes of this copy have not found each other yet";
  if (state_.directory.ranges().empty()) return "the ranges are not created yet";
  for (const auto& [id, range] : state_.directory.ranges()) {
    const bool is_here = std::ranges::count(range.members | std::views::keys, state_.identity.node) != 0;
    if (is_here && range.is_first() && !data_plane_.replicas().contains(id))
      return fmt::format("range {} has no replica here yet", id.value);
  }
  return {};
}

// The diagnosis blames a node only while most nodes are healthy.
std::string ReadinessCheck::own_fault() const {
  if (state_.draining) return "draining";
  if (std::string why = unfinished_start(); !why.empty()) return why;
  switch (state_.network.of(state_.identity.node)) {
    case Ailment::kSlow: return "this node keeps answering the others late";
    case Ailment::kBroken: return "this node is cut off from most others";
    case Ailment::kNone: break;
  }
  return {};
}

size_t ReadinessCheck::count_leaderless() const {
  return static_cast<size_t>(std::ranges::count_if(data_plane_.replicas(), [this](const auto& entry) {
    return !has_way_to_leader(state_, *entry.second) && data_plane_.ranges().established(*entry.second);
  }));
}

// A range without a leader has none for the clients of other nodes either, unless this node is on the smaller side of
// a network partition. Keys are served without the system range.
std::string ReadinessCheck::lack_of_service() const {
  const size_t leaderless = count_leaderless();
  if (leaderless == 0) return {};
  const Replica* system = data_plane_.system_replica();
  const size_t with_keys = leaderless - (system != nullptr && !has_way_to_leader(state_, *system) ? 1 : 0);
  const size_t ranges = state_.directory.ranges().size();
  if (leaderless == data_plane_.replicas().size() || with_keys >= ranges) return leaderless_text(leaderless);
  const bool serves_all_keys = with_keys == 0 && data_plane_.replicas().size() > ranges;
  return !serves_all_keys && reaches_only_minority(state_) ? leaderless_text(leaderless) : std::string();
}

std::string ReadinessCheck::leaderless_text(size_t leaderless) const {
  if (leaderless == 0) return {};
  std::string text = fmt::format("{} of the {} ranges here {} no leader", leaderless, data_plane_.replicas().size(),
                                 leaderless == 1 ? "knows" : "know");
  const char* before = "; no answer comes from ";
  for (const auto& [id, record] : state_.directory.nodes()) {
    if (state_.reaches(id)) continue;
    text += fmt::format("{}node {} ({})", std::exchange(before, ", "), id.value, record.addresses.any_client());
  }
  return text;
}

}  // namespace cairn::server
