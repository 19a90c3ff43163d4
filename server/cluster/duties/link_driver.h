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
    bool moves = false;  // The main event loop (the range loop) and its log are making progress.
    bool calm = false;   // The node has written nothing for some seconds, so it may send fewer heartbeats.
    // The delay for each written byte, in picoseconds, that lets this node's flushes keep up.
    uint64_t write_delay_ps = 0;
  };
  // `report` and `pulse` run on the range loop.
  LinkDriver(Environment env, NodeId self, Incarnation incarnation, const LinkOptions& options, bool first_life,
             std::function<void(const PeerReport&)> report, std::function<Pulse()> pulse);
  ~LinkDriver() override;

  void start();  // Call it on the link loop, the event loop that handles heartbeats.
  // Callable on any loop. A peer that has left has an empty address.
  void set_peers(std::vector<std::pair<NodeId, std::string>> peers);
  void stop(bool relinquish);  // Call it on the link loop. With `relinquish` the peers may elect new leaders at once.
  // Hands the queued reports about peers to the range loop, which calls this at the end of each iteration. Heartbeats
  // that change nothing wait for this call, so that they do not wake an idle loop.
  void deliver();

  void on_frame(const PeerIdentity& from, Channel channel, SharedBytes frame) override;
  void on_disconnected(NodeId peer, Channel channel, bool refused) override;
  void on_call(std::string request, Transport::CallDone done) override;

 private:
  struct Shared {  // The state that both event loops use. Queued tasks keep it alive after the LinkDriver is gone.
    std::atomic<Instant> progress{0};
    std::atomic<bool> news{false};  // deliver() has something to do
    std::mutex mutex;
    std::vector<PeerReport> reports;  // The reports that wait for deliver(), oldest first. `mutex` guards them.
    std::atomic<uint64_t> write_delay_ps{0};
    std::atomic<bool> calm{false};
    bool stopped = false;      // Only the link loop uses this flag.
    bool reports_off = false;  // Only the range loop uses this flag.
  };
  void tick();
  void pass_on(const PeerReport& report);

  // After a stall this long, peers stop renewing this node's leases.
  static constexpr Duration kStandstill = 2 * kSecond;
  // A longer gap between two ticks means that the whole process was paused.
  static constexpr Duration kTickMax = 100 * kMillisecond;
  Environment env_;
  std::function<void(const PeerReport&)> report_;
  std::function<Pulse()> pulse_;
  NodeLinks links_;
  std::shared_ptr<Shared> shared_;
  // The last state of each peer that was reported to the range loop. Only the link loop uses it.
  std::map<NodeId, consensus::PeerLiveness> passed_on_;
  Instant progress_seen_ = 0, ticked_at_ = 0;  // Only the link loop uses these two.
  Duration still_for_ = 0;  // For how long the range loop or its log has made no progress. Only the link loop uses it.
};

}  // namespace cairn::server
