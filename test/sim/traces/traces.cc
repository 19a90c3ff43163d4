#include "test/sim/traces/traces.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/replica/replica.h"
#include "sharding/slot.h"
#include "test/sim/crossing/trace_reply.h"
#include "test/sim/harness/connection.h"
#include "test/sim/traces/witness.h"

namespace cairn::sim::traces {
namespace {
using consensus::Protocol;
using crossing::TraceReply;

constexpr uint32_t kTracedKeyspace = 20;
constexpr int kRepairTriesMax = 8;
constexpr Duration kBetweenNodes = 5 * kMillisecond;
// The way there and the way back differ by chance, and half of that difference is the error of a node's times.
constexpr Duration kTimeErrorMax = 2 * kMillisecond;
constexpr std::string_view kSecretValue = "secret-value";

std::string fact_text(const Fact& fact) {
  return fmt::format("{} on node {} (to {}, range {}, index {})", fact.kind, fact.node, fact.to, fact.range,
                     fact.index);
}

void compare_with_witness(const TraceReply& trace, const Facts& seen, Instant began) {
  Facts unmatched = seen;
  std::map<uint64_t, Instant> last_on_node;
  for (const TraceReply::Step& step : trace.steps) {
    if (step.text.contains(kSecretValue) || step.text.contains("mark-"))
      throw Violation("a step shows data: " + step.text);
    if (!Witness::sees(step.kind)) continue;
    const Fact fact{step.kind, step.node, step.to, step.index != 0 ? step.range : 0, step.index};
    const auto found = unmatched.lower_bound(fact);
    if (found == unmatched.end() || found->first != fact) throw Violation("only the trace has " + fact_text(fact));
    const Instant told = began + step.time_us * kMicrosecond;
    if (std::max(told, found->second) - std::min(told, found->second) > kTimeErrorMax) {
      throw Violation(fmt::format("{} was at {} us, and the trace says {}", fact_text(fact),
                                  (found->second - began) / kMicrosecond, step.time_us));
    }
    if (std::exchange(last_on_node[step.node], found->second) > found->second)
      throw Violation("the trace has another order than its node at " + fact_text(fact));
    unmatched.erase(found);
  }
  if (!unmatched.empty()) throw Violation("the trace lacks " + fact_text(unmatched.begin()->first));
  if (!trace.silent_nodes.empty() || trace.dropped_steps != 0) throw Violation("a healthy cluster tells not all steps");
}

void require_kinds(const TraceReply& trace, const Words& kinds) {
  auto next = trace.steps.begin();
  for (const std::string& kind : kinds) {
    next = std::ranges::find(next, trace.steps.end(), kind, &TraceReply::Step::kind);
    if (next++ != trace.steps.end()) continue;
    std::string all;
    for (const TraceReply::Step& step : trace.steps) all += fmt::format("\n    node {} {}", step.node, step.text);
    throw Violation(fmt::format("this trace lacks {} in its place:{}", kind, all));
  }
}

class TraceLife {
 public:
  TraceLife(Cluster& cluster, Protocol protocol) : cluster_(cluster), protocol_(protocol) {
    cluster_.settle();
    const auto has_zone = [](const auto& node) { return !node.second.zone.empty(); };
    cluster_.poll_until([&] { return std::ranges::all_of(cluster_.directory().nodes(), has_zone); },
                        Cluster::kPatience);
    server::KeyspaceRecord record{
        .strategy = {}, .replication_factor = 3, .name = "traced", .number = kTracedKeyspace, .ranges = 2};
    record.replication.protocol = protocol;
    cluster_.have_granted({.kind = server::Request::Kind::kCreateKeyspace, .text = record.encode()});
    cluster_.settle();
    set_clocks_apart();
    cluster_.network().distance = kBetweenNodes;
  }

  void play() {
    for (const auto& machine : cluster_.machines()) write_and_read(*machine);
    for (int tries = 1; protocol_ == Protocol::kQuorum && !repair_by_a_read(); ++tries) {
      if (tries == kRepairTriesMax) throw Violation("no read has repaired a replica");
    }
    if (convergent_) return;
    for (const auto& machine : cluster_.machines()) write_across_ranges(*machine);
    read_from_tables();
  }

 private:
  // The monotonic clocks of real nodes have nothing in common. These get 4 ms between each two.
  void set_clocks_apart() {
    int64_t ppm = 0;
    for (const auto& machine : cluster_.machines()) machine->clock().set_drift(ppm += 2000);
    cluster_.run_for(2 * kSecond);
    for (const auto& machine : cluster_.machines()) machine->clock().set_drift(0);
  }

  std::string next_mark() { return fmt::format("mark-{}-", ++marks_); }

  std::unique_ptr<Connection> connect(SimMachine& machine) {
    auto client = std::make_unique<Connection>(cluster_, machine);
    client->require({"SELECT", std::to_string(kTracedKeyspace)});
    return client;
  }

  // Traces the command, and requires the reply and these kinds of steps in this order.
  TraceReply check(SimMachine& machine, const std::string& mark, Words command, std::string_view reply,
                   const Words& kinds) {
    const auto client = connect(machine);
    Witness witness(cluster_, mark);
    command.insert(command.begin(), "CAIRN.TRACE");
    const Instant began = cluster_.world().now();
    client->send({command});
    cluster_.run_until([&] { return witness.look_at_replicas(), client->has_reply(); }, Cluster::kPatience);
    // What the command still does after the reply of CAIRN.TRACE is missing in the trace.
    cluster_.run_until([&] { return witness.look_at_replicas(), false; }, 50 * kMillisecond);
    const TraceReply trace = TraceReply::of(client->receive());
    if (trace.reply.text != reply) throw Violation(to_text(command) + " gets " + to_text(trace.reply));
    compare_with_witness(trace, witness.facts(), began);
    require_kinds(trace, kinds);
    return trace;
  }

  void write_and_read(SimMachine& machine) {
    const std::string key = next_mark();
    const Words by_leader{"evaluated", "appended", "entry-sent", "on-disk", "ack-sent", "committed", "answered"};
    const Words by_quorum{"coordinates", "row-sent", "on-disk", "quorum", "answered"};
    const TraceReply write =
        check(machine, key, {"SET", key, std::string(kSecretValue)}, "OK", convergent_ ? by_quorum : by_leader);
    if (std::ranges::count(write.steps, "on-disk", &TraceReply::Step::kind) != 3)
      throw Violation("a write does not reach three disks");
    check(machine, key, {"GET", key}, kSecretValue,
          {convergent_ ? "coordinates" : "evaluated", "memtable", "answered"});
  }

  void write_across_ranges(SimMachine& machine) {
    const std::string mark = next_mark();
    const TraceReply trace = check(machine, mark, {"MSET", "{a}" + mark, "1", "{b}" + mark, "2"}, "OK",
                                   {"transaction", "locked", "locked", "prepare-round", "prepared", "committed",
                                    "commit-round", "decided", "committed", "answered"});
    // The client's node resolves an intent of its own before it answers.
    require_kinds(trace, {"decided", "committed", "resolved", "committed"});
  }

  // The row of a write is slow on its way to one replica, and a read of all replicas overtakes it there. Returns
  // false if anti-entropy was faster than the read.
  bool repair_by_a_read() {
    const std::string key = next_mark();
    const KeyspaceId keyspace = *cluster_.directory().keyspace_named("traced");
    const RangeId range =
        cluster_.directory().range_map().locate({keyspace, sharding::key_slot(key)}, key).value_or(RangeId());
    std::vector<SimMachine*> holders;
    for (const auto& machine : cluster_.machines()) {
      if (cluster_.replica(*machine, range) != nullptr) holders.push_back(machine.get());
    }
    cluster_.network().slow(holders[0]->address(), holders[2]->address(), 400 * kMillisecond, true);
    connect(*holders[0])->require({"CAIRN.WITH", "ONE", "SET", key, "new"});
    cluster_.run_for(20 * kMillisecond);
    const TraceReply read = check(*holders[1], key, {"CAIRN.WITH", "ALL", "GET", key}, "new",
                                  {"replica-asked", "replica-answered", "quorum"});
    cluster_.network().heal_all();
    cluster_.run_for(630 * kMillisecond);
    if (std::ranges::count(read.steps, "on-disk", &TraceReply::Step::kind) == 0) return false;
    require_kinds(read, {"quorum", "read-repair", "row-sent", "on-disk"});
    const auto repair = std::ranges::find(read.steps, "read-repair", &TraceReply::Step::kind);
    if (!repair->text.contains(fmt::format("node {} differs", holders[2]->node()->identity().node.value)))
      throw Violation("the repair names another replica: " + repair->text);
    return true;
  }

  // The newer table spans the key and lacks it. The older one has it, in a block that must come from disk.
  void read_from_tables() {
    SimMachine& door = *cluster_.machines().front();
    const std::string mark = "{a}" + next_mark();
    for (const Words& write : {Words{"SET", mark, "old"}, Words{"MSET", "{a}a", "1", "{a}z", "1"}}) {
      connect(door)->require(write);
      cluster_.settle();
      for (const auto& machine : cluster_.machines()) {
        machine->cold_reads = true;
        machine->run_on_loop([node = machine->node()] {
          for (const auto& [id, replica] : node->replicas()) replica->tablet().flush();
        });
      }
      cluster_.run_for(100 * kMillisecond);
    }
    check(door, mark, {"GET", mark}, "old", {"memtable", "table", "answered"});
  }

  Cluster& cluster_;
  const Protocol protocol_;
  const bool convergent_ = protocol_ >= Protocol::kQuorum;
  uint64_t marks_ = 0;
};

}  // namespace

LifeReport run_life(uint64_t seed, bool verbose) {
  const auto protocol = static_cast<Protocol>((seed - 1) % consensus::kProtocolNames.size());
  LifeReport report;
  report.seed = seed;
  Cluster cluster(seed, Cluster::quiet_options(), {"east", "east", "west", "west"}, verbose);
  try {
    TraceLife(cluster, protocol).play();
  } catch (const Violation& violation) {
    report.violations = {violation.what(), std::string(to_string(protocol))};
  }
  ++report.faults[fmt::format("({})", to_string(protocol))];
  report.trace_hash = cluster.world().hash();
  report.simulated = cluster.world().now();
  report.events = cluster.world().events();
  return report;
}

}  // namespace cairn::sim::traces
