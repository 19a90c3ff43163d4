// Whole nodes in one thread: a memory file system, a loop and a clock that move only when a test says so, and a network
// that loses nothing. Faults are the simulator's business (test/sim).
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "server/node/node.h"
#include "server/runtime/thread_coroutines.h"
#include "server/session/session.h"
#include "storage/log/durable_writer.h"
#include "test/support/memory_file_system.h"
#include "test/support/session_harness.h"
#include "test/unit/storage/fakes.h"

namespace cairn::test {

class NodeHarness;

// Delivers through the loop, to whoever has the address.
class HarnessTransport final : public server::Transport {
 public:
  HarnessTransport(NodeHarness& nodes, std::string address) : nodes_(nodes), address_(std::move(address)) {}
  void set_address(NodeId node, const std::string& address) override { addresses_[node] = address; }
  void send(NodeId to, server::Channel channel, std::string frame) override;
  void flush() override {}
  uint64_t queued_bytes(NodeId, server::Channel) const override { return 0; }
  void call(const std::string& address, std::string request, CallDone done) override;

 private:
  NodeHarness& nodes_;
  const std::string address_;  // of the own node
  std::map<NodeId, std::string> addresses_;
};

// One node with one client connection.
struct HarnessNode {
  server::NodeOptions options;
  std::unique_ptr<HarnessTransport> data, links;
  std::unique_ptr<server::Node> node;
  std::unique_ptr<server::Session> session;

  // What the client has received since it was last asked.
  std::string take() {
    std::string out = session->output().take();
    session->on_output_sent();
    return out;
  }
};

class NodeHarness {
 public:
  storage::MemoryFileSystem fs;  // outlives the jobs that the machine still has
  storage::test::Machine machine;
  storage::InlineDurableWriter writer;
  server::ThreadCoroutines coroutines{/*keeps_threads=*/false};  // `cairn-bench growth` forks.
  std::map<std::string, HarnessNode> nodes;                      // by peer address
  // Of nodes with a disk or a clock of their own, by data_dir.
  std::map<std::string, storage::FileSystem*> disks;
  std::map<std::string, const Clock*> clocks;
  std::map<std::string, storage::DurableWriter*> writers;  // likewise
  std::map<std::string, Executor*> loops;                // range loops that pass their tasks on to that of the machine
  BackgroundExecutor* background = &machine.background;  // or one that passes its jobs on to that

  storage::AsyncReader* reader = nullptr;  // If it is null, blocks are read in the background.

  Duration (*processor_time)() = nullptr;  // If it is null, the clock stands for it.

  ~NodeHarness() {
    while (!nodes.empty()) stop(nodes.begin()->first);
  }

  static server::NodeOptions options(const std::string& name) {
    server::NodeOptions o;
    o.data_dir = name;
    o.addresses = {name + ":7379", name + ":6379", name + ":8379"};
    o.ranges = 2;
    o.reserve_bytes = 0;
    o.log.segment_bytes = 1 << 20;
    o.log.first_segment_bytes = 1 << 20;
    o.follow_clients = false;  // Most tests choose their nodes by their roles.
    return o;
  }

  HarnessNode& start(server::NodeOptions options) {
    nodes.insert(stopped_.extract(options.addresses.peer));
    HarnessNode& n = nodes[options.addresses.peer];
    n.options = options;
    n.data = std::make_unique<HarnessTransport>(*this, options.addresses.peer);
    n.links = std::make_unique<HarnessTransport>(*this, options.addresses.peer);
    server::DataPlaneEnvironment env;
    const auto clock = clocks.find(options.data_dir);
    const auto disk = disks.find(options.data_dir);
    env.clock = clock != clocks.end() ? clock->second : &machine.clock;
    env.random = &machine.random;
    env.loop = loops.contains(options.data_dir) ? loops[options.data_dir] : &machine.loop;
    env.background = background;
    env.coroutines = &coroutines;
    env.fs = disk != disks.end() ? disk->second : &fs;
    env.writer = writers.contains(options.data_dir) ? writers[options.data_dir] : &writer;
    env.reader = reader;
    env.processor_time = processor_time;
    env.data = n.data.get();
    env.log = [](server::LogLevel, std::string_view) {};
    env.fatal = [](const Error& error) { throw std::runtime_error(to_string(error)); };
    env.session_output = [](uint64_t) {};
    n.node = std::make_unique<server::Node>(server::NodeEnvironment{env, &machine.loop, n.links.get()}, options);
    if (const auto started = n.node->start(); !started) throw std::runtime_error(to_string(started.error()));
    n.session = std::make_unique<server::Session>(n.node->data_plane().router().new_session_id(),
                                                  n.node->data_plane().router(), server::SessionOptions{});
    n.node->data_plane().router().add_session(*n.session);
    return n;
  }
  // The HarnessNode keeps its options, and the next start at the same address uses it again.
  void stop(const std::string& address) {
    HarnessNode& n = nodes.at(address);
    n.node->stop();
    if (n.node->links() != nullptr) n.node->links()->stop(true);
    dead_.push_back(std::move(n));  // tasks of its transports may still be queued
    dead_.back().session.reset();
    dead_.back().node.reset();
    n.options = dead_.back().options;
    stopped_.insert(nodes.extract(n.options.addresses.peer));
  }

  std::set<std::pair<std::string, std::string>> cut;  // addresses: what the first one sends to the second one is lost
  Duration call_delay = 0;                            // Each call takes so long to arrive.
  Duration frame_delay = 0;                           // Each frame takes so long to arrive.
  std::map<std::string, Duration> distances;          // Each frame from or to such an address takes so much longer.
  std::string only_heartbeats_to;                     // an address: all other frames to it are lost
  bool background_hangs = false;                      // flushes, fetches and whatever else runs there make no progress

  int events_a_turn = 1;

  // A turn: its events, and its end. Time passes only when there is nothing else to do.
  void step() {
    int events = 0;
    while (events < events_a_turn && (background_hangs ? machine.loop.run_one() : machine.step())) ++events;
    if (events == 0) pass_time();
    for (auto& [address, n] : nodes) {
      n.node->data_plane().end_turn();
    }
  }
  // True once `done` holds; false if `limit` has passed first.
  template <class Done>
  bool run_until(Done done, Duration limit = 20 * kSecond) {
    const Instant end = machine.clock.now() + limit;
    while (!done()) {
      if (machine.clock.now() >= end) return false;
      step();
    }
    return true;
  }
  void run_for(Duration time) {
    (void)run_until([] { return false; }, time);
  }

 private:
  void pass_time() {
    if (!machine.loop.fire_timer()) machine.clock.advance(kMillisecond);
  }

  std::vector<HarnessNode> dead_;
  std::map<std::string, HarnessNode> stopped_;
};

inline void HarnessTransport::send(NodeId to, server::Channel channel, std::string frame) {
  const auto address = addresses_.find(to);
  const auto self = nodes_.nodes.find(address_);
  if (address == addresses_.end() || self == nodes_.nodes.end() || !self->second.node) return;
  const server::Identity& identity = self->second.node->identity();
  const server::PeerIdentity from{identity.node, identity.incarnation};
  if (nodes_.cut.contains({address_, address->second})) return;
  if (channel != server::Channel::kLink && address->second == nodes_.only_heartbeats_to) return;
  auto arrive = [&nodes = nodes_, to, target = address->second, from, channel, frame = std::move(frame)]() mutable {
    const auto there = nodes.nodes.find(target);
    if (there == nodes.nodes.end() || there->second.node->identity().node != to) return;
    server::TransportEvents* events = &there->second.node->data_plane();
    if (channel == server::Channel::kLink) events = there->second.node->links();
    if (events != nullptr) events->on_frame(from, channel, SharedBytes{std::move(frame)});
  };
  Duration delay = nodes_.frame_delay;
  for (const auto& [distant, distance] : nodes_.distances)
    delay += distant == address_ || distant == address->second ? distance : 0;
  if (delay == 0) return nodes_.machine.loop.post(std::move(arrive));
  nodes_.machine.loop.run_after(delay, std::move(arrive));
}

inline void HarnessTransport::call(const std::string& address, std::string request, CallDone done) {
  auto arrive = [&nodes = nodes_, address, request = std::move(request), done = std::move(done)]() mutable {
    const auto there = nodes.nodes.find(address);
    if (there == nodes.nodes.end()) return done(Error{ErrorCode::kUnavailable, address + ": nobody listens"});
    static_cast<server::TransportEvents&>(there->second.node->data_plane())
        .on_call(std::move(request), std::move(done));
  };
  if (nodes_.call_delay == 0) return nodes_.machine.loop.post(std::move(arrive));
  nodes_.machine.loop.run_after(nodes_.call_delay, std::move(arrive));
}

}  // namespace cairn::test
