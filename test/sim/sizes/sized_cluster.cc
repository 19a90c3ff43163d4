#include "test/sim/sizes/sized_cluster.h"

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <memory>
#include <optional>

#include "base/codec.h"
#include "server/coordination/clients/local_session.h"
#include "server/replica/replica.h"
#include "server/session/session.h"
#include "sharding/slot.h"
#include "test/sim/harness/reply.h"

namespace cairn::sim::sizes {
namespace {
using server::FrameKind;

constexpr uint32_t kZones = 3, kCopies = 3;
constexpr uint32_t kRangesWithInvariants = 200;  // The invariants look at all replicas after every turn of a node.
constexpr Duration kLookEvery = 10 * kMillisecond;
constexpr Duration kWaitMax = 120 * kSecond;
constexpr Duration kPlannerDoneAfter = 4 * kSecond;  // The system range has committed nothing for so long.
constexpr Duration kComesToRest = 10 * kSecond;

server::NodeOptions options_of(const Shape& shape) {
  server::NodeOptions options = Cluster::quiet_options();
  options.link = {};
  if (shape.all_to_all) options.link.full_rate_peers = std::numeric_limits<uint32_t>::max();
  options.ranges = shape.ranges;
  options.balance = true;
  options.replace_after = kReplaceAfter;
  options.redirect = server::RedirectMode::kNever;
  return options;
}

std::vector<std::string> zones_of(const Shape& shape) {
  std::vector<std::string> zones;
  for (uint32_t i = 0; i < shape.nodes; ++i) zones.push_back(fmt::format("zone{}", i % kZones));
  return zones;
}
}  // namespace

Totals Totals::operator-(const Totals& earlier) const {
  return {at - earlier.at,
          heartbeats - earlier.heartbeats,
          reports - earlier.reports,
          frames - earlier.frames,
          bytes - earlier.bytes,
          system_writes - earlier.system_writes,
          system_bytes - earlier.system_bytes,
          moves - earlier.moves};
}

SizedCluster::SizedCluster(uint64_t seed, Shape shape, bool verbose)
    : shape_(shape), cluster_(seed, options_of(shape), zones_of(shape), false) {
  cluster_.network().on_frame = [this](std::string_view frame) { count(frame); };
  for (const auto& machine : cluster_.machines()) {
    if (shape.ranges > kRangesWithInvariants) machine->after_turn = nullptr;
    machine->on_log = [this, verbose, name = machine->name()](std::string_view line) {
      totals_.moves += line.contains(" moves from nodes ") ? 1 : 0;
      if (verbose) fmt::print("{:10.6f} {}: {}\n", static_cast<double>(cluster_.world().now()) / kSecond, name, line);
    };
  }
}

void SizedCluster::count(std::string_view frame) {
  const auto kind = static_cast<FrameKind>(server::frame_kind(frame));
  ++totals_.frames;
  totals_.bytes += frame.size();
  totals_.heartbeats += kind <= FrameKind::kHeartbeatReply ? 1 : 0;
  totals_.reports += kind == FrameKind::kHealth || kind == FrameKind::kRangeFacts ? 1 : 0;
  if (kind == FrameKind::kConsensus && Decoder(frame.substr(1)).varint() == server::kSystemRange.value)
    totals_.system_bytes += frame.size();
}

Totals SizedCluster::totals() {
  totals_.at = cluster_.world().now();
  if (const server::Node* leader = system_leader())
    totals_.system_writes = leader->data_plane().system_replica()->core().commit_index().value;
  return totals_;
}

void SizedCluster::await(std::string_view what, const Cluster::Condition& done) {
  for (const Instant end = cluster_.world().now() + kWaitMax; !done(); cluster_.run_for(kLookEvery)) {
    if (cluster_.world().now() >= end) throw Violation(fmt::format("{} has not come in time", what));
  }
}

// Returns the totals at the last write of the planner.
Totals SizedCluster::await_planner() {
  Totals last = totals();
  await("the end of the planner's work", [&] {
    const Totals now = totals();
    if (now.system_writes != last.system_writes) last = now;
    return now.at >= last.at + kPlannerDoneAfter && is_whole() && leaders().size() == shape_.ranges + 1;
  });
  return last;
}

std::map<RangeId, SimMachine*> SizedCluster::leaders() const {
  std::map<RangeId, SimMachine*> found;
  for (const auto& machine : cluster_.machines()) {
    if (lost_.contains(machine.get())) continue;
    for (const auto& [range, replica] : machine->node()->replicas()) {
      if (replica->leads()) found[range] = machine.get();
    }
  }
  return found;
}

server::Node* SizedCluster::system_leader() const {
  for (const auto& machine : cluster_.machines()) {
    if (machine->running() && !lost_.contains(machine.get()) && machine->node()->data_plane().leads_system())
      return machine->node();
  }
  return nullptr;
}

// A row names the new nodes of a range only when these have their copies and vote.
bool SizedCluster::is_whole() const {
  const server::Node* leader = system_leader();
  if (leader == nullptr || leader->directory().ranges().size() != shape_.ranges) return false;
  const auto is_lost = [this](const auto& member) { return lost_nodes_.contains(member.first); };
  return std::ranges::all_of(leader->directory().ranges(), [&](const auto& range) {
    return range.second.members.size() == kCopies && std::ranges::none_of(range.second.members, is_lost);
  });
}

SimMachine& SizedCluster::survivor() const {
  return **std::ranges::find_if(cluster_.machines(), [this](const auto& one) { return !lost_.contains(one.get()); });
}

std::string SizedCluster::run(SimMachine& machine, const std::string& commands) {
  server::LocalSession session(machine.node()->data_plane().router());
  std::optional<std::string> replies;
  machine.run_on_loop([&] {
    session.open({.limits = {}, .peer_address = "client:1", .local_address = machine.address()});
    session.run_commands(commands, [&](std::string text, bool /*answered*/) { replies = std::move(text); });
  });
  if (!cluster_.run_until([&] { return replies.has_value(); }, Cluster::kPatience))
    throw Violation("a client has got no answer");
  return *replies;
}

Totals SizedCluster::form() {
  const Totals before = totals();
  for (const auto& machine : cluster_.machines()) cluster_.start(*machine);
  return await_planner() - before;
}

void SizedCluster::use() {
  const sharding::RangeMap& map = survivor().node()->directory().range_map();
  std::string commands, expected;
  for (uint64_t number = 0; keys_.size() < shape_.ranges; ++number) {
    const std::string key = fmt::format("key{}", number);
    if (!keys_.try_emplace(map.locate({KeyspaceId{}, sharding::key_slot(key)}, key).value_or(RangeId()), key).second)
      continue;
    commands += fmt::format("SET {0} {0}\r\n", key);
    expected += "+OK\r\n";
  }
  if (run(survivor(), commands) != expected) throw Violation("a write has failed");
  for (const auto& machine : cluster_.machines()) run(*machine, "INFO keyspace\r\n");
}

void SizedCluster::read(const std::vector<RangeId>& ranges) {
  std::string commands, expected;
  for (const RangeId range : ranges) {
    const std::string& key = keys_.at(range);
    commands += fmt::format("GET {}\r\n", key);
    expected += fmt::format("${}\r\n{}\r\n", key.size(), key);
  }
  if (!ranges.empty() && run(survivor(), commands) != expected) throw Violation("a key cannot be read");
}

void SizedCluster::check_keys() {
  std::vector<RangeId> ranges;
  for (const auto& [range, key] : keys_) ranges.push_back(range);
  read(ranges);
}

Totals SizedCluster::idle_for(Duration time) {
  cluster_.run_for(kComesToRest);
  const Totals before = totals();
  // Reports that are repeated rarely must not look like trouble.
  for (Duration passed = 0; passed < time; passed += kSecond) {
    cluster_.run_for(kSecond);
    const server::HealthSummary& health = survivor().node()->health().summary();
    if (!health.messages.empty()) throw Violation("an idle cluster says: " + health.messages.front().text);
    if (!health.survives_a_loss()) throw Violation("an idle cluster says that it cannot lose a node");
  }
  return totals() - before;
}

uint64_t SizedCluster::system_range_bytes() {
  const server::Directory& directory = survivor().node()->directory();
  std::string rows = directory.cluster()->encode();
  for (const auto& [id, record] : directory.all_nodes()) rows += server::node_row_key(id) + record.encode();
  for (const auto& [id, range] : directory.ranges()) sharding::encode(rows += server::range_row_key(id), range);
  sharding::encode(rows, directory.slot_map());
  return rows.size();
}

Recovery SizedCluster::lose(const std::vector<SimMachine*>& machines) {
  const Totals before = totals();
  std::vector<RangeId> orphans;
  for (const auto& [range, leader] : leaders()) {
    if (range != server::kSystemRange && std::ranges::count(machines, leader) != 0) orphans.push_back(range);
  }
  for (SimMachine* machine : machines) {
    lost_.insert(machine);
    lost_nodes_.insert(machine->node()->identity().node);
    machine->pause(10 * kWaitMax);
    for (const auto& other : cluster_.machines()) cluster_.network().cut(other->address(), machine->address());
  }
  await("a leader for every range", [this] { return leaders().size() == shape_.ranges + 1; });
  read(orphans);
  Recovery recovery{cluster_.world().now() - before.at, {}};
  if (shape_.nodes - lost_.size() < kCopies) return recovery;
  await("the last copy", [this] { return is_whole(); });
  recovery.until_whole = totals() - before;
  await_planner();
  cluster_.run_for(kPlannerDoneAfter);  // The links rest again.
  return recovery;
}

Recovery SizedCluster::lose_node() {
  const auto& machines = cluster_.machines();
  return lose({machines.at(machines.size() - (machines.back()->node() == system_leader() ? 2 : 1)).get()});
}

Recovery SizedCluster::lose_zone() {
  std::vector<SimMachine*> machines;
  for (const auto& machine : cluster_.machines()) {
    if (machine->options().zone == system_leader()->options().zone && !lost_.contains(machine.get()))
      machines.push_back(machine.get());
  }
  return lose(machines);
}

}  // namespace cairn::sim::sizes
