#include "server/cluster/node.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/assert.h"
#include "server/replica/replica.h"
#include "storage/log/shared_log.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {
namespace {
constexpr Duration kTick = 50 * kMillisecond;
constexpr Duration kRestingTick = 100 * kMillisecond;
}  // namespace

Node::Node(const NodeEnvironment& env, NodeOptions options)
    : admin_(*this, options.data_dir),
      env_(env.shards.front()),
      link_env_{env_.clock, env.link_loop, env_.loop, env.links} {
  state_.options = std::move(options);
  for (const ShardEnvironment& shard : env.shards) {
    shards_.push_back(std::make_unique<Shard>(shards_.size(), shard, static_cast<ShardHost&>(*this), state_));
  }
}

Node::~Node() {
  *alive_ = false;
  stopped_ = true;
}

void Node::tick() {
  if (stopped_) return;
  const Instant now = env_.clock->now();
  ticked_ = true;
  next_session_ = std::max(next_session_, state_.identity.node.value << kSessionBits);
  if (const auto news = state_.time.tick(state_.directory.nodes().size(), env_.clock->wall_ms(), now))
    note(LogLevel::kWarn, *news);
  for (const auto& shard : shards_) shard->tick(now);
  joining_.announce();
  reports_.tick(now);
  survival_.tick(now);
  planner_.tick();
  leaderships_.hand_back();
  for (const auto& shard : shards_) shard->repairs().tick();
  health_.tick(now);
  scrubs_.tick();
  env_.loop->run_after(std::ranges::all_of(shards_, &Shard::log_rests) ? kRestingTick : kTick, [this, alive = alive_] {
    if (*alive) tick();
  });
}

void Node::reconfigure(const config::NodeSettings& settings) {
  static_cast<config::NodeSettings&>(state_.options) = settings;
  for (const auto& shard : shards_) shard->options_changed();
}

void Node::replica_added(Replica& replica) { replicas_[replica.range()] = &replica; }

std::vector<Replica*> Node::attended() const {
  std::vector<Replica*> all;
  for (const auto& shard : shards_) std::ranges::copy(shard->ranges().attended(), std::back_inserter(all));
  return all;
}

std::map<RangeId, NodeId> Node::leaders() const {
  std::map<RangeId, NodeId> all;
  for (const auto& shard : shards_) all.insert(shard->router().leaders().begin(), shard->router().leaders().end());
  return all;
}

// ---- the disk ----

bool Node::has_room() const { return std::ranges::all_of(shards_, &Shard::has_room); }

bool Node::logs_have_room() const {
  return std::ranges::all_of(shards_, [](const auto& shard) { return shard->log().has_room(); });
}

// What is in memory gets written with it, and the log gets shorter by that.
bool Node::use_reserve() {
  if (!reserve_->release()) return false;
  note(LogLevel::kError,
       "the disk is full: writes are refused, and the reserve is given up to finish what is under way");
  return true;
}

void Node::check_reserve() {
  if (reserve_->held()) {
    return reserve_->suit(now(), [this] {
      uint64_t bytes = 0;
      for (const auto& shard : shards_) bytes += shard->store().table_bytes() + shard->store().memtable_bytes();
      return bytes;
    });
  }
  reserve_->check();
  if (reserve_->held()) note(LogLevel::kInfo, "there is space on the disk again: writes go on");
}

// ---- other nodes ----

void Node::hear_links() {
  if (links_) links_->deliver();
}

void Node::on_liveness(const PeerReport& report) {
  if (stopped_) return;
  const auto [at, inserted] = state_.liveness.try_emplace(report.node);
  const consensus::PeerLiveness before = at->second.liveness;
  at->second = report;
  const auto& now = report.liveness;
  state_.follower_pressure.report(report.node, now.reachable,
                                  static_cast<double>(report.write_delay_ps) / kPicoseconds);
  if (!inserted && report.renews(before)) return;  // cores read held_until when they need it
  state_.leaving.alive(report.node, now.incarnation);
  const bool met = now.reachable && (!before.reachable || before.incarnation != now.incarnation);
  if (met) health_.greet(report.node);
  for (const auto& shard : shards_) shard->liveness_changed(report.node, met);
  if (met) reports_.met();
  if (before.reachable && !now.reachable) {
    note(LogLevel::kWarn, fmt::format("node {} is unreachable{}", report.node.value,
                                      report.stands_still ? ": its disk or its range loop stands still" : ""));
    for (const auto& shard : shards_) shard->peer_lost(report.node);
    joining_.update_peers();
  } else if (!before.reachable && now.reachable) {
    note(LogLevel::kInfo, fmt::format("node {} is reachable", report.node.value));
    reachable_since_ms_[report.node] = env_.clock->wall_ms();
  }
}

bool Node::on_frame(const PeerIdentity& from, FrameKind kind, std::string_view frame) {
  constexpr std::pair<FrameKind, void (Node::*)(const PeerIdentity&, std::string_view)> kHandlers[] = {
      {FrameKind::kHealth, &Node::on_health},
      {FrameKind::kLeaving, &Node::on_leaving},
      {FrameKind::kRangeFacts, &Node::on_range_facts},
      {FrameKind::kClusterClient, &Node::on_cluster_client},
  };
  for (const auto& [handled, handler] : kHandlers) {
    if (handled != kind) continue;
    (this->*handler)(from, frame);
    return true;
  }
  return false;
}

void Node::on_health(const PeerIdentity& from, std::string_view frame) { health_.on_frame(from, frame); }

void Node::on_cluster_client(const PeerIdentity& /*from*/, std::string_view frame) {
  const auto client = ClusterClientFrame::decode(frame);
  if (!client) return;
  for (const auto& shard : shards_) {
    ClusterClients& clients = shard->router().hub().cluster_clients;
    (void)clients.asked(client->host, client->library, now(), client->map != 0 ? client->map : clients.map());
  }
}

void Node::on_leaving(const PeerIdentity& from, std::string_view frame) {
  const auto leaving = LeavingFrame::decode(frame);
  if (!leaving) return;
  state_.leaving.told(from, leaving->stage);
  if (leaving->stage == LeavingFrame::Stage::kClosing) {
    send(from.node, LeavingFrame{LeavingFrame::Stage::kNoted}.encode());
  }
}

// ---- group 0 ----

bool Node::leads_system() const {
  const Replica* replica = system_replica();
  return replica != nullptr && replica->leads();
}

bool Node::hears_system_leader() const {
  const Replica* replica = system_replica();
  const NodeId leader = replica != nullptr ? replica->core().leader() : NodeId{};
  return leader.value != 0 && (leader == state_.identity.node || peer(leader).reachable);
}

void Node::write_system(const std::function<void(RowView&)>& effects, std::function<void(bool)> done) {
  Replica* replica = system_replica();
  CAIRN_ASSERT(replica != nullptr && replica->leads());
  const uint64_t callback = system_shard().router().add_callback(
      [done = std::move(done)](std::string_view reply) { done(reply == "+OK\r\n"); });
  replica->write(effects, {ReplyTarget::Kind::kCallback, {}, callback, 0});
}

}  // namespace cairn::server
