#include "test/sim/operator.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/cluster/planner/keyspace_grants.h"
#include "server/cluster/state/key_move.h"
#include "server/replica/commit/move_steps.h"
#include "server/replica/replica.h"
#include "test/sim/keyspace_workload.h"

namespace cairn::sim {
namespace {
using RequestKind = server::Request::Kind;
constexpr size_t kRangesSought = 6;  // above it merges are more likely than splits

template <class Range>
const auto& one_of(Random& random, const Range& range) {
  return *std::next(range.begin(), static_cast<ptrdiff_t>(random.below(range.size())));
}
}  // namespace

Operator::Operator(World& world, std::vector<std::unique_ptr<SimMachine>>& machines,
                   std::function<SimMachine&(const std::string&)> add)
    : world_(world), machines_(machines), add_(std::move(add)), random_(world.generator("operator")) {}

void Operator::start(Style style, bool may_lose_a_disk) {
  style_ = style;
  if (style == Style::kNone) return;
  mean_gap_ = random_.between(100, 1500) * kMillisecond;
  if (style != Style::kUsual) mean_gap_ = 100 * kMillisecond;
  joins_left_ = static_cast<uint32_t>(random_.below(7 - machines_.size()));
  loses_a_disk_ = random_.chance(0.3) && may_lose_a_disk && !keeps_members_;
  next();
}

void Operator::stop() {
  *running_ = false;
  for (const auto& machine : machines_) machine->stop_balancing();
}

void Operator::next() {
  world_.after(draw_exponential(random_, mean_gap_) + kMillisecond, [this, running = running_] {
    if (!*running) return;
    SimMachine& machine = *one_of(random_, machines_);
    if (random_.chance(0.05) && joins_left_ > 0) {
      --joins_left_;
      ++granted_["join"];
      (void)add_(fmt::format("n{}", machines_.size() + 1)).start();
    } else if (random_.chance(0.05) && loses_a_disk_) {
      lose_disk();
    } else {
      machine.run_on_loop([this, running, &machine] {
        if (*running && !machine.node()->directory().ranges().empty() && !machine.node()->directory().nodes().empty())
          act(*machine.node());
      });
    }
    next();
  });
}

// The one machine that may have damage. Its successor has none, because the repair may not be over.
void Operator::lose_disk() {
  const auto lost =
      std::ranges::find_if(machines_, [](const auto& machine) { return machine->fragile && !machine->retired; });
  // A replica whose last write is garbled waits for all others, and this operator does not run `cairnd recover`.
  if (lost == machines_.end() || std::ranges::any_of(machines_, [](const auto& machine) { return machine->garbled; }))
    return;
  loses_a_disk_ = false;
  ++granted_["lost disk"];
  (*lost)->kill(true);
  (*lost)->retired = true;
  (void)add_(std::string((*lost)->address())).start();
}

void Operator::act(server::Node& node) {
  Random& random = random_;
  const server::Directory& directory = node.directory();
  const sharding::RangeDescriptor& range = one_of(random, directory.ranges()).second;
  const NodeId member = one_of(random, range.members).first;
  const server::NodeRecord& any = one_of(random, directory.nodes()).second;
  const uint64_t choice = style_ == Style::kSplits  ? random.below(50)
                          : style_ == Style::kMoves ? random.between(50, 84)
                                                    : random.below(100);
  if (choice % 4 == 0 && !directory.with_orders().empty()) {
    const sharding::RangeDescriptor& busy = *directory.find_range(one_of(random, directory.with_orders()));
    ask(node, "cancel", {.kind = RequestKind::kMove, .range = busy.id, .serial = busy.serial});
  } else if (choice < (directory.range_map().spans(range.keyspace_id).size() > kRangesSought ? 10 : 30)) {
    server::Request split{.kind = RequestKind::kSplit, .range = range.id};
    if (is_ordered(range.keyspace_id)) {
      split.text = KeyspaceWorkload::ordered_key(random.below(KeyspaceWorkload::kOrderedKeys));
    } else {
      split.slot = random.between(range.first_slot, range.last_slot);
    }
    ask(node, "split", split);
  } else if (choice < 50) {
    ask(node, "merge", {.kind = RequestKind::kMerge, .range = range.id});
  } else if (choice < 85) {
    ask(node, "move", {.kind = RequestKind::kMove, .range = range.id, .node = any.id, .from = member});
  } else if (choice < 90) {
    ask(node, "transfer", {.kind = RequestKind::kTransfer, .range = range.id, .node = member});
  } else if (any.membership != server::Membership::kUp) {
    ask(node, "resume", {.kind = RequestKind::kResume, .node = any.id});
  } else if (choice < 94 || keeps_members_) {
    ask(node, "drain", {.kind = RequestKind::kDrain, .node = any.id});
  } else {
    ask(node, "decommission", {.kind = RequestKind::kDecommission, .node = any.id});
  }
}

void Operator::ask(server::Node& node, const char* name, const server::Request& request) {
  node.admin().submit_operator_request(request, false, [this, name, running = running_](const std::string& reply) {
    if (*running && reply.starts_with('+')) ++granted_[name];
  });
}

std::string Operator::unrest_of(SimMachine& machine) const {
  server::Node& node = *machine.node();
  const server::Directory& directory = node.directory();
  const NodeId self = node.identity().node;
  if (const auto& move = directory.key_moves().running)
    return fmt::format("a key move is in stage {}: {}", std::to_underlying(move->stage), move->progress.waits_for);
  size_t spans = 0;
  uint32_t copies = 0;
  for (const auto& [id, record] : directory.keyspaces()) {
    if (!directory.range_map().covers(id)) return "its rows leave a gap";
    copies = std::max(copies, directory.replication_factor(id));
    spans += directory.range_map().spans(id).size();
    if (!server::are_rules_applied_to_all_ranges(directory, id) ||
        !std::ranges::all_of(record.rules, &server::PrefixRule::active))
      return "a prefix rule is under way";
  }
  if (spans != directory.ranges().size()) return "its rows overlap";
  const auto takers = std::ranges::count_if(
      directory.nodes(), [](const auto& entry) { return entry.second.membership == server::Membership::kUp; });
  for (const auto& [id, record] : directory.nodes()) {
    // With fewer it may have nowhere to go.
    if (record.leaves() && takers >= copies) return fmt::format("node {} has not left", id.value);
  }
  for (const auto& [id, row] : directory.ranges()) {
    if (directory.with_orders().contains(id)) return "an order is open: " + row.decision.text;
    const server::IndexRecord& indexes = directory.indexes(row.keyspace_id).record;
    const auto is_built = [](const auto& index) { return index.percent == server::IndexRecord::kBuilt; };
    if (row.index_version != indexes.version || !std::ranges::all_of(indexes.indexes, is_built))
      return "an index is under way";
    if (row.members.size() != directory.replication_factor(row.keyspace_id))
      return fmt::format("range {} has {} copies", id.value, row.members.size());
    const auto found = node.replicas().find(id);
    if ((found != node.replicas().end()) != (row.replica_on(self).value != 0))
      return fmt::format("the replica of range {} is missing, or has not gone", id.value);
    if (found == node.replicas().end()) continue;
    const server::Replica& replica = *found->second;
    if (replica.convergent()) {
      if (!node.admin().digest(id)) return fmt::format("the replica of range {} is not filled", id.value);
      continue;
    }
    const sharding::RangeDescriptor& shape = replica.shape();
    if (replica.blank() || shape.generation != row.generation || shape.serial != row.serial ||
        shape.start_key != row.start_key || shape.end_key != row.end_key ||
        replica.core().configuration() != server::voters_only(row.members)) {
      return fmt::format("the replica of range {} is not what its row says", id.value);
    }
  }
  for (const auto& [id, replica] : node.replicas()) {
    if (id != server::kSystemRange && directory.find_range(id) == nullptr)
      return fmt::format("range {} has no row", id.value);
  }
  return {};
}

std::string Operator::unrest() const {
  for (const auto& machine : machines_) {
    if (machine->retired) continue;
    const std::string why =
        machine->running() ? unrest_of(*machine) : "it does not run: " + to_string(machine->error());
    if (!why.empty()) return machine->address() + ": " + why;
  }
  return {};
}

}  // namespace cairn::sim
