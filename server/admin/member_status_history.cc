#include "server/admin/member_status_history.h"

#include "base/version.h"
#include "server/net/client_server.h"
#include "server/node/data_plane/data_plane_facts.h"
#include "server/node/node_admin.h"
#include "server/runtime/event_loop.h"
#include "server/session/stats/command_stats.h"

namespace cairn::server {
namespace {

// Sums the histograms of all families of reads, or of writes.
std::vector<uint64_t> sum_command_latency_buckets(const CommandTimes& times, bool of_writes) {
  std::vector<uint64_t> buckets(HistogramView::kBuckets);
  for (size_t family = 0; family < CommandFamilies::count(); ++family) {
    if (CommandFamilies::writes(family) != of_writes) continue;
    for (size_t i = 0; i < buckets.size(); ++i) buckets[i] += times[family].count(i);
  }
  while (!buckets.empty() && buckets.back() == 0) buckets.pop_back();
  return buckets;
}

// The process of a node that leaves may end before this node has learned that it is no member any more.
bool has_left_cluster(const PeerView& peer) {
  const Membership membership = peer.record.membership;
  return membership == Membership::kGone || (membership == Membership::kLeaving && !peer.reachable);
}

}  // namespace

// Host statistics are read on the admin thread, and the node's on the range loop. The next sample is scheduled only
// after this one, so none pile up while the node loads its data.
void MemberStatusHistory::start() {
  s_.admin_executor->run_after(kPeriod, [weak = weak_from_this()] {
    const auto self = weak.lock();
    if (!self) return;
    self->s_.range_executor->post([weak, host = host_facts(self->s_.node->data_dir())] {
      const auto self = weak.lock();
      if (!self) return;
      self->publish_facts_and_sample_members(host);
      self->s_.admin_executor->post([weak] {
        if (const auto self = weak.lock()) self->start();
      });
    });
  });
}

LoadFacts MemberStatusHistory::collect_local_load_counters() const {
  LoadFacts load{.incarnation = s_.node->identity().incarnation.value,
                 .uptime_ms = (s_.node->now() - s_.started) / kMillisecond,
                 .commands = s_.stats->commands.get(),
                 .connections = s_.clients != nullptr ? s_.clients->connections() : 0,
                 .reads = sum_command_latency_buckets(s_.stats->times, false),
                 .writes = sum_command_latency_buckets(s_.stats->times, true)};
  load.log_syncs = s_.node->data_plane_facts().log.syncs.get();
  if (s_.loop == nullptr) return load;
  const LoopProfile::View loop = s_.loop->profile().view();
  for (size_t phase = 0; phase < LoopProfile::kPhases; ++phase) {
    if (phase != static_cast<size_t>(LoopProfile::Phase::kIdle)) load.busy_us += loop.ns[phase] / kMicrosecond;
  }
  return load;
}

void MemberStatusHistory::publish_facts_and_sample_members(const HostFacts& host) {
  NodeAdmin& node = *s_.node;
  const Instant now = node.now();
  const uint64_t commands = s_.stats->commands.get();
  if (looked_at_ != 0 && now > looked_at_) {
    const uint64_t since = commands - std::min(commands, commands_);  // the statistics may have been reset
    own_.commands_per_s = (since * kSecond + (now - looked_at_) / 2) / (now - looked_at_);
  }
  looked_at_ = now;
  commands_ = commands;
  own_.version = kVersion;
  own_.uptime_s = (now - s_.started) / kSecond;
  own_.memory_bytes = host.process.rss_bytes;
  own_.disk_bytes = node.used_disk_bytes();
  own_.disk_free_bytes = host.disk_free_bytes;
  own_.disk_size_bytes = host.disk_size_bytes;
  own_.disk = node.disk_facts();
  own_.table_indexes = node.table_index_facts();
  node.track_open_intent_ages();
  own_.transactions = node.transactions();
  own_.load = collect_local_load_counters();
  node.set_reported_node_facts(own_);

  std::map<NodeId, std::optional<NodeFacts>> members;
  for (const PeerView& peer : node.peers()) {
    const NodeId id = peer.record.id;
    if (id == node.identity().node) {
      members[id] = own_;
    } else if (peer.record.membership != Membership::kLost && !has_left_cluster(peer)) {
      members[id] = peer.reachable ? std::optional(node.report_of(id).facts.value_or(NodeFacts())) : std::nullopt;
    }
    if (peer.reachable) {
      reached_ms_[id] = node.wall_ms();
      down_ms_.erase(id);
    } else if (const auto reached = reached_ms_.find(id); reached != reached_ms_.end()) {
      down_ms_.try_emplace(id, reached->second);
    }
  }
  if (!members.empty()) load_.record_load_sample(now, members, node.report_of(node.identity().node).longest_interval);
}

HistoryCopy MemberStatusHistory::snapshot_of_load_history(size_t span) const {
  HistoryCopy copy{load_.points(span), std::nullopt, s_.node->now(), s_.node->wall_ms()};
  if (load_.latest_point() != nullptr) copy.latest = *load_.latest_point();
  return copy;
}

std::optional<uint64_t> MemberStatusHistory::down_since_ms(NodeId node) const {
  const auto found = down_ms_.find(node);
  return found == down_ms_.end() ? std::nullopt : std::optional(found->second);
}

}  // namespace cairn::server
