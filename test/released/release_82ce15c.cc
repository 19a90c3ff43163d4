// A user of the library headers of the release 82ce15c.
#include "first_calls.h"
#include "first_classes.h"

namespace cairn::released {
namespace {

void use_engine(Machine& machine) {
  const auto inner = machine.open_store();
  OwnTabletStore store(*inner);
  OwnTablet tablet(*store.create(kRange).value());
  const Checkpoint checkpoint = use_tablet(machine, tablet);
  Tablet& hinted = tablet;
  hinted.expect_place(1);
  hinted.expect_row(1);
  use_store(machine, store, checkpoint);
}

void write_log(Machine& machine) {
  LogRecovery recovery;
  const auto inner = machine.open_log(recovery);
  OwnSharedLog log(*inner);
  use_log(machine, log);
}

void use_consensus(Machine& machine) {
  const OwnLiveness liveness;
  const auto raft =
      make_raft(kSelf, ReplicaId{1}, Incarnation{1}, RaftOptions(), liveness, machine.random, kSecond, alone());
  OwnReplicatedLog core(*raft);
  use_core(core);
}

// In this release storage/tablet.h offers the compaction strategies too.
void use_strategies() {
  const CompactionOptions options;
  const LsmView empty;
  require(options.validate() && !pick_full(empty, {}, StrategyKind::kStcs, options) && kFullCompaction == "full");
  for (const auto& inner : {make_size_tiered(SizeTieredOptions()), make_leveled(LeveledOptions()),
                            make_time_window(TimeWindowOptions()), make_strategy(kDefaultStrategy, options)}) {
    const OwnCompactionStrategy strategy(*inner);
    const std::optional<CompactionPlan> picked = strategy.pick(empty);
    require(!picked && !strategy.name().empty() && measure_tree(empty, strategy).pending_bytes == 0);
  }
  require(to_string(CompactionCause::kSize) == "size" && is_dense(4, 3) && spans_overlap(SstableInfo(), SstableInfo()));
}

}  // namespace
}  // namespace cairn::released

int main() {
  using namespace cairn::released;
  Machine machine;
  use_engine(machine);
  write_log(machine);
  recover_log(machine);
  use_consensus(machine);
  use_helpers(machine);
  use_keys();
  use_placement();
  use_strategies();
}
