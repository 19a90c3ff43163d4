#include "server/replica/large_write_stager.h"

#include "base/assert.h"
#include "base/plant.h"
#include "server/replica/command_runner.h"
#include "server/resp/messages.h"

namespace cairn::server {
namespace {
constexpr std::string_view kOpenPrefixesRow = "\xff\xff\xff\xff\x02open";
constexpr uint64_t kChunksPerEntry = 3;  // Entries are kept small, because other commands wait behind them.
constexpr uint64_t kEntriesPending = 6;  // The most uncommitted entries with chunks in one range.
}  // namespace

void LargeWriteStager::begin() {
  if (!CAIRN_PLANTED("chunks-are-not-listed")) scan_.start_if_needed();
  delete_abandoned_rows();
}

void LargeWriteStager::add_chunks(WaitingCommand& waiting) {
  queues_.set_chunked_bytes(waiting,
                            waiting.chunked_bytes + runner_.evaluator().move_wanted_chunks_into(waiting.state));
  if (!CAIRN_PLANTED("chunks-share-a-version")) {
    for (const LongString& text : waiting.state.chunked)
      runner_.background().note_staged_write_for_validation(text.rows_prefix());
  }
  waiting.waits_for = WaitsFor::kChunks;
  chunking_.push_back(waiting.id);
}

void LargeWriteStager::advance_staged_writes() {
  for (const uint64_t id : std::exchange(chunks_done_, {})) {
    if (WaitingCommand* waiting = queues_.find(id)) runner_.start_again(*waiting);
  }
  if (has_work() && runner_.leads()) delete_abandoned_rows();
  while (!chunking_.empty() && (loaded_ || !runner_.leads()) && replica_.admission.has_memtable_capacity() &&
         chunks_pending_ < kEntriesPending * kChunksPerEntry * replica_.options.chunk_bytes) {
    if (!advance_first_write(chunking_)) break;
  }
  const auto is_throttled = [&] {
    return !loaded_ || runner_.log_is_full() ||
           (runner_.can_store() && !replica_.admission.admit_or_hold_writes(replica_.self));
  };
  while (!bulk_.empty() && !(runner_.leads() && is_throttled())) {
    if (!advance_first_write(bulk_)) break;
  }
}

// Proposes the next piece of the queue's first command, or removes that command to restart or refuse it. False: the
// piece has to wait.
bool LargeWriteStager::advance_first_write(LazyQueue<uint64_t>& queue) {
  const bool is_chunks = &queue == &chunking_;
  WaitingCommand* waiting = queues_.find(queue.front());
  const bool valid =
      waiting != nullptr && runner_.leads() &&
      (!runner_.is_evaluation_outdated(*waiting) || (is_chunks && CAIRN_PLANTED("chunks-survive-clear")));
  const EntryVerdict space = valid ? admit_piece(*waiting, is_chunks) : EntryVerdict();
  if (space.waits) return false;
  if (valid && !space.is_refusal()) {
    is_chunks ? propose_chunks(*waiting) : propose_next_bulk_batch(*waiting);
    return true;
  }
  queue.pop_front();
  if (waiting == nullptr) return true;
  end_reserve_turn(*waiting);
  valid ? runner_.reply_and_finish(*waiting, error_reply(error_for(space.refusal))) : runner_.start_again(*waiting);
  return true;
}

// A deletion may stage rows too, as when it rewrites the rest of a sorted set. It goes on when the disk is full, but
// all its further pieces together must then fit into the space for one deletion. Staged rows free nothing until their
// command ends, so many such commands at once could use up the whole reserve. They therefore take turns on each node.
EntryVerdict LargeWriteStager::admit_piece(WaitingCommand& waiting, bool is_chunks) {
  const uint64_t bytes =
      is_chunks ? kChunksPerEntry * replica_.options.chunk_bytes : waiting.detached->piece().bytes().size();
  const EntryVerdict as_new_data = admit_entry(replica_, {EntryDemand::Kind::kAdds, bytes});
  if (!as_new_data.is_refusal()) return as_new_data;
  std::vector<std::string_view> argv;
  const EntryEffects staged{.staged_bytes = waiting.staged_in_reserve + bytes,
                            .took_room = is_chunks || waiting.detached->took_room()};
  const EntryDemand demand = demand_of(waiting.command.call(argv), staged);
  if (demand.kind != EntryDemand::Kind::kDeletes) return as_new_data;
  if (!has_reserve_turn(waiting)) {
    if (!replica_.metrics.reserve_turn.expired()) return {.waits = true};
    replica_.metrics.reserve_turn = reserve_turn_ = std::make_shared<uint64_t>(waiting.id);
  }
  const EntryVerdict as_deletion = admit_entry(replica_, demand);
  if (!as_deletion.waits) waiting.staged_in_reserve += bytes;
  return as_deletion;
}

// The command with the turn goes first, because the one at the front may be waiting for that turn.
void LargeWriteStager::add_piece(const WaitingCommand& waiting) {
  has_reserve_turn(waiting) ? bulk_.push_front(waiting.id) : bulk_.push_back(waiting.id);
}

void LargeWriteStager::end_reserve_turn(const WaitingCommand& waiting) {
  if (has_reserve_turn(waiting)) reserve_turn_.reset();
}

// Adds the next chunks of the command's strings to the open batch, and proposes that batch.
void LargeWriteStager::propose_chunks(WaitingCommand& waiting) {
  CAIRN_ASSERT_MSG(loaded_, "the list of unfinished writes would be overwritten unread");
  storage::WriteBatch& batch = runner_.open_batch();
  const uint64_t chunk_bytes = replica_.options.chunk_bytes;
  const bool lists = !CAIRN_PLANTED("chunks-are-not-listed");
  const size_t listed_before = open_chunks_.size();
  uint64_t bytes = 0;
  auto text = std::ranges::find_if_not(waiting.state.chunked, &LongString::complete);
  while (text != waiting.state.chunked.end() && bytes < kChunksPerEntry * chunk_bytes) {
    if (lists) open_chunks_.insert(text->rows_prefix());
    bytes += text->put_next_chunk(batch, chunk_bytes);
    if (text->complete()) ++text;
  }
  if (open_chunks_.size() != listed_before) store_unfinished_prefixes(batch);
  chunks_pending_ += bytes;
  replica_.metrics.chunk_bytes.add_owned(bytes);
  const bool last = text == waiting.state.chunked.end();
  if (last) {
    chunking_.pop_front();
    end_reserve_turn(waiting);
  }
  runner_.batches().propose_open([this, bytes, last, id = waiting.id] {
    CAIRN_ASSERT(chunks_pending_ >= bytes);
    chunks_pending_ -= bytes;
    if (last) chunks_done_.push_back(id);
    replica_.touch();
  });
}

void LargeWriteStager::propose_next_bulk_batch(WaitingCommand& waiting) {
  CAIRN_ASSERT_MSG(loaded_, "the list of unfinished bulk rows would be overwritten unread");
  bulk_.pop_front();
  storage::WriteBatch& batch = runner_.open_batch();
  const DetachedCommand& command = *waiting.detached;
  runner_.evaluator().reserve_versions(command.last_version());
  if (open_.try_emplace(waiting.id, command.bulk_prefixes()).second) {
    store_unfinished_prefixes(batch);
    if (!CAIRN_PLANTED("bulk-rows-share-a-version")) {
      for (const std::string& prefix : command.bulk_prefixes())
        runner_.background().note_staged_write_for_validation(prefix);
    }
  }
  batch.append(command.piece());
  replica_.admission.wrote(replica_.self, command.piece().bytes().size());
  runner_.batches().propose_open(
      runner_.with_waiting(waiting.id, &runner_.background(), &BackgroundCommands::run_background_step));
}

void LargeWriteStager::keep_used_chunks(const WaitingCommand& waiting) {
  size_t kept = 0;
  for (const LongString& text : waiting.state.chunked) kept += text.used ? open_chunks_.erase(text.rows_prefix()) : 0;
  if (kept != 0 && !CAIRN_PLANTED("used-chunks-stay-listed")) store_unfinished_prefixes(runner_.open_batch());
}

void LargeWriteStager::discard_chunks(WaitingCommand& waiting) {
  end_reserve_turn(waiting);
  const size_t abandoned_before = abandoned_.size();
  for (const LongString& text : waiting.state.chunked) {
    const bool was_listed = open_chunks_.erase(text.rows_prefix()) != 0;
    CAIRN_ASSERT_MSG(!was_listed || !text.used, "the next leader would delete chunks that a row refers to");
    if (text.proposed != 0 && !text.used) abandoned_.insert(text.rows_prefix());
  }
  if (abandoned_.size() != abandoned_before && runner_.leads()) delete_abandoned_rows();
  queues_.set_chunked_bytes(waiting, 0);
  waiting.state.chunked.clear();
  waiting.state.owners.clear();
}

void LargeWriteStager::mark_write_finished(const WaitingCommand& waiting, storage::WriteBatch& final_batch) {
  if (open_.erase(waiting.id) != 0) store_unfinished_prefixes(final_batch);
}

void LargeWriteStager::mark_staged_rows_abandoned(const WaitingCommand& waiting) {
  end_reserve_turn(waiting);
  if (auto prefixes = open_.extract(waiting.id)) abandoned_.merge(prefixes.mapped());
}

void LargeWriteStager::list_rows_of_transaction(std::string_view id, Prefixes prefixes) {
  CAIRN_ASSERT_MSG(loaded_, "the list of unfinished writes would be overwritten unread");
  if (has_rows_of_transaction(id)) return;
  for (const std::string& prefix : prefixes) runner_.background().note_staged_write_for_validation(prefix);
  of_transactions_.emplace(id, std::move(prefixes));
  store_unfinished_prefixes(runner_.open_batch());
}

void LargeWriteStager::keep_rows_of_transaction(std::string_view id) {
  const auto staged = of_transactions_.find(id);
  if (staged == of_transactions_.end()) return;
  of_transactions_.erase(staged);
  store_unfinished_prefixes(runner_.open_batch());
}

void LargeWriteStager::abandon_rows_of_transaction(std::string_view id) {
  const auto staged = of_transactions_.find(id);
  if (staged != of_transactions_.end()) abandoned_.merge(of_transactions_.extract(staged).mapped());
}

void LargeWriteStager::delete_abandoned_rows() {
  if (ensure_unfinished_prefixes_loaded()) delete_prefixes(std::exchange(abandoned_, {}));
}

void LargeWriteStager::reclaim_orphaned_rows() {
  delete_abandoned_rows();
  scan_.scan_next_page_if_due();
}

Prefixes LargeWriteStager::unfinished_write_prefixes() const {
  Prefixes all = abandoned_;
  all.insert(open_chunks_.begin(), open_chunks_.end());
  for (const auto& [command, prefixes] : open_) all.insert(prefixes.begin(), prefixes.end());
  for (const auto& [transaction, prefixes] : of_transactions_) all.insert(prefixes.begin(), prefixes.end());
  return all;
}

void LargeWriteStager::delete_prefixes(const Prefixes& unlisted) {
  for (const std::string& prefix : unlisted) runner_.open_batch().remove_prefix(prefix);
  if (!unlisted.empty()) store_unfinished_prefixes(runner_.open_batch());
}

void LargeWriteStager::store_unfinished_prefixes(storage::WriteBatch& batch) const {
  std::string row;
  for (const std::string& prefix : unfinished_write_prefixes()) put_bytes(row, prefix);
  row.empty() ? batch.remove(kOpenPrefixesRow) : batch.put(kOpenPrefixesRow, row);
}

void LargeWriteStager::load_abandoned_prefixes(std::string_view row) {
  loaded_ = true;
  for (Decoder in(row); in.ok() && !in.at_end();) {
    if (const std::string_view prefix = in.bytes(); !prefix.empty()) abandoned_.emplace(prefix);
  }
}

bool LargeWriteStager::ensure_unfinished_prefixes_loaded() {
  if (loaded_ || loading_) return loaded_;
  const bool may_exist = has_given_versions(replica_.tablet.applied().version_counter);
  const storage::Lookup row = may_exist ? replica_.tablet.get(kOpenPrefixesRow) : storage::Lookup();
  loading_ = row.state == storage::Lookup::State::kNeedsDisk;
  if (!loading_) {
    load_abandoned_prefixes(row.state == storage::Lookup::State::kFound ? row.value : "");
    return true;
  }
  storage::FetchRequest request;
  request.rows.emplace_back(kOpenPrefixesRow);
  replica_.tablet.fetch(std::move(request), life_.guard([this](Result<storage::FetchResult> result) {
    loading_ = false;
    replica_.touch();
    if (result) return load_abandoned_prefixes(result->rows[0].value_or(""));
    for (LazyQueue<uint64_t>* line : {&chunking_, &bulk_}) {
      for (const uint64_t id : std::exchange(*line, {})) {
        if (WaitingCommand* waiting = queues_.find(id)) runner_.fail_command_on_read_error(*waiting, result.error());
      }
    }
  }));
  return false;
}

}  // namespace cairn::server
