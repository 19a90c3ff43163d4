// Runs NodeLinks on the link loop: timer, transport events, reports to the range loop, and the watch over that loop.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <vector>

#include "server/cluster/state/node_options.h"
#include "server/cluster/wire/node_links.h"

namespace cairn::server {

// Thread safety: constructed and destroyed on the range loop's side before and after the link loop uses it; start() and
// the transport events run on the link loop; deliver() on the range loop.
class LinkDriver final : public TransportEvents {
 public:
  struct Environment {
    const Clock* clock;
    Executor* link_loop;
    Executor* range_loop;
    Transport* transport;
  };
  struct Pulse {
    bool moves = false;           // the range loop and its log
    bool calm = false;            // see LinkOptions
    uint64_t write_delay_ps = 0;  // see HeartbeatFrame
    bool uses_leases = true;
  };
  // `report` and `pulse` run on the range loop.
  LinkDriver(Environment env, NodeId self, Incarnation incarnation, const LinkOptions& options, bool first_life,
             std::function<void(const PeerReport&)> report, std::function<Pulse()> pulse);
  ~LinkDriver() override;

  void start();  // link loop
  void set_peers(
      std::vector<std::pair<NodeId, std::string>> peers);  // any loop; addresses, empty for those that have left
  void stop(bool relinquish);                              // link loop
  void set_rest_rounds(uint32_t rounds) { shared_->rest_rounds = rounds; }  // Any loop. See NodeLinks.
  void wake(NodeId peer);                                                   // Any loop. See NodeLinks.
  void set_findings(LoopFindings findings);                                 // Any loop. See NodeLinks.
  void shun(NodeId peer, Duration time);                                    // Any loop. See NodeLinks.
  // Range loop, at each of its ticks. Returns whether a tick has lately been late, which shows a busy loop.
  bool note_tick(Instant now);
  // Range loop, at the end of each turn. Heartbeats that change nothing wait for it: they do not wake an idle loop.
  void deliver();

  void on_frame(const PeerIdentity& from, Channel channel, SharedBytes frame) override;
  void on_disconnected(NodeId peer, Channel channel, bool refused) override;
  void on_rejected(NodeId peer) override;
  void on_call(std::string request, Transport::CallDone done) override;

 private:
  struct Shared {  // outlives this object in tasks that are still queued
    std::atomic<Instant> progress{0};
    std::atomic<Instant> loop_ticked_at{0};
    std::atomic<Instant> loop_lags_until{0};
    std::atomic<bool> news{false};  // deliver() has something to do
    std::mutex mutex;
    std::vector<PeerReport> reports;  // under the mutex, in order
    std::atomic<uint64_t> write_delay_ps{0};
    std::atomic<bool> calm{false};
    std::atomic<bool> uses_leases{true};
    std::atomic<uint32_t> rest_rounds{1};
    bool stopped = false;      // link loop
    bool reports_off = false;  // range loop
  };
  void tick();
  void pass_on(const PeerReport& report);

  static constexpr Duration kStandstill =
      2 * kSecond;  // a range loop or log without progress for so long loses support
  static constexpr Duration kTickMax = 100 * kMillisecond;  // more between two ticks was a pause of the whole process
  static constexpr Duration kLoopLag = 175 * kMillisecond;  // So much time between two ticks of the range loop is late.
  static constexpr Duration kLoopLagHolds = kSecond;
  Environment env_;
  std::function<void(const PeerReport&)> report_;
  std::function<Pulse()> pulse_;
  NodeLinks links_;
  std::shared_ptr<Shared> shared_;
  std::map<NodeId, consensus::PeerLiveness> passed_on_;  // link loop
  Instant progress_seen_ = 0, ticked_at_ = 0;            // link loop
  Duration still_for_ = 0;                               // link loop
  LoopFindings findings_;                                // link loop
};

}  // namespace cairn::server
