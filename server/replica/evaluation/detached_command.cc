#include "server/replica/evaluation/detached_command.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "server/commands/collection/collection.h"
#include "server/commands/databases.h"
#include "server/commands/key_access.h"
#include "server/commands/messages/subscriber_counts.h"
#include "server/commands/transaction.h"
#include "server/replica/evaluation/long_strings.h"
#include "server/replica/evaluation/pending_rows.h"
#include "server/resp/messages.h"
#include "storage/tablet/reads/pinned_rows.h"

namespace cairn::server {
namespace {
constexpr size_t kPiecesWorthSplitting = 4;
// Only a collection that fills at least 1/16 of a log entry is written as bulk rows.
constexpr size_t kShareWorthMoving = 16;
constexpr size_t kEntryOperationsMax = (size_t{1} << storage::kOrdinalBits) - 1;
constexpr size_t kFeedRowsMax = 8192;  // The most feed queue rows that the events of one entry can take.
constexpr std::string_view kTooManyRows =
    "-ERR the command would change more than 1048575 rows at once; nothing was changed\r\n";
}  // namespace

void BulkRows::queue_prefix_copy(std::string_view from, std::string_view to) {
  copies_.push_back({std::string(from), std::string(to), {}});
  prefixes_.emplace(to);
}

void BulkRows::extract_new_version_rows(storage::WriteBatch& effects, const BackgroundWrites& own) {
  const std::string all = effects.take();
  effects.mutable_bytes().assign(kBatchHeader, '\0');
  storage::BatchReader reader(std::string_view(all).substr(kBatchHeader));
  for (storage::Op op; reader.next(op);) {
    if (!own.is_row_of_new_version(op.key)) {
      effects.add(op);
      continue;
    }
    if (const auto prefix = version_prefix_of(op.key); !prefixes_.contains(prefix)) prefixes_.emplace(prefix);
    if (pieces_.empty() || pieces_.back().bytes().size() >= piece_bytes_) pieces_.emplace_back();
    pieces_.back().add(op);
  }
}

storage::WriteBatch BulkRows::take_next_batch(storage::PinnedRows& rows) {
  storage::WriteBatch piece;
  const auto has_room = [&] { return piece.bytes().size() < piece_bytes_; };
  while (!copies_.empty() && has_room()) {
    Copy& copy = copies_.front();
    std::string key;
    rows.scan({.prefix = copy.from, .start_after = copy.reached}, [&](std::string_view source, std::string_view value) {
      piece.put(key.assign(copy.to).append(source.substr(copy.from.size())), value);
      if (!has_room()) copy.reached = source;
      return has_room();
    });
    if (has_room()) copies_.pop_front();
  }
  if (!piece.empty() || pieces_.empty()) return piece;
  piece = std::move(pieces_.front());
  pieces_.pop_front();
  return piece;
}

DetachedCommand::DetachedCommand(OwnedCommand command, const Facts& facts, const ReplicaOptions& options,
                                 std::shared_ptr<storage::PinnedRows> rows, MemoryReservation turn)
    : RowView({.level = facts.level,
               .range = &facts_.range,
               .limits = options,
               .retention = facts.retention,
               .catalog = facts.indexes.get(),
               .audience = facts.audience.get(),
               .leader = nullptr,
               .bulk = this,
               .remote = nullptr}),
      memory_(options.memory),
      command_(std::move(command)),
      facts_(facts),
      options_(options),
      pinned_(std::move(rows)),
      random_(facts.seed),
      last_version_(facts.version_counter),
      bulk_(options.bulk_piece_bytes) {
  events = audience->events();
  if (!range->feed.empty()) events |= event_classes_needed_by_feed(*range);
  if ((command_.spec()->flags & kRunsScripts) != 0) capture_info_for_background();
  memory_.turn() = std::move(turn);
  if (takes_memory_turn(*command_.spec())) work_memory = &memory_;
}

bool DetachedCommand::use_key(std::string_view key) {
  if (!used_keys_.contains(key)) used_keys_.emplace(key);
  return true;
}

bool DetachedCommand::has_pubsub_messages() const {
  return std::ranges::any_of(notices, [](const Notice& notice) { return notice.kind <= Notice::Kind::kShardMessage; });
}

size_t DetachedCommand::total_feed_notice_bytes() const {
  size_t bytes = 0;
  for (const Notice& notice : notices) bytes += notice.kind == Notice::Kind::kFeedEvent ? notice.bytes() : 0;
  return bytes;
}

void DetachedCommand::evaluate_and_prepare_next_piece() {
  if (!std::exchange(evaluated_, true) && !is_cancelled_or_failed()) evaluate();
  if (!effects_.empty()) piece_ = bulk_.take_next_batch(*pinned_);
}

void DetachedCommand::evaluate() {
  put_u64(effects_.mutable_bytes(), 0);
  std::vector<std::string_view> argv;
  const CommandCall call = command_.call(argv);
  RespWriter reply(reply_, call.proto);
  reply.count_in(work_memory);
  BackgroundWrites own(facts_.version_counter + 1);
  own_ = &own;
  EvalStatus status = evaluate_at(call.place, *call.spec, call.argv, *this, reply, lookups_);
  if (status == EvalStatus::kDone && !leader_wanted_)
    status = index_updater_.update_indexes_in_range(*call.spec, reply, 0);
  own_ = nullptr;
  release_large_scratch();
  if (work_memory != nullptr && !memory_.set_reply(reply_.size())) {
    reply_ = memory_.must_wait() ? std::string() : error_reply(memory_.refuse());
    reply_.shrink_to_fit();
    memory_.turn() = {};
    status = EvalStatus::kRefused;
    leader_wanted_ = false;
  }
  drop_kept();
  if (status != EvalStatus::kDone || leader_wanted_) {
    notices.clear();
    return effects_.reset();
  }
  own.drain_into(effects_, [this](std::string_view from, std::string_view to) { bulk_.queue_prefix_copy(from, to); });
  const bool large = effects_.bytes().size() > kPiecesWorthSplitting * options_.bulk_piece_bytes;
  if (large && last_version_ != facts_.version_counter) bulk_.extract_new_version_rows(effects_, own);
  if (effects_.count() + (bulk_.empty() ? 0 : 1) + (total_feed_notice_bytes() != 0 ? kFeedRowsMax : 0) <=
      kEntryOperationsMax)
    return;
  effects_.reset();
  notices.clear();
  reply_ = kTooManyRows;
}

bool DetachedCommand::is_cancelled_or_failed() const { return cancelled_ || memory_.lacks() || pinned_->error(); }

// Reserves memory for three copies of the effects: rows are copied when their buffer grows, when they become a batch,
// and when that is split into pieces.
bool DetachedCommand::reserve_effect_memory(uint64_t more_bytes) {
  constexpr uint64_t kCopies = 3;
  if (work_memory == nullptr || memory_.set_effects(kCopies * (own_->held_bytes() + more_bytes))) return true;
  return work.expect(WorkBudget::kUnlimited + WorkBudget::kBackground);  // This fails, so the command gives up.
}

void DetachedCommand::put(std::string_view row_key, std::string_view value) {
  own_->put(note_for_indexes(row_key), value);
  (void)reserve_effect_memory();
}

void DetachedCommand::remove(std::string_view row_key) {
  own_->remove(note_for_indexes(row_key));
  (void)reserve_effect_memory();
}

bool DetachedCommand::outgrows_entry(std::string_view prefix) {
  const Effects most = shared_entry_max(*this), share{most.bytes / kShareWorthMoving, most.count / kShareWorthMoving};
  return !own_->write_totals_for_version(prefix).within(share) && !own_->is_final_entry_within(most);
}

RowResult DetachedCommand::get(std::string_view row_key) {
  if (const Overlay::Row* own = own_->find_latest_write(row_key))
    return {own->deleted ? RowState::kAbsent : RowState::kFound, own->value};
  const std::string_view version = version_prefix_of(row_key), source = own_->copy_source_prefix(version);
  const std::string in_source = source.empty() ? "" : std::string(source).append(row_key.substr(version.size()));
  auto value = is_cancelled_or_failed() ? std::nullopt : pinned_->get(source.empty() ? row_key : in_source);
  if (!value) return {is_cancelled_or_failed() ? RowState::kNeedsRows : RowState::kAbsent, {}};
  return {RowState::kFound, value->empty() ? std::string_view() : keep(std::move(*value))};
}

// The rows of a collection that this command has copied are not written yet, so they are read from the source.
void DetachedCommand::scan_committed(const storage::RowPage& page, const RowVisit& visit) {
  const std::string_view version = version_prefix_of(page.prefix), source = own_->copy_source_prefix(version);
  if (source.empty()) return pinned_->scan(page, visit);
  storage::RowPage there = page;
  for (std::string* key : {&there.prefix, &there.start_after, &there.bound}) {
    if (key->starts_with(version)) {
      key->replace(0, version.size(), source);
    } else if (!key->empty()) {  // The bound sorts before or after all rows of the version.
      *key = *key < version ? std::string(source) : interval_with_prefix(source).to;
    }
  }
  std::string key;
  pinned_->scan(there, [&](std::string_view stored, std::string_view value) {
    return visit(key.assign(version).append(stored.substr(source.size())), value);
  });
}

RowState DetachedCommand::page(const storage::RowPage& page, const RowVisit& visit, PageEnd& end) {
  const auto committed = [&](const RowVisit& merged) {
    const bool read = visit_to_end(page, merged, end, [&](auto see) {
      if (!is_cancelled_or_failed()) scan_committed(page, see);
      return !is_cancelled_or_failed();
    });
    return read ? RowState::kFound : RowState::kNeedsRows;
  };
  uint64_t batch = 0;
  return PendingRows(own_->sorted_rows(), page, work).merge(visit, end, batch, committed);
}

ChunksWritten DetachedCommand::write_chunks(std::string_view key_prefix, uint64_t owner, std::string_view head,
                                            std::string_view tail) {
  if (!reserve_effect_memory(head.size() + tail.size())) return {kChunksToCome, options_.chunk_bytes};
  LongString text{std::string(key_prefix), owner, std::string(head).append(tail), ++last_version_};
  own_->put_chunks(text, options_.chunk_bytes);
  return {text.version, options_.chunk_bytes};
}

RowView::Moment DetachedCommand::watch(std::string_view) {
  leader_wanted_ = true;
  return {};
}

}  // namespace cairn::server
