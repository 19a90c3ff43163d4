#include "server/node/node.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/replica/replica.h"
#include "server/session/answers/info_reply.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {
namespace {
constexpr Duration kTick = 50 * kMillisecond;
constexpr Duration kRestingTick = 100 * kMillisecond;
constexpr Duration kClockNewsPause = 5 * kSecond;  // A clock that jumps to and fro must not fill the log.

std::string reachability_line(const PeerReport& report) {
  std::string_view cause;
  if (report.contact == PeerReport::Contact::kUnanswered) cause = ": its heartbeats come, but it answers none";
  if (report.contact == PeerReport::Contact::kNoData) cause = ": heartbeats pass, but data does not";
  if (report.stands_still) cause = ": its disk or its range loop is stalled";
  return fmt::format("node {} is {}reachable{}", report.node.value, report.liveness.reachable ? "" : "un", cause);
}
}  // namespace

Node::Node(const NodeEnvironment& env, NodeOptions options)
    : env_(env.data_plane),
      link_env_{env_.clock, env.link_loop, env_.loop, env.links},
      state_(std::move(options)),
      data_plane_(env.data_plane, *this, state_) {
  state_.options.replica.server = &data_plane_.router().hub().server;
  disk_.on_room_change([this] { health_.report_room_if_changed(); });
  offer_info_to_scripts(data_plane_.router());
  data_plane_.router().hub().sentinel_view = [this](ListenerKind kind) { return sentinel_.view(kind); };
  data_plane_.router().hub().cluster_clients.log_hint = [this](std::string_view library) {
    loop_.note(LogLevel::kInfo, fmt::format("a client uses {}, which detects a cluster and then rejects commands with "
                                            "keys of several slots. If the application was written for a single "
                                            "Redis, set client.mode to standalone",
                                            library));
  };
}

void Node::tick() {
  const Instant now = env_.clock->now();
  ticked_ = true;
  next_session_ = full_session_id(state_.identity.node, next_session_);
  if (auto news = state_.time.tick(state_.directory.nodes().size(), env_.clock->wall_ms(), now))
    clock_news_.text = std::move(news);
  if (clock_news_.text && now >= clock_news_.log_at) {
    loop_.note(LogLevel::kWarn, *clock_news_.text);
    clock_news_.text.reset();
    clock_news_.log_at = now + kClockNewsPause;
  }
  disk_.tick(now);
  data_plane_.tick(now);
  link_waker_.tick(now);
  outcomes_.tick(now);
  prober_.tick(now);
  network_.tick(now);
  const uint32_t level = state_.identity.level;
  joining_.announce();
  if (state_.identity.level != level && on_identity) on_identity(state_.identity);
  reports_.tick(now);
  recovery_.tick(now);
  sentinel_.tick(now);  // A failover must not wait behind the planner's writes.
  planner_.tick();
  leaderships_.hand_back();
  leaderships_.hand_over_late_arrivals();
  data_plane_.repairs().tick();
  health_.tick(now);
  leaderships_.hand_over_if_unhealthy(now);
  health_.refuse_writes_without_space();
  readiness_.tick(now);
  scrubs_.tick();
  memory_.tick();
  loop_.run_after(data_plane_.storage().log_rests() ? kRestingTick : kTick, [this] { tick(); });
}

void Node::reconfigure(const config::NodeSettings& settings) {
  static_cast<config::NodeSettings&>(state_.options) = settings;
  data_plane_.options_changed();
}

// ---- other nodes ----

void Node::hear_links() {
  if (links_) links_->deliver();
}

void Node::on_liveness(const PeerReport& report) {
  if (loop_.stopped()) return;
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
  data_plane_.liveness_changed(report.node, met);
  if (met) reports_.met();
  if (before.reachable == now.reachable) return;
  // A slow node comes and goes, and the log has said so once.
  if (!state_.is_slow(state_.identity.node, report.node))
    loop_.note(now.reachable ? LogLevel::kInfo : LogLevel::kWarn, reachability_line(report));
  if (now.reachable) {
    reachable_since_ms_[report.node] = env_.clock->wall_ms();
    return;
  }
  data_plane_.peer_lost(report.node);
  joining_.update_peers();
}

void Node::on_health(const PeerIdentity& from, std::string_view frame) {
  health_.on_frame(from, frame, prober_.is_delayed(from.node), prober_.round_trip_time(from.node));
}

void Node::on_cluster_client(std::string_view frame) {
  const auto client = ClusterClientFrame::decode(frame);
  if (!client) return;
  ClusterClientDetector& clients = data_plane_.router().hub().cluster_clients;
  (void)clients.asked(client->host, client->library, loop_.now(), client->map != 0 ? client->map : clients.map());
}

void Node::on_leaving(const PeerIdentity& from, std::string_view frame) {
  const auto leaving = LeavingFrame::decode(frame);
  if (!leaving) return;
  state_.leaving.told(from, leaving->stage);
  if (leaving->stage == LeavingFrame::Stage::kClosing) {
    data_plane_.sender().send(from.node, LeavingFrame{LeavingFrame::Stage::kNoted}.encode());
  }
}

}  // namespace cairn::server
