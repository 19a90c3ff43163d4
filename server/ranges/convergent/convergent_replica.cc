#include "server/ranges/convergent/convergent_replica.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <bit>

#include "base/checksum.h"
#include "base/codec.h"
#include "base/plant.h"
#include "server/call/convergent_row_steps.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/rows/level.h"
#include "server/commands/rows/row_class.h"
#include "server/ranges/convergent/values/versioned_row.h"
#include "server/replica/replica.h"
#include "sharding/key_encoding.h"
#include "sharding/slot.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
using consensus::MerkleTree;

constexpr std::string_view kControlRow = "\xff\xff\xff\xff\x04";
constexpr std::string_view kFenceRow = "\xff\xff\xff\xff\x04index";
constexpr std::string_view kHintRows = "\xff\xff\xff\xff\x05";
constexpr size_t kPositionAt = 5, kPositionBytes = 6;  // The offset and length of the key's position within a row key.
constexpr uint64_t kPageRowsMax = 1000, kPageBytesMax = 128U << 10;
constexpr uint64_t kPurgeAfterMs = 2000;  // Purging is delayed, so that one purge covers many tombstones.
// The limit for queued large merges. Further ones are refused, and their coordinator keeps a hint.
constexpr size_t kLargeMergesBytesMax = 64U << 20;
constexpr uint64_t kNeverMs = ~uint64_t{0};
constexpr std::string_view kNotOpen =
    "-CLUSTERDOWN the replica here takes no commands; the command was not applied\r\n";

std::string hint_prefix(RangeId range) {
  std::string prefix(kHintRows);
  put_big_u64(prefix, range.value);
  return prefix;
}

const CommandSpec& row_step_command_spec(StepUse use) {
  switch (use) {
    case StepUse::kReads: return kReadingStepCommand;
    case StepUse::kAdds: return kWritingStepCommand;
    case StepUse::kFrees: break;
  }
  return kFreeingStepCommand;
}

struct MergeUnderWay : ConvergentReplica::Merge {
  ConvergentReplica::Merged result = {};
  bool large = false;
  StepUse use = StepUse::kAdds;

  std::optional<std::string> take(MergedRow merged) {
    result = {!merged.malformed, merged.changed, merged.newest};
    return merged.changed ? std::optional(std::move(merged.row)) : std::nullopt;
  }
  void end(std::string_view error) { done(error.empty() ? result : ConvergentReplica::Merged()); }
};

LargeChange as_large_change(const std::shared_ptr<MergeUnderWay>& merge, std::string row_key) {
  const auto merged = std::make_shared<MergedRow>();
  const auto other = std::make_shared<const std::string>(std::move(merge->other));
  return {.key = merge->key,
          .row_key = std::move(row_key),
          .writer = merge->writer,
          .bytes = other->size(),
          .prepare = [merged, other](const std::string& own) -> Task {
            return [merged, other, &own] { *merged = merge_rows(own, *other); };
          },
          .edit = [merge, merged](
                      std::string_view) { return merge->admits() ? merge->take(std::move(*merged)) : std::nullopt; },
          .done = [merge](std::string_view error) { merge->end(error); },
          .use = merge->use,
          .added_bytes = other->size()};
}
}  // namespace

// ---- the survey ----

size_t ConvergentReplica::Survey::leaf_of(std::string_view row_key) const {
  const uint64_t position = get_big_u64(row_key.data() + kPositionAt) >> (64 - 8 * kPositionBytes);
  return std::min<size_t>((position - first) / leaf_width, MerkleTree::kLeaves - 1);
}

KeyspaceId ConvergentReplica::keyspace() const { return replica_.keyspace(); }

uint64_t ConvergentReplica::descriptor_serial() const { return replica_.shape().serial; }

void ConvergentReplica::Survey::flag_for_tombstone_purge(size_t leaf, uint64_t at_ms) {
  if (dead_at.empty()) dead_at.assign(MerkleTree::kLeaves, kNeverMs);
  dead_at[leaf] = std::min(dead_at[leaf], at_ms);
}

void ConvergentReplica::Survey::account_for_row_change(std::string_view row_key, std::string_view before,
                                                       std::string_view after, uint64_t now_ms) {
  if (row_key.starts_with(kHintRows)) {
    const RangeId range{get_big_u64(row_key.data() + kHintRows.size())};
    if ((hints[range] += after.size() - before.size()) == 0) hints.erase(range);
    return;
  }
  if (row_key.starts_with("\xff")) return;
  const size_t leaf = leaf_of(row_key);
  const uint64_t seed = hash64(row_key);
  tree.toggle(leaf, (before.empty() ? 0 : hash64(before, seed)) ^ (after.empty() ? 0 : hash64(after, seed)));
  if (const uint64_t dead = deletion_or_expiry_time_ms(after); dead != 0)
    flag_for_tombstone_purge(leaf, std::max(dead, now_ms) + kPurgeAfterMs);
}

ConvergentReplica::Survey ConvergentReplica::make_empty_merkle_state() const {
  const sharding::RangeDescriptor& shape = replica_.shape();
  return {uint64_t{shape.first_slot} << 32,
          (uint64_t{shape.last_slot - shape.first_slot + 1} << 32) / MerkleTree::kLeaves};
}

// Builds the Merkle tree from a scan of the current rows. Writes during the scan add their changes separately.
void ConvergentReplica::start_merkle_tree_scan() {
  auto found = std::make_shared<Survey>(survey_);
  storage::FetchRequest request;
  request.visit = [found](std::string_view key, std::string_view row) {
    found->account_for_row_change(key, {}, row, 0);
    return true;
  };
  replica_.tablet().fetch(std::move(request), [this, life = life_.watch(), actor = actor_,
                                               found](const Result<storage::FetchResult>& result) {
    if (life.expired() || actor != actor_) return;
    if (!result) {
      loop_.note(LogLevel::kWarn, replica_.range(),
                 fmt::format("its Merkle tree could not be built: {}", to_string(result.error())));
      restart_at_ = loop_.now() + kSecond;
      return;
    }
    survey_.tree.toggle(found->tree);
    for (size_t leaf = 0; leaf < found->dead_at.size(); ++leaf)
      survey_.flag_for_tombstone_purge(leaf, found->dead_at[leaf]);
    for (const auto& [range, bytes] : found->hints) survey_.hints[range] += bytes;
    std::erase_if(survey_.hints, [](const auto& hint) { return hint.second == 0; });
    surveyed_ = true;
  });
}

// ---- its life ----

ConvergentReplica::ConvergentReplica(Replica& replica, IdTable<RowStep>& steps, const DataPlanePart& part,
                                     ConvergentHost& host, consensus::StampClock& purged, bool born_filled)
    : DataPlanePart(part),
      replica_(replica),
      steps_(steps),
      host_(host),
      purged_(purged),
      lacks_last_writes_(replica.core().status().uncertain),
      born_filled_(born_filled && !lacks_last_writes_) {}

bool ConvergentReplica::is_open() const { return replica_.leads(); }

// The wait is limited to a second, in case the disk hangs or is full.
bool ConvergentReplica::is_starting() const { return born_filled_ && !filled() && loop_.now() < made_at_ + kSecond; }

// Starts with a new actor id, because other replicas may have writes under the old id that this replica has lost.
void ConvergentReplica::start_with_new_actor_id() {
  actor_ = CAIRN_PLANTED("actor-reused") ? replica_.id().value << 1 | 1 : loop_.random() | 1;
  control_.reset();
  survey_ = make_empty_merkle_state();
  surveyed_ = false;
  restart_at_ = kNever;
  start_merkle_tree_scan();
}

void ConvergentReplica::fail_pending_large_changes() { large_.close_and_fail_all(kNotOpen); }

void ConvergentReplica::recover_and_sync_control_row() {
  if (!is_open()) return;
  if (loop_.now() >= restart_at_) {
    restart_at_ = kNever;
    control_.reset();
    replica_.give_up_pending();
  }
  if (control_unsaved_ && !saving_control_) persist_changed_control_rows();
  if ((control_ && (filled() || !born_filled_)) || std::exchange(loading_, true)) return;
  const auto load = [this](RowView& rows) {
    if (!load_control_row(rows)) return false;
    if (born_filled_ && !filled()) {
      control_ = {true, purged_epoch()};
      write_control_row(rows);
    }
    return true;
  };
  run_row_step({}, StepUse::kReads, {load, [this](std::string_view) { loading_ = false; }});
}

// ---- steps ----

void ConvergentReplica::run_row_step(std::string_view key, StepUse use, RowStep step, uint64_t writer) {
  if (!is_open()) return step.done(kNotOpen);
  const TraceId trace = step.trace;
  const uint64_t id = steps_.add(std::move(step));
  const CommandSpec& spec = row_step_command_spec(use);
  const auto number = std::bit_cast<std::array<char, sizeof id>>(id);
  const std::array argv{spec.name, key, std::string_view(number.data(), number.size())};
  std::string text;
  RespWriter reply(text, 2);
  const KeyPlace place{replica_.keyspace(), static_cast<uint16_t>(replica_.shape().first_slot)};
  ReplyTarget target{{ReplyTarget::Kind::kStep, {}, id, writer}};
  target.trace = trace;
  if (replica_.execute({&spec, argv, place, 2, target}, reply)) host_.deliver(target, text);
}

bool ConvergentReplica::load_control_row(RowView& rows) {
  if (control_) return true;
  const RowResult fence = rows.get(kFenceRow);
  if (!fence.value.empty()) {
    Decoder indexes(fence.value);
    fence_index_ = std::max(fence_index_, indexes.number<LogIndexTag>());
    if (!indexes.at_end()) synced_fence_index_ = std::max(synced_fence_index_, indexes.number<LogIndexTag>());
    host_.fences().note_fence_index(fence_index_);
    host_.fences().block_writes_if_metadata_lags(replica_, fence_index_);
  }
  const RowResult row = rows.get(kControlRow);
  if (row.state == RowState::kNeedsRows || fence.state == RowState::kNeedsRows) return false;
  Decoder in(row.value);
  control_ = {in.u8() != 0 && !lacks_last_writes_, in.varint()};
  control_unsaved_ = control_unsaved_ || lacks_last_writes_;
  born_filled_ = born_filled_ && row.value.empty();  // Otherwise a restart would end the wait for the other replicas.
  purged_.observe(in.varint());
  while (!in.at_end()) {
    const NodeId node = in.number<NodeIdTag>();
    const uint64_t since_ms = in.varint();
    Debt& debt = debts_.try_emplace(node, Debt{since_ms}).first->second;
    debt = {std::min(debt.since_ms, since_ms), false};
  }
  return true;
}

// The row includes the time of the last purge. New writes must get later timestamps than a tombstone that is purged
// here but still exists elsewhere.
void ConvergentReplica::write_control_row(RowView& rows) const {
  const Control control = control_.value_or(Control());
  std::string row;
  put_u8(row, control.filled ? 1 : 0);
  put_varint(row, control.purged_epoch);
  put_varint(row, purged_.last());
  for (const auto& [node, debt] : debts_) {
    put_varint(row, node.value);
    put_varint(row, debt.since_ms);
  }
  rows.put(kControlRow, row);
  if (fence_index_.value == 0) return;
  std::string fence;
  put_varint(fence, fence_index_.value);
  if (synced_fence_index_.value != 0) put_varint(fence, synced_fence_index_.value);
  rows.put(kFenceRow, fence);
}

void ConvergentReplica::mark_initial_sync_done(StepDone done) {
  run_row_step({}, StepUse::kFrees,
               {[this](RowView& rows) {
                  if (!load_control_row(rows)) return false;
                  lacks_last_writes_ = false;
                  control_ = {true, purged_epoch()};
                  write_control_row(rows);
                  return true;
                },
                std::move(done)});
}

void ConvergentReplica::persist_purge_epoch(uint64_t epoch, StepDone done) {
  run_row_step({}, StepUse::kFrees,
               {[this, epoch](RowView& rows) {
                  if (!load_control_row(rows)) return false;
                  control_ = {control_ && control_->filled, std::max(epoch, purged_epoch())};
                  write_control_row(rows);
                  return true;
                },
                std::move(done)});
}

void ConvergentReplica::record_missed_writes(NodeId node, uint64_t since_ms) {
  const auto [debt, is_new] = debts_.try_emplace(node, Debt{since_ms, true});
  if (!is_new && debt->second.since_ms <= since_ms) return;
  debt->second.since_ms = since_ms;
  control_unsaved_ = true;
}

void ConvergentReplica::mark_hints_lost(NodeId node) {
  if (const auto debt = debts_.find(node); debt != debts_.end()) debt->second.has_hints = false;
}

void ConvergentReplica::raise_fence_index(LogIndex index) {
  if (index <= fence_index_) return;
  fence_index_ = index;
  control_unsaved_ = true;
  host_.fences().note_fence_index(index);
  host_.fences().block_writes_if_metadata_lags(replica_, index);
}

bool ConvergentReplica::may_lack_restored_rows() const {
  return fence_index_ > synced_fence_index_ && node_.level() >= kLoadsLevel;
}

void ConvergentReplica::mark_restore_synced(LogIndex fence_index) {
  synced_fence_index_ = std::max(synced_fence_index_, fence_index);
  control_unsaved_ = true;
}

void ConvergentReplica::persist_control_rows(StepDone done) {
  run_row_step({}, StepUse::kFrees,
               {[this](RowView& rows) {
                  if (!load_control_row(rows)) return false;
                  write_control_row(rows);
                  return true;
                },
                std::move(done)});
}

void ConvergentReplica::persist_changed_control_rows() {
  saving_control_ = true;
  control_unsaved_ = false;
  persist_control_rows([this](std::string_view error) {
    saving_control_ = false;
    control_unsaved_ = control_unsaved_ || !error.empty();
  });
}

std::string ConvergentReplica::row_key(std::string_view key) const { return meta_key_of(replica_.keyspace(), key); }

void ConvergentReplica::edit_row(std::string_view key, std::string row_key, StepUse use, Edit edit, StepDone done,
                                 uint64_t writer, TraceId trace, uint64_t added_bytes) {
  run_row_step(key, use,
               {[this, use, added_bytes, row_key = std::move(row_key), edit = std::move(edit)](RowView& rows) mutable {
                  const RowResult row = rows.get(row_key);
                  if (!load_control_row(rows) || row.state == RowState::kNeedsRows) return false;
                  // The edit may send the new row to other replicas at once, so its size has to be estimated.
                  if (use == StepUse::kAdds) {
                    rows.cache.storage_refusal = replica_.refusal_of_write(row.value.size() + added_bytes);
                    if (rows.cache.storage_refusal != StorageRefusal::kNone) return true;
                  }
                  const std::optional<std::string> next = edit(row.value);
                  if (!next) return true;
                  survey_.account_for_row_change(row_key, row.value, *next, rows.now_ms());
                  next->empty() ? rows.remove(row_key) : rows.put(row_key, *next);
                  return true;
                },
                std::move(done), trace},
               writer);
}

void ConvergentReplica::queue_large_change(LargeChange change) {
  change.row_key = row_key(change.key);
  large_.enqueue(std::move(change));
}

void ConvergentReplica::merge_remote_row(Merge merge) {
  const auto one = std::make_shared<MergeUnderWay>(std::move(merge));
  const uint64_t dead_ms = one->hinted ? 0 : deletion_or_expiry_time_ms(one->other);
  if (dead_ms != 0 && dead_ms <= loop_.wall_ms()) one->use = StepUse::kFrees;
  const auto place = [this, one] { return one->hinted ? hint_prefix(*one->hinted) + one->key : row_key(one->key); };
  const auto edit = [one](std::string_view own) -> std::optional<std::string> {
    if (!one->admits()) return std::nullopt;
    one->large = is_large_merge(own, one->other);
    return one->large ? std::nullopt : one->take(merge_rows(own, one->other));
  };
  const auto done = [this, one, place](std::string_view error) {
    if (!one->large || !error.empty() || large_.bytes() > kLargeMergesBytesMax) return one->end(error);
    large_.enqueue(as_large_change(one, place()));
  };
  edit_row(one->key, place(), one->use, edit, done, one->writer, one->trace, one->other.size());
}

void ConvergentReplica::read_row(std::string_view key, std::move_only_function<void(std::string_view)> visit_row,
                                 StepDone done, TraceId trace) {
  run_row_step(key, StepUse::kReads,
               {[row_key = row_key(key), visit_row = std::move(visit_row)](RowView& rows) mutable {
                  const RowResult row = rows.get(row_key);
                  if (row.state == RowState::kNeedsRows) return false;
                  visit_row(row.value);
                  return true;
                },
                std::move(done), trace});
}

void ConvergentReplica::remove_hint_if_unchanged(RangeId range, std::string_view key, std::string row, StepDone done) {
  const auto edit = [row = std::move(row)](std::string_view now) {
    return now == row ? std::optional(std::string()) : std::nullopt;
  };
  edit_row(key, hint_prefix(range).append(key), StepUse::kFrees, edit, std::move(done));
}

// ---- pages ----

std::string ConvergentReplica::first_row_key_of_leaf(size_t leaf) const {
  std::string key;
  sharding::append_keyspace_prefix(key, replica_.keyspace());
  put_big_u64(key, (survey_.first + leaf * survey_.leaf_width) << (64 - 8 * kPositionBytes));
  key.resize(kPositionAt + kPositionBytes);
  return key;
}

void ConvergentReplica::read_page(storage::RowPage page, PageDone done) {
  page.rows_max = kPageRowsMax;
  page.bytes_max = kPageBytesMax;
  auto found = std::make_shared<std::pair<KeyRows, std::string>>();
  const auto read = [page = std::move(page), found](RowView& rows) {
    *found = {};
    const auto take = [&](std::string_view row_key, std::string_view row) {
      std::string key(row_key.substr(page.prefix.size()));
      if (page.prefix.starts_with(kHintRows) || sharding::user_key_of_meta_row(row_key, key))
        found->first.emplace_back(std::move(key), row);
      return true;
    };
    RowView::PageEnd end;
    if (rows.page(page, take, end) == RowState::kNeedsRows) return false;
    if (!end.complete) found->second = std::move(end.reached);
    return true;
  };
  run_row_step({}, StepUse::kReads, {read, [found, done = std::move(done)](std::string_view error) mutable {
                                       done(error.empty(), std::move(found->first), std::move(found->second));
                                     }});
}

void ConvergentReplica::read_page_of_leaves(size_t first_leaf, size_t end_leaf, std::string after, PageDone done) {
  storage::RowPage page{.prefix = {},
                        .start_after = std::max(after, first_row_key_of_leaf(first_leaf)),
                        .bound = first_row_key_of_leaf(end_leaf)};
  sharding::append_keyspace_prefix(page.prefix, replica_.keyspace());
  read_page(std::move(page), std::move(done));
}

void ConvergentReplica::read_page_of_hints(RangeId range, PageDone done) {
  read_page({.prefix = hint_prefix(range), .start_after = {}}, std::move(done));
}

// ---- rows to purge ----

std::optional<std::pair<size_t, size_t>> ConvergentReplica::take_purgeable_leaves(size_t from, size_t count_max) {
  std::vector<uint64_t>& dead_at = survey_.dead_at;
  const uint64_t now_ms = loop_.wall_ms();
  size_t first = from;
  while (first < dead_at.size() && dead_at[first] > now_ms) ++first;
  if (first >= dead_at.size()) return std::nullopt;
  size_t end = std::min(first + count_max, dead_at.size());
  while (dead_at[end - 1] > now_ms) --end;
  for (size_t leaf = first; leaf < end; ++leaf) dead_at[leaf] = kNeverMs;
  return std::pair(first, end);
}

void ConvergentReplica::flag_for_tombstone_purge(size_t first, size_t end) {
  for (size_t leaf = first; leaf < end; ++leaf) survey_.flag_for_tombstone_purge(leaf, loop_.wall_ms() + kPurgeAfterMs);
}

void ConvergentReplica::flag_for_tombstone_purge(std::string_view key, std::string_view row) {
  if (const uint64_t dead = purgeable_from_ms(row); dead != 0)
    survey_.flag_for_tombstone_purge(survey_.leaf_of(row_key(key)), std::max(dead, loop_.wall_ms()) + kPurgeAfterMs);
}

}  // namespace cairn::server
