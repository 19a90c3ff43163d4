#include "server/ranges/convergent/tombstone_purge.h"

#include <algorithm>

#include "base/assert.h"
#include "base/codec.h"
#include "base/plant.h"
#include "server/ranges/convergent/values/versioned_row.h"

namespace cairn::server {
namespace {
constexpr size_t kLeavesASweep = 1024;
constexpr Duration kSweepPause = 500 * kMillisecond;  // The pause after a pass over all ranges.
}  // namespace

bool TombstonePurge::is_tombstone_now(std::string_view row) const {
  const uint64_t since = deletion_or_expiry_time_ms(row);
  return since != 0 && since <= loop_.wall_ms();
}

std::vector<NodeId> TombstonePurge::participants_of_phase(const ConvergentRange& range, Note::Kind phase) const {
  const bool is_fence = phase == Note::Kind::kFence;
  // Any node may have a hint or a replaced replica, and hands its values over when it returns. Without the tombstone,
  // nobody could tell a value that has been deleted since from one that has never arrived.
  std::vector<NodeId> nodes = is_fence ? exchange_.members_that_may_return() : range.replicas.present;
  if (CAIRN_PLANTED("purge-ignores-replaced-replicas") && is_fence && !range.chosen->sloppy) return {};
  if (CAIRN_PLANTED("purge-without-all")) std::erase_if(nodes, [&](NodeId node) { return !exchange_.can_reach(node); });
  return nodes;
}

bool TombstonePurge::reaches_participants(const ConvergentRange& range, Note::Kind phase) const {
  return std::ranges::all_of(participants_of_phase(range, phase),
                             [&](NodeId node) { return exchange_.can_reach(node); });
}

// ---- the first replica ----

void TombstonePurge::start_next_due_sweep() {
  if (loop_.now() < next_at_) return;
  for (auto at = ranges_.local().lower_bound(range_); at != ranges_.local().end(); ++at) {
    ConvergentRange& range = *ranges_.find_and_refresh(*at);
    const size_t from = *at == range_ ? leaf_ : 0;
    if (!range.coordinates() || range.replicas.moving() || range.replicas.present.front() != exchange_.own_node_id())
      continue;
    if (!reaches_participants(range, Note::Kind::kBury)) continue;
    if (awaiting_fence_.contains(range.id) && reaches_participants(range, Note::Kind::kFence)) {
      awaiting_fence_.erase(range.id);
      range.copy->flag_for_tombstone_purge(0, consensus::MerkleTree::kLeaves);
    }
    const auto leaves = range.copy->take_purgeable_leaves(from, kLeavesASweep);
    if (!leaves) continue;
    range_ = range.id;
    leaf_ = leaves->second;
    next_at_ = kNever;
    return purge_next_page(std::make_shared<Sweep>(Sweep{range.id, leaves->first, leaves->second, loop_.now()}));
  }
  range_ = {};
  leaf_ = 0;
  next_at_ = loop_.now() + kSweepPause;
}

void TombstonePurge::purge_next_page(const SweepPointer& sweep) {
  ConvergentRange* range = ranges_.find_and_refresh(sweep->range);
  if (range == nullptr || !range->coordinates() || range->replicas.moving())
    return continue_or_finish_sweep(sweep, false);
  sweep->source = exchange_.next_local_source_stamp(range->replicas.epoch);
  sweep->began = loop_.now();
  sweep->marks.clear();
  range->copy->read_page_of_leaves(
      sweep->first, sweep->end, sweep->next, [this, sweep](bool ok, KeyRows rows, std::string next) {
        ConvergentReplica* copy = ranges_.local_replica_of(sweep->range);
        if (!ok || copy == nullptr) return continue_or_finish_sweep(sweep, false);
        sweep->next = std::move(next);
        sweep->can_fence = reaches_participants(*ranges_.find_and_refresh(sweep->range), Note::Kind::kFence);
        if (!sweep->can_fence) awaiting_fence_.insert(sweep->range);
        std::erase_if(rows, [&](const auto& row) {
          if (!sweep->can_fence && deletion_or_expiry_time_ms(row.second) == kDeletedAtMs) return true;
          if (is_tombstone_now(row.second) && purgeable_from_ms(row.second) <= loop_.wall_ms()) return false;
          copy->flag_for_tombstone_purge(row.first, row.second);
          return true;
        });
        sweep->rows = std::move(rows);
        sweep->rows.empty() ? continue_or_finish_sweep(sweep, true) : run_purge_phase(sweep, Note::Kind::kBury);
      });
}

void TombstonePurge::run_purge_phase(const SweepPointer& sweep, Note::Kind phase) {
  const ConvergentRange* range = ranges_.find_and_refresh(sweep->range);
  if (range == nullptr || range->replicas.epoch != sweep->source.epoch) return continue_or_finish_sweep(sweep, false);
  const auto all = std::make_shared<WaitGroup>([this, sweep, phase](bool ok) {
    if (!ok || phase == Note::Kind::kPurge) return continue_or_finish_sweep(sweep, ok);
    phase == Note::Kind::kBury ? strip_values_or_start_fence(sweep) : run_purge_phase(sweep, Note::Kind::kPurge);
  });
  const auto answered = [sweep, all](bool ok, std::string_view differing, const Source& source) {
    if (ok) sweep->marks[source.node] = source.mark;
    for (Decoder in(differing); !in.at_end();) sweep->differing.emplace(in.bytes());
    all->end(ok);
  };
  const std::string marks = encode_node_sequence_marks(sweep->marks);
  const std::string rows = phase == Note::Kind::kFence ? std::string() : encode_key_rows(sweep->rows);
  const Note request{phase, sweep->range, sweep->source.epoch, sweep->source.mark.sequence, 0, marks, rows};
  for (const NodeId node : participants_of_phase(*range, phase)) {
    all->begin();
    if (node == exchange_.own_node_id()) {
      execute_purge_request(request, sweep->source, [this, answered](bool ok, std::string_view differing) {
        answered(ok, differing, exchange_.next_local_source_stamp(0));
      });
    } else if (!exchange_.try_send_request(node, request, [answered](const Note& answer, const Source& source) {
                 answered(!answer.refused(), answer.body, source);
               })) {
      all->end(false);
    }
  }
  all->end(true);
}

// After a purge, a replica writes as if the key had never existed. So the rows that remain elsewhere must be plain
// tombstones first. An old expiry would delete the new write, and old values could lose their expiry and reappear.
void TombstonePurge::strip_values_or_start_fence(const SweepPointer& sweep) {
  ConvergentReplica* copy = ranges_.local_replica_of(sweep->range);
  if (copy == nullptr) return continue_or_finish_sweep(sweep, false);
  std::erase_if(sweep->rows, [&](const auto& row) {
    if (!sweep->differing.contains(row.first)) return false;
    copy->flag_for_tombstone_purge(row.first, row.second);
    return true;
  });
  sweep->differing.clear();
  if (sweep->rows.empty()) return continue_or_finish_sweep(sweep, true);
  bool emptied = false;
  for (auto& [key, row] : sweep->rows) {
    if (CAIRN_PLANTED("purge-takes-new-counter")) break;
    std::string deletion = row_with_stamps_only(row);
    emptied = emptied || deletion != row;
    row = std::move(deletion);
  }
  if (!emptied && !sweep->can_fence) return continue_or_finish_sweep(sweep, true);
  if (emptied) sweep->marks.clear();
  run_purge_phase(sweep, emptied ? Note::Kind::kBury : Note::Kind::kFence);
}

// Pauses as long as the page has taken, so that purging uses at most half of the time.
void TombstonePurge::continue_or_finish_sweep(const SweepPointer& sweep, bool ok) {
  CAIRN_ASSERT_MSG(next_at_ == kNever, "one sweep runs at a time, and it ends once");
  const Duration worked = std::min(loop_.now() - sweep->began, kSweepPause);
  if (ok && !sweep->next.empty()) return void(loop_.run_after(worked, [this, sweep] { purge_next_page(sweep); }));
  ConvergentReplica* copy = ranges_.local_replica_of(sweep->range);
  if (!ok && copy != nullptr) copy->flag_for_tombstone_purge(sweep->first, sweep->end);
  next_at_ = loop_.now() + worked;
}

// ---- every node ----

void TombstonePurge::handle_purge_request(const Note& request, const Source& source) {
  execute_purge_request(request, source, [this, source, id = request.id](bool ok, std::string_view differing) {
    exchange_.send_response(source, id,
                            {.kind = ok ? Note::Kind::kDone : Note::Kind::kRefused,
                             .sequence = exchange_.next_local_source_stamp(0).mark.sequence,
                             .body = differing});
  });
}

void TombstonePurge::execute_purge_request(const Note& request, const Source& source, Served done) {
  ConvergentRange* range = ranges_.find_and_refresh(request.range);
  const auto marks = decode_node_sequence_marks(request.key);
  auto rows = decode_key_rows(request.body);
  if (range == nullptr || !marks || !rows || range->replicas.epoch != source.epoch) return done(false, {});
  for (const auto& [node, mark] : *marks) range->purged_before[node] = std::max(range->purged_before[node], mark);
  if (request.kind == Note::Kind::kFence)
    return done(!(range->copy && range->retired) && handoff_.is_known_free_of_hints(*range), {});
  if (!range->coordinates()) return done(false, {});
  request.kind == Note::Kind::kBury ? merge_tombstones(*range, std::move(*rows), source, std::move(done))
                                    : delete_tombstones(*range, std::move(*rows), std::move(done));
}

// Every replica checks by its own clock that the rows have expired, so one fast clock cannot delete a key.
void TombstonePurge::merge_tombstones(ConvergentRange& range, KeyRows rows, const Source& source, Served done) {
  if (!std::ranges::all_of(rows, [&](const auto& row) { return is_tombstone_now(row.second); })) return done(false, {});
  merge_rows_into_local_replica(
      range, std::move(rows), source,
      [done = std::move(done)](bool ok, const MergedRows& merged) mutable { done(ok, merged.richer); });
}

void TombstonePurge::delete_tombstones(ConvergentRange& range, KeyRows rows, Served done) {
  for (const auto& [key, row] : rows)
    exchange_.purged().observe(decode_row(row).value_or(consensus::Versioned()).newest_stamp_time());
  range.copy->persist_purge_epoch(range.replicas.epoch, [this, &range, rows = std::move(rows),
                                                         done = std::move(done)](std::string_view error) mutable {
    const auto all = std::make_shared<WaitGroup>([done = std::move(done)](bool ok) mutable { done(ok, {}); });
    for (size_t i = 0; error.empty() && i < rows.size(); ++i) {
      all->begin();
      range.copy->change(
          rows[i].first, StepUse::kFrees,
          [this, buried = std::move(rows[i].second)](std::string_view row) -> std::optional<std::string> {
            if (row != buried) return std::nullopt;
            metrics_.rows_purged.add_owned();
            return std::string();
          },
          [all](std::string_view failure) { all->end(failure.empty()); });
    }
    all->end(error.empty());
  });
}

}  // namespace cairn::server
