#include "server/node/duties/link_driver.h"

#include <algorithm>
#include <utility>

namespace cairn::server {

LinkDriver::LinkDriver(Environment env, NodeId self, Incarnation incarnation, const LinkOptions& options,
                       bool first_life, std::function<void(const PeerReport&)> report, std::function<Pulse()> pulse)
    : env_(env),
      report_(std::move(report)),
      pulse_(std::move(pulse)),
      links_(
          self, incarnation, options, *env.transport, [this](const PeerReport& report) { pass_on(report); },
          env.clock->now(), first_life),
      shared_(std::make_shared<Shared>()) {
  shared_->progress = env.clock->now();
}

LinkDriver::~LinkDriver() {
  shared_->stopped = true;
  shared_->reports_off = true;
}

void LinkDriver::start() { tick(); }

void LinkDriver::tick() {
  if (shared_->stopped) return;
  const Instant now = env_.clock->now();
  shared_->news = true;  // the range loop shows that it lives
  const Instant progress = shared_->progress.load();
  still_for_ += std::min(now - std::exchange(ticked_at_, now), kTickMax);
  if (std::exchange(progress_seen_, progress) != progress) still_for_ = 0;
  const bool healthy = still_for_ <= kStandstill;
  findings_.told.loop_lags = now > shared_->loop_ticked_at.load() + kLoopLag || now < shared_->loop_lags_until.load();
  links_.set_findings(findings_);
  links_.set_rest_rounds(shared_->rest_rounds.load());
  links_.set_uses_leases(shared_->uses_leases.load());
  const Instant again = links_.tick(now, healthy, shared_->write_delay_ps.load(), shared_->calm.load());
  env_.link_loop->run_after(again - now, [this, shared = shared_] {
    if (!shared->stopped) tick();
  });
}

bool LinkDriver::note_tick(Instant now) {
  if (now > shared_->loop_ticked_at.load() + kLoopLag) shared_->loop_lags_until = now + kLoopLagHolds;
  shared_->loop_ticked_at = now;
  return now < shared_->loop_lags_until.load();
}

void LinkDriver::pass_on(const PeerReport& report) {
  {
    const std::lock_guard lock(shared_->mutex);
    shared_->reports.push_back(report);
  }
  shared_->news = true;
  if (report.renews(std::exchange(passed_on_[report.node], report.liveness))) return;
  env_.range_loop->post([this, shared = shared_] {
    if (!shared->reports_off) deliver();
  });
}

void LinkDriver::deliver() {
  if (!shared_->news.load(std::memory_order_relaxed) || !shared_->news.exchange(false)) return;
  std::vector<PeerReport> reports;
  {
    const std::lock_guard lock(shared_->mutex);
    reports.swap(shared_->reports);
  }
  for (const PeerReport& report : reports) report_(report);
  const Pulse pulse = pulse_();
  shared_->write_delay_ps = pulse.write_delay_ps;
  shared_->calm = pulse.calm;
  shared_->uses_leases = pulse.uses_leases;
  if (pulse.moves) shared_->progress = env_.clock->now();  // the log counts as part of the loop
}

void LinkDriver::set_peers(std::vector<std::pair<NodeId, std::string>> peers) {
  env_.link_loop->post([this, shared = shared_, peers = std::move(peers)] {
    if (shared->stopped) return;
    std::vector<NodeId> ids;
    for (const auto& [id, address] : peers) {
      env_.transport->set_address(id, address);
      if (!address.empty()) ids.push_back(id);
    }
    links_.set_peers(ids);
  });
}

void LinkDriver::wake(NodeId peer) {
  env_.link_loop->post([this, shared = shared_, peer] {
    if (!shared->stopped) links_.wake(env_.clock->now(), peer);
  });
}

void LinkDriver::set_findings(LoopFindings findings) {
  env_.link_loop->post([this, shared = shared_, findings = std::move(findings)]() mutable {
    if (!shared->stopped) findings_ = std::move(findings);
  });
}

void LinkDriver::shun(NodeId peer, Duration time) {
  env_.link_loop->post([this, shared = shared_, peer, time] {
    if (!shared->stopped) links_.shun(peer, env_.clock->now() + time);
  });
}

void LinkDriver::stop(bool relinquish) {
  if (relinquish) links_.relinquish();
  shared_->stopped = true;
}

void LinkDriver::on_frame(const PeerIdentity& from, Channel channel, SharedBytes frame) {
  if (channel == Channel::kLink && !shared_->stopped) links_.on_frame(env_.clock->now(), from, frame.view());
}

void LinkDriver::on_disconnected(NodeId peer, Channel channel, bool refused) {
  if (channel == Channel::kLink && !shared_->stopped) links_.on_disconnected(env_.clock->now(), peer, refused);
}

void LinkDriver::on_rejected(NodeId peer) {
  if (!shared_->stopped) links_.on_rejected(env_.clock->now(), peer);
}

void LinkDriver::on_call(std::string request, Transport::CallDone done) {
  (void)request;
  done(Error{ErrorCode::kUnavailable, "calls are served by the range loop"});
}

}  // namespace cairn::server
