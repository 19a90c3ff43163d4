// How a range carries out the orders of group 0 (docs/ranges.md). An order enters the range's own log first. So every
// later leader goes on with it, and none follows an older one.
#include "base/plant.h"
#include "server/replica/commit/move_steps.h"
#include "server/replica/replica.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
using OrderKind = sharding::RangeOrder::Kind;

// Writes wait while the memtable is flushed for a split. Flushes before that make it small.
constexpr uint64_t kSplitMemtableMax = 256u << 10;
constexpr uint32_t kPreparationsMax = 3;
constexpr Duration kAfterChange = 5 * kMillisecond;
constexpr Duration kAfterTransfer = 2 * kSecond;  // writes wait during each
constexpr Duration kAfterFailedSplit = 500 * kMillisecond;
}  // namespace

void Replica::pursue(const sharding::RangeDescriptor& row) {
  if (bounds_.order.kind == OrderKind::kSplit) flush_for_split();
  if (!directs() || reshaping_ || applied() < shape_proposed_ || row.generation != bounds_.generation) return;
  if (row.serial > bounds_.serial) {
    if (row.order.kind == OrderKind::kFreeze || row.fenced != bounds_.fenced)
      return close_and_propose({ShapeEntry::Step::kTakeOrder, row});
    closing_ = false;
    return propose_shape({ShapeEntry::Step::kTakeOrder, row});
  }
  if (bounds_.order.kind == OrderKind::kMove && !convergent()) move_on();
  if (bounds_.order.kind == OrderKind::kSplit) prepare_split();
}

bool Replica::has_carried_out(const sharding::RangeDescriptor& row) const {
  if (!sound() || row.serial != bounds_.serial) return false;
  switch (row.order.kind) {
    case OrderKind::kSplit: return bounds_.generation > row.generation;
    case OrderKind::kFreeze: return !changes_tablet() && !core().suspect() && tablet_.flushed().index >= shape_index_;
    case OrderKind::kMove:
      return directs() && core().configuration() == voters_only(row.order.members) &&
             core().configuration_at(core().commit_index()) == core().configuration();
    case OrderKind::kNone: break;
  }
  return false;
}

void Replica::move_on() {
  if (host_.loop().now() < next_move_at_ || core().configuration_at(core().commit_index()) != core().configuration())
    return;
  const auto input = next_move_step(core().status(), bounds_.order.members, host_.liveness());
  if (!input) return;
  const bool transfers = std::holds_alternative<consensus::Transfer>(*input);
  next_move_at_ = host_.loop().now() + (transfers ? kAfterTransfer : kAfterChange);
  propose_batch();
  step(*input);
}

void Replica::prepare_split() {
  if (!closing_) {
    if (!can_store() || tablet_.flushed().index < shape_index_) return;
    if (tablet_.stats().memtable_bytes > kSplitMemtableMax && preparations_++ < kPreparationsMax) {
      return propose_shape({ShapeEntry::Step::kTakeOrder, bounds_});
    }
  }
  close_and_propose({ShapeEntry::Step::kSplit, bounds_});
}

// The flush that a split needs runs while its entry is being committed.
void Replica::flush_for_split() {
  const consensus::Entry* next = core().held_entry(applied().next());
  if (next == nullptr || next->type != consensus::EntryType::kShape || changes_tablet()) return;
  const auto shape = ShapeEntry::decode(next->payload.view());
  if (shape && shape->step == ShapeEntry::Step::kSplit) tablet_.flush();
}

// Commands that have effects get their replies. The others are handed back, and what they have begun is deleted.
void Replica::close_and_propose(const ShapeEntry& entry) {
  if (!open_prefixes_.loaded() && !loading_prefixes_) load_open_prefixes();
  if (!open_prefixes_.loaded()) return;
  closing_ = true;
  propose_batch();
  if (newest_batch() != 0 || !directs()) return;
  OpenPrefixes unfinished = open_prefixes_;
  give_up_pending();
  if (!directs()) return;
  begin_turn();
  unfinished.delete_all(evaluator_.open_batch());
  propose_batch();
  propose_shape(entry);
  if (CAIRN_PLANTED("serve-after-split-proposed")) {
    closing_ = false;
    return;
  }
  leads_from_ = core().last_index();
  closing_ = false;
  preparations_ = 0;
  flush_for_split();
}

void Replica::propose_shape(const ShapeEntry& entry) {
  const uint64_t time_ms = std::max(turn_ms_, clock_.time_ms(host_.loop().wall_ms(), host_.loop().now()));
  const consensus::Propose proposal{{consensus::EntryType::kShape, time_ms, SharedBytes(entry.encode())}};
  const auto result = log_.propose(host_.loop().now(), proposal);
  if (!result || !result->accepted) return;
  shape_proposed_ = result->index;
  host_.touch(*this);
  log_.carry_out();
}

// False: the entry is not applied yet.
bool Replica::apply_shape(const consensus::Entry& entry, const storage::AppliedPosition& position) {
  const auto shape = ShapeEntry::decode(entry.payload.view());
  if (leading_) step(consensus::Read{0});  // its round tells the followers of the commit at once
  if (shape && shape->step == ShapeEntry::Step::kSplit) {
    if (!sound() || host_.loop().now() < reshape_at_)
      return false;  // a snapshot from behind the entry mends the damage
    reshape_at_ = host_.loop().now() + kAfterFailedSplit;
    begin_reshape();
    host_.split(*this, shape->range, position);
    return false;
  }
  const auto applied = shape ? tablet_.apply_state(position, std::string(entry.payload.view().substr(1)))
                             : Error{ErrorCode::kCorruption, "a shape entry is malformed"};
  if (!applied) {
    skipped_ = true;
    host_.replica_failed(*this, applied.error());
    return true;
  }
  follow_state();
  shape_index_ = entry.index;
  if (bounds_.order.kind != OrderKind::kMove) tablet_.flush();
  host_.status_changed(*this);
  return true;
}

void Replica::follow_state() {
  auto state = sharding::decode_range_descriptor(tablet_.state());
  if (!state) return;
  bounds_ = std::move(*state);
  if (CAIRN_PLANTED("fence-ignored")) bounds_.fenced.clear();
  blank_ = false;
}

void Replica::end_reshape() {
  reshaping_ = false;
  const uint64_t generation = bounds_.generation;
  follow_state();
  if (bounds_.generation != generation) {
    reshape_at_ = 0;
    open_chunks_.clear();
    due_keys_.clear();
    if (leading_) give_up_pending();
  }
  if (!unapplied_.empty()) apply_later();
}

}  // namespace cairn::server
