// Commands that wait: for rows from disk, for memory, for the log, or for another one that shares a key.
#include <algorithm>

#include "base/plant.h"
#include "server/commands/databases.h"
#include "server/replica/replica.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
constexpr std::string_view kMisconf =
    "MISCONF the disk of the node that leads this range is full: writes are refused until there is space";
constexpr std::string_view kCopiesFull =
    "MISCONF the disks of other nodes with copies of this range are full: writes are refused until there is space";
constexpr std::string_view kCannotWrite =
    "MISCONF rows of this range cannot be written to disk: writes are refused until they can";
constexpr std::string_view kTooMuchFetched =
    "-ERR the command needs more than 536870912 bytes at once that are not in memory; ask for less\r\n";
// For a command that cannot leave the loop, and asks for other rows each time.
constexpr uint32_t kFetchRoundsMax = 10'000;
constexpr std::string_view kTooManyFetches =
    "-ERR the command has had to wait for the disk 10000 times; nothing was changed; ask for less\r\n";
// Each may bring strings of 32 MiB, or a whole hash; the others wait.
constexpr size_t kPageFetchesMax = 16;
// Of waiting commands that can go on; then others have their turn.
constexpr Duration kSliceMax = 4 * kMillisecond;
constexpr size_t kCommandsAtOnce = 1000;
constexpr uint32_t kVoidedMax = 2;  // then flushes and swaps wait for the command
}  // namespace

WaitingCommand* Replica::enqueue(const CommandCall& call) {
  WaitingCommand* waiting = queues_.add(call);
  if (waiting == nullptr) return nullptr;
  waiting->order = next_order_++;
  waiting->data_epoch = evaluator_.epochs().last();
  waiting->databases = only_database(call.place.database);
  return waiting;
}

// What it has read or written so far belongs to a database as it no longer is.
bool Replica::is_void(const WaitingCommand& waiting) const {
  const DataEpochs& epochs = evaluator_.epochs();
  return epochs.changed_since(waiting.databases, waiting.data_epoch) ||
         (waiting.maps_databases && epochs.last() != waiting.data_epoch);
}

// Before an evaluation. False: it has to wait for a flush or a swap, and is run again.
bool Replica::bring_up_to_date(WaitingCommand& waiting) {
  if (waiting.data_epoch == evaluator_.epochs().last()) return true;
  const bool voided = is_void(waiting), overtaken = waiting.data_epoch == 0;
  waiting.data_epoch = evaluator_.epochs().last();
  waiting.state.fetched.forget(kDatabasesRow);
  if (!voided) return true;
  if (!CAIRN_PLANTED("fetched-row-survives-clear")) waiting.state.forget_rows();
  if (!CAIRN_PLANTED("chunks-survive-clear")) discard_chunks(waiting);
  return overtaken || ++waiting.voided < kVoidedMax || claim_keys(waiting, {std::string(kDatabasesRow)});
}

void Replica::start_fetch(WaitingCommand& waiting) {
  waiting.waits_for = WaitsFor::kRows;
  storage::FetchRequest request = evaluator_.take_missing(waiting.state);
  // A prefix is read as of now: effects on it that are still pending would be neither in the overlay nor in what was
  // read.
  const uint64_t barrier = request.prefixes.empty() ? 0 : newest_batch();
  after_batch(barrier, [this, id = waiting.id, leadership = leadership_, request = std::move(request)]() mutable {
    if (leadership == leadership_) fetch(id, std::move(request));  // otherwise the command was handed on
  });
}

void Replica::fetch(uint64_t id, storage::FetchRequest request) {
  const bool pages = !request.prefixes.empty();
  if (pages && page_fetches_ == kPageFetchesMax) {
    fetches_waiting_.emplace_back(id, std::move(request));
    return;
  }
  page_fetches_ += pages ? 1 : 0;
  host_.metrics().row_fetches.add_owned();
  std::vector<std::string> rows = request.rows;
  std::vector<storage::RowPage> prefixes = request.prefixes;
  tablet_.fetch(std::move(request), [this, alive = alive_, id, leadership = leadership_, pages, rows = std::move(rows),
                                     prefixes = std::move(prefixes)](Result<storage::FetchResult> result) mutable {
    if (!*alive || leadership != leadership_) return;
    fetch_done(id, std::move(rows), prefixes, std::move(result));
    if (!pages || leadership != leadership_) return;
    --page_fetches_;
    if (fetches_waiting_.empty()) return;
    auto [next, wanted] = std::move(fetches_waiting_.front());
    fetches_waiting_.pop_front();
    fetch(next, std::move(wanted));
  });
}

void Replica::fetch_done(uint64_t id, std::vector<std::string> row_keys, const std::vector<storage::RowPage>& pages,
                         Result<storage::FetchResult> result) {
  WaitingCommand* waiting = queues_.find(id);
  if (waiting == nullptr) return;
  waiting->waits_for = WaitsFor::kNothing;
  if (!result) return fetch_failed(*waiting, result.error());
  waiting->state.fetched.add(std::move(row_keys), pages, std::move(*result));
  if (waiting->state.fetched.too_large()) return answer_waiting(*waiting, kTooMuchFetched);
  if (waiting->state.rounds > kFetchRoundsMax) return answer_waiting(*waiting, kTooManyFetches);
  run_waiting(id);
}

void Replica::fetch_failed(WaitingCommand& waiting, const Error& error) {
  // Whose files are damaged leads no longer, a moment from now: lose_leadership() has the command run elsewhere.
  const bool damage = error.code == ErrorCode::kCorruption;
  if (damage && core().configuration().voters.size() > 1) return;
  answer_waiting(waiting, read_error_reply(error));
}

std::string Replica::read_error_reply(const Error& error) {
  return "-ERR reading the key from disk failed: " + to_string(error) + "\r\n";
}

// Runs the command, unless something is missing that it waits for.
void Replica::run_waiting(uint64_t id) {
  queues_.make_ready(id);
  run_ready();
}

// One command that is done lets the next one run, and thousands may wait for one key: they run one after another, never
// one inside another, and other clients have their turn in between.
void Replica::run_ready() {
  if (running_ready_ || later_) return;
  running_ready_ = true;
  const Instant began = host_.loop().now();
  for (size_t run = 0; queues_.any_ready(); ++run) {
    if (run == kCommandsAtOnce || host_.loop().now() - began > kSliceMax) {
      go_on_later();
      break;
    }
    if (WaitingCommand* waiting = queues_.take_ready()) run_one(*waiting);
    if (waiters_.has_work()) serve_waiters();
  }
  running_ready_ = false;
}

void Replica::go_on_later() {
  if (std::exchange(later_, true)) return;
  host_.loop().run_later([this, alive = alive_] {
    if (!*alive) return;
    later_ = false;
    host_.touch(*this);
    run_ready();
  });
}

void Replica::run_one(WaitingCommand& waiting) {
  if (!leads()) {  // stepping down or handing over: whoever leads next runs it
    std::vector<std::string_view> argv;
    const OwnedCommand command = std::move(waiting.command);
    finish_waiting(waiting);
    host_.redispatch(command.call(argv), range_);
    return;
  }
  begin_turn();
  if (!bring_up_to_date(waiting)) return;
  // They broke off while this replica could not propose, as during a transfer that failed.
  const bool broken_off = std::ranges::any_of(waiting.state.chunked, [](const LongString& t) { return !t.complete(); });
  if (broken_off) discard_chunks(waiting);
  std::vector<std::string_view> argv;
  const CommandCall call = waiting.command.call(argv);
  if ((call.spec->flags & kWrite) != 0 && log_is_full()) return queues_.hold(waiting, WaitsFor::kLog);
  // One whose long strings are written already only has to name them.
  const bool hold_back = waiting.state.chunked.empty() ? must_hold(call) : !host_.admits_writes(*this);
  if (hold_back) return queues_.hold(waiting, WaitsFor::kMemory);
  if (waiting.state.overdue) return expire_overdue(waiting, *waiting.state.overdue);
  if (!waiting.state.on_loop && is_detached(call)) return detach(waiting);
  std::string bytes;
  RespWriter reply(bytes, call.proto);
  const uint64_t leadership = leadership_;
  const bool replied = evaluate(call, reply, &waiting);
  if (leadership != leadership_) return;
  if (replied) return answer_waiting(waiting, bytes);
  if (waiting.waits_for == WaitsFor::kNothing) finish_waiting(waiting);
}

std::string_view Replica::no_room_error() const {
  if (!host_.has_room()) return kMisconf;
  return tablet_.writable() ? kCopiesFull : kCannotWrite;
}

void Replica::refuse_for_room(WaitingCommand& waiting) {
  answer_waiting(waiting, "-" + std::string(no_room_error()) + "\r\n");
}

bool Replica::must_hold(const CommandCall& call) {
  if ((call.spec->flags & kDenyOom) == 0) return false;
  if (!host_.admits_writes(*this)) return true;
  size_t bytes = 0;
  for (const std::string_view argument : call.argv) bytes += argument.size();
  return bytes > options_.batch_bytes_max && !host_.has_memory_for_large();
}

void Replica::resume_held() {
  // A large write may be held again at once. It keeps its place before the writes that were not tried.
  for (size_t left = queues_.held(WaitsFor::kMemory); left > 0 && queues_.held(WaitsFor::kMemory) > 0; --left) {
    if (can_store() && !host_.admits_writes(*this)) {
      queues_.rotate_held(left);
      break;
    }
    WaitingCommand* waiting = queues_.release(WaitsFor::kMemory);
    if (waiting == nullptr) continue;
    if (can_store()) {
      run_waiting(waiting->id);
    } else {
      refuse_for_room(*waiting);
    }
  }
  if (!chunking_.empty() || !bulk_ready_.empty()) host_.touch(*this);
}

// Some of what was proposed is committed: writes go on until the log is full again.
void Replica::resume_behind() {
  const Instant began = host_.loop().now();
  while (queues_.held(WaitsFor::kLog) > 0 && !log_is_full() && !later_) {
    if (host_.loop().now() - began > kSliceMax) return go_on_later();
    if (const WaitingCommand* waiting = queues_.release(WaitsFor::kLog)) run_waiting(waiting->id);
  }
}

void Replica::answer_waiting(WaitingCommand& waiting, std::string_view reply) {
  const uint64_t id = waiting.id;
  host_.deliver(ReplyTarget(waiting.command.target()), reply);
  // The receiver may have run a command that ended the leadership.
  if (WaitingCommand* answered = queues_.find(id)) finish_waiting(*answered);
}

void Replica::finish_waiting(WaitingCommand& waiting) {
  discard_chunks(waiting);
  discard_detached(waiting);
  long_scripts_.end(waiting.id);
  queues_.remove(waiting);
  run_ready();
}

}  // namespace cairn::server
