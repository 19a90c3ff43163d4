#include "test/sim/harness/cluster.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/replica/replica.h"
#include "server/replica/undeclared_reads.h"
#include "storage/compaction/output_job.h"
#include "storage/tablet/tablet.h"
#include "test/sim/harness/reply.h"

namespace cairn::sim {

server::NodeOptions Cluster::quiet_options() {
  server::NodeOptions options;
  options.data_dir = "data";
  options.ranges = 2;
  options.balance = false;
  options.scrub_interval = 0;
  options.reserve_bytes = 0;
  options.replica.checks_declared_keys = true;
  options.replica.packed_bytes_max = 64;
  options.log.first_segment_bytes = 64 << 10;
  options.log.segment_bytes = 1 << 20;
  options.link.heartbeat = 50 * kMillisecond;  // fewer heartbeats take less time to simulate
  options.link.short_promise = 150 * kMillisecond;
  return options;
}

Cluster::Cluster(uint64_t seed, const server::NodeOptions& options, const std::vector<std::string>& zones, bool verbose)
    : world_(seed) {
  world_.verbose = verbose;
  for (const std::string& zone : zones) {
    server::NodeOptions own = options;
    own.zone = zone;
    if (!zone.empty()) own.machine = fmt::format("m{}", machines_.size() + 1);
    own.bootstrap = machines_.empty();
    own.initial_nodes = static_cast<uint32_t>(zones.size());
    if (!own.bootstrap) own.join = {"n1"};
    SimMachine& machine = *machines_.emplace_back(
        std::make_unique<SimMachine>(world_, network_, fmt::format("n{}", machines_.size() + 1), std::move(own)));
    if (zones.size() > 1) machine.after_turn = [this](SimMachine& m) { invariants_.after_turn(m); };
    machine.before_end = [this](SimMachine& m) {
      if (m.died() && !m.abandoned) death_ = m.address() + " has ended itself: " + to_string(m.error());
      last_ends_[m.address()] = world_.now();
      invariants_.machine_gone(m);
      for (Observer* observer : observers_) observer->machine_gone(m);
    };
    machine.on_log = [this](std::string_view text) {
      if (text.contains(".sst is missing")) death_ = text;  // the node would write the SSTable again, and hide its loss
      if (text.contains(server::kUndeclaredRead)) death_ = text;
      if (const size_t end = text.find(": leadership transfer to node "); end != std::string_view::npos)
        last_transfers_[std::string(text.substr(0, end))] = world_.now();
    };
    machine.session_output = [this, &machine](uint64_t session) {
      for (Observer* observer : observers_) observer->output_ready(machine, session);
    };
  }
}

Cluster::~Cluster() {
  for (const auto& machine : machines_) machine->session_output = nullptr;
  world_.forget_events();
}

bool Cluster::run_until(const Condition& done, Duration limit) {
  for (const Instant end = world_.now() + limit; !done();) {
    if (world_.now() >= end || !world_.step()) return false;
    if (invariants_.broken()) throw Violation(invariants_.what());
    if (!death_.empty()) throw Violation(death_);
  }
  return true;
}

bool Cluster::poll_until(const Condition& done, Duration limit) {
  for (const Instant end = world_.now() + limit; !done(); run_for(kMillisecond / 2)) {
    if (world_.now() >= end) return false;
  }
  return true;
}

void Cluster::run_for(Duration time) {
  world_.after(time, [] {});
  run_until([] { return false; }, time);
}

void Cluster::start(SimMachine& machine) {
  if (!machine.running() && !machine.start())
    throw Violation(machine.address() + " does not start: " + to_string(machine.error()));
}

void Cluster::set_wait_for_leader(Duration time) {
  for (const auto& machine : machines_) machine->set_wait_for_leader(time);
}

bool Cluster::has_transferred_since(Instant since) const {
  return std::ranges::any_of(last_transfers_, [since](const auto& last) { return last.second >= since; });
}

bool Cluster::has_transferred_since(Instant since, RangeId range) const {
  const auto last = last_transfers_.find(fmt::format("range {}", range.value));
  return last != last_transfers_.end() && last->second >= since;
}

bool Cluster::has_ended_since(const SimMachine& machine, Instant since) const {
  const auto end = last_ends_.find(machine.address());
  return end != last_ends_.end() && end->second >= since;
}

server::Replica* Cluster::replica(SimMachine& machine, RangeId range) {
  if (!machine.running() || machine.abandoned) return nullptr;
  const auto found = machine.node()->replicas().find(range);
  return found == machine.node()->replicas().end() ? nullptr : found->second.get();
}

SimMachine* Cluster::leader_of(RangeId range) {
  for (const auto& machine : machines_) {
    const server::Replica* own = replica(*machine, range);
    if (own != nullptr && own->leads() && !own->convergent()) return machine.get();
  }
  return nullptr;
}

SimMachine* Cluster::machine_of(NodeId node) {
  for (const auto& machine : machines_) {
    if (machine->running() && machine->node()->identity().node == node) return machine.get();
  }
  return nullptr;
}

SimMachine& Cluster::any_running(Random& random) {
  const size_t first = random.below(machines_.size());
  for (size_t i = 0; i < machines_.size(); ++i) {
    if (SimMachine& machine = *machines_[(first + i) % machines_.size()]; machine.running() && !machine.abandoned)
      return machine;
  }
  throw Violation("no node runs");
}

SimMachine& Cluster::first_node() {
  SimMachine* leader = leader_of(server::kSystemRange);
  SeededRandom fixed(0);
  return leader != nullptr ? *leader : any_running(fixed);
}

const server::Directory& Cluster::directory() { return first_node().node()->directory(); }

bool Cluster::caught_up(RangeId range) {
  SimMachine* leader = leader_of(range);
  std::optional<uint64_t> digest;
  for (const auto& machine : machines_) {
    const server::Replica* own = replica(*machine, range);
    if (own == nullptr) continue;
    if (own->convergent()) {
      const auto rows = machine->node()->admin().digest(range);
      if (!rows || std::exchange(digest, rows).value_or(*rows) != *rows) return false;
    } else if (leader == nullptr || own->applied() != replica(*leader, range)->core().last_index()) {
      return false;
    }
  }
  return true;
}

void Cluster::catch_up(RangeId range) {
  poll_until([&] { return caught_up(range); }, kSecond);
}

std::string Cluster::unrest() {
  for (const auto& machine : machines_) {
    if (std::string why; !machine->node()->cluster_ready(&why)) return machine->address() + ": " + why;
  }
  if (!caught_up(server::kSystemRange)) return "the replicas of the system range differ";
  for (const auto& [id, row] : directory().ranges()) {
    if (!caught_up(id)) return fmt::format("the replicas of range {} differ", id.value);
    if (!consensus::is_convergent(row.keyspace_id) && leader_of(id) != machine_of(directory().owner(id)))
      return fmt::format("the owner of range {} does not lead it", id.value);
  }
  return operator_.unrest();
}

void Cluster::settle() {
  for (const auto& machine : machines_) start(*machine);
  Duration pause = kMillisecond;
  for (const Instant end = world_.now() + 60 * kSecond; !unrest().empty(); pause += pause / 8) {
    if (world_.now() >= end) throw Violation("the cluster does not come to rest: " + unrest());
    run_for(pause);
  }
}

void Cluster::audit_files() {
  for (const auto& machine : machines_) {
    const std::string folder = storage::join_path(machine->options().data_dir, "sst");
    for (const auto& [id, own] : machine->node()->replicas()) {
      if (own->core().suspect() || own->core().damaged())
        throw Violation(fmt::format("{} takes its replica of range {} for damaged", machine->address(), id.value));
      for (const storage::SstableInfo& table : own->tablet().tables()) {
        if (!machine->disk().status(storage::sstable_path(folder, table.id)))
          throw Violation(fmt::format("{} lacks an SSTable of range {}", machine->address(), id.value));
      }
    }
  }
}

void Cluster::audit_rows() {
  const auto problems = invariants_.compare_replicas(
      [this](Instant limit, const Condition& done) { return run_until(done, limit - world_.now()); });
  if (!problems.empty()) throw Violation(problems.front());
}

std::shared_ptr<std::string> Cluster::ask(const server::Request& request) {
  auto reply = std::make_shared<std::string>();
  SimMachine& machine = first_node();
  machine.run_on_loop([&machine, request, reply] {
    machine.node()->admin().submit_operator_request(request, false,
                                                    [reply](std::string text) { *reply = std::move(text); });
  });
  return reply;
}

bool Cluster::would_grant(const server::Request& request) {
  for (int i = 0; i < 150; ++i, run_for(20 * kMillisecond)) {
    if (first_node().node()->admin().plan_request_without_applying(request)) return true;
  }
  return false;
}

void Cluster::have_granted(const server::Request& request) {
  would_grant(request);
  const auto reply = ask(request);
  if (!run_until([&] { return !reply->empty(); }, kPatience) || reply->starts_with('-'))
    throw Violation("a request of the operator is not granted: " + *reply);
  settle();
}

}  // namespace cairn::sim
