#include "server/node/membership/bootstrap_check.h"

#include <fmt/format.h>

#include <set>

#include "base/text.h"
#include "base/wait_group.h"
#include "server/node/data_plane/data_plane.h"
#include "server/node/membership/cluster_join.h"

namespace cairn::server {
namespace {
constexpr Duration kFoundingPause = 100 * kMillisecond;  // The pause between two polls of the --join addresses.
constexpr size_t kRoundsALine = 100;                     // A log line is written once in this many polls.
// How long a node defers to another one that is about to create the cluster. It is longer than one poll.
constexpr Duration kFounderYields = 5 * kSecond;
constexpr Duration kClusterIsNew = 3600 * kSecond;
}  // namespace

std::string BootstrapCheck::claimed_marker_file_path() const {
  return storage::join_path(state_.options.data_dir, "CLAIMED");
}

Result<void> BootstrapCheck::load() const {
  CAIRN_TRY(const bool is_claimed, env_.fs->exists(claimed_marker_file_path()));
  if (!is_claimed) return {};
  CAIRN_TRY(std::string why, storage::read_file(*env_.fs, claimed_marker_file_path()));
  return Error{ErrorCode::kInvalidArgument, std::move(why)};
}

Result<void> BootstrapCheck::begin() {
  if (state_.options.join.empty()) return create_cluster();
  loop_.run_later([this] { poll_join_addresses(); });
  return {};
}

Result<void> BootstrapCheck::create_cluster() {
  new_until_ = loop_.now() + kClusterIsNew;
  return joining_.bootstrap_new_cluster();
}

void BootstrapCheck::poll_join_addresses() {
  const std::set<std::string> addresses(state_.options.join.begin(), state_.options.join.end());
  const auto round = std::make_shared<Round>();
  const auto all = std::make_shared<WaitGroup>([this, round](bool /*ok*/) { join_or_create_cluster(*round); });
  for (const std::string& address : addresses) {
    all->begin();
    joining_.query_identity_at(address, [all, round, address](const std::optional<LifeReplyFrame>& reply) {
      if (!reply) round->silent = address;
      if (reply && !reply->cluster.empty()) round->member = address;
      all->end(true);
    });
  }
  all->end(true);
}

void BootstrapCheck::join_or_create_cluster(const Round& poll_results) {
  if (!poll_results.member.empty()) {
    loop_.note(LogLevel::kInfo, fmt::format("{} is a member of a cluster: this node joins it", poll_results.member));
    return joining_.ask(0);
  }
  if (poll_results.silent.empty() && loop_.now() >= yields_until_) {
    if (const auto founded = create_cluster(); !founded) env_.fatal(founded.error());
    return;
  }
  if (!poll_results.silent.empty() && rounds_++ % kRoundsALine == 0) {
    loop_.note(LogLevel::kInfo,
               fmt::format("{} does not answer. This node creates a cluster when all nodes of --join say that they "
                           "have none",
                           poll_results.silent));
  }
  loop_.run_after(kFoundingPause, [this] { poll_join_addresses(); });
}

// A caller without a cluster id is also about to create a cluster. Of two such nodes, the one with the lower uuid does
// so.
void BootstrapCheck::yield_to_competing_founder(const LifeFrame& frame) {
  if (frame.cluster.empty() && frame.uuid < state_.identity.uuid) yields_until_ = loop_.now() + kFounderYields;
}

// Only a newly created cluster stops. An established one must not be stopped by a stray node that remembers this
// address.
void BootstrapCheck::claimed(const std::string& cluster, NodeId caller, NodeId wanted) {
  const bool established = state_.directory.nodes().size() > 1 && !state_.directory.ranges().empty();
  if (loop_.now() >= new_until_ || established || cluster == state_.identity.cluster) return;
  new_until_ = 0;
  const std::string why = fmt::format(
      "this node has created a new cluster, but node {} of cluster {} looks for its member {} at this address. If this "
      "node has lost its disk, empty {} and start it with --join. If it should be a separate cluster, decommission "
      "node "
      "{} over there and remove {}",
      caller.value, to_hex(cluster), wanted.value, state_.options.data_dir, wanted.value, claimed_marker_file_path());
  // Record the claim on disk. Otherwise a service manager would restart the node, and it would serve an empty database.
  if (const auto saved = storage::write_file_atomic(*env_.fs, claimed_marker_file_path(), why); !saved) {
    loop_.note(LogLevel::kError, "CLAIMED could not be written: " + to_string(saved.error()));
  }
  env_.fatal({ErrorCode::kInvalidArgument, why});
}

}  // namespace cairn::server
