// How a range carries out the orders of group 0 (docs/ranges.md). An order enters the range's own log first. So every
// later leader goes on with it, and none follows an older one.
#include "base/plant.h"
#include "server/replica/commit/move_steps.h"
#include "server/replica/leadership.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
using OrderKind = sharding::RangeOrder::Kind;

// Writes wait while the memtable is flushed for a split. Flushes before that make it small.
constexpr uint64_t kSplitMemtableMax = 256u << 10;
constexpr uint32_t kPreparationsMax = 3;
constexpr Duration kAfterChange = 5 * kMillisecond;
constexpr Duration kAfterTransfer = 2 * kSecond;  // writes wait during each
}  // namespace

void Leadership::pursue(const sharding::RangeDescriptor& row) {
  const sharding::RangeDescriptor& shape = replica_.shape;
  if (!directs() || applier_.changes_tablet() || replica_.tablet.applied().index < shape_proposed_) return;
  if (row.generation != shape.generation) return;
  if (row.serial > shape.serial) {
    if (row.order.kind == OrderKind::kFreeze || row.fenced != shape.fenced)
      return close_and_propose({ShapeEntry::Step::kTakeOrder, row});
    closing_ = false;
    return propose_shape({ShapeEntry::Step::kTakeOrder, row});
  }
  if (shape.order.kind == OrderKind::kMove && !replica_.convergent()) move_on();
  if (shape.order.kind == OrderKind::kSplit) prepare_split();
}

void Leadership::move_on() {
  const consensus::ReplicatedLog& core = replica_.core();
  if (replica_.loop.now() < next_move_at_ || core.configuration_at(core.commit_index()) != core.configuration()) return;
  const auto input = next_move_step(core.status(), replica_.shape.order.members, replica_.host.liveness());
  if (!input) return;
  const bool transfers = std::holds_alternative<consensus::Transfer>(*input);
  next_move_at_ = replica_.loop.now() + (transfers ? kAfterTransfer : kAfterChange);
  batches().propose_open();
  step(*input);
}

void Leadership::prepare_split() {
  if (!closing_) {
    if (!runner_->can_store() || !applier_.shape_flushed()) return;
    if (replica_.tablet.stats().memtable_bytes > kSplitMemtableMax && preparations_++ < kPreparationsMax)
      return propose_shape({ShapeEntry::Step::kTakeOrder, replica_.shape});
  }
  close_and_propose({ShapeEntry::Step::kSplit, replica_.shape});
}

// Commands that have effects get their replies. The others are handed back, and what they have begun is deleted.
void Leadership::close_and_propose(const ShapeEntry& entry) {
  if (!runner_->staged_rows().load()) return;
  closing_ = true;
  batches().propose_open();
  if (batches().newest() != 0 || !directs()) return;
  OpenPrefixes unfinished = runner_->staged_rows().prefixes();
  give_up_pending();
  if (!directs()) return;
  unfinished.delete_all(runner_->open_batch());
  batches().propose_open();
  propose_shape(entry);
  closing_ = false;
  if (CAIRN_PLANTED("serve-after-split-proposed")) return;
  leads_from_ = replica_.core().last_index();
  preparations_ = 0;
  applier_.flush_for_split();
}

void Leadership::propose_shape(const ShapeEntry& entry) {
  const Instant now = replica_.loop.now();
  const uint64_t time_ms = std::max(batches().turn_ms(), replica_.clock.time_ms(replica_.loop.wall_ms(), now));
  const auto index = replica_.log.propose(now, {consensus::EntryType::kShape, time_ms, SharedBytes(entry.encode())});
  if (!index) return;
  shape_proposed_ = *index;
  replica_.touch();
  replica_.log.carry_out();
}

}  // namespace cairn::server
