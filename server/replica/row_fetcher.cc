#include "server/replica/row_fetcher.h"

#include <algorithm>

#include "base/assert.h"
#include "server/replica/command_runner.h"
#include "server/resp/messages.h"
#include "sharding/key_encoding.h"

namespace cairn::server {
namespace {
constexpr std::string_view kTooMuchFetched =
    "-ERR the command needs more than 536870912 bytes at once that are not in memory; ask for less\r\n";
// Stops a command that cannot move to a background thread, and asks for different rows in every run.
constexpr uint32_t kFetchRoundsMax = 10'000;
constexpr std::string_view kTooManyFetches =
    "-ERR the command has had to wait for the disk 10000 times; nothing was changed; ask for less\r\n";
// Limits concurrent page reads, because each may return 32 MiB of strings or a whole hash.
constexpr size_t kPageFetchesMax = 16;
constexpr size_t kFetchesAheadMax = 128;
// A command always gets this much memory, even above the budget, so that every value can be read.
constexpr uint64_t kFetchedBytesGranted = 80U << 20;
}  // namespace

void RowFetcher::start(WaitingCommand& waiting) {
  waiting.waits_for = WaitsFor::kRows;
  replica_.trace_wait(waiting.command.target(), "rows from its disk");
  storage::FetchRequest request = runner_.evaluator().take_fetch_request(waiting.state);
  // Wait for the pending writes before reading a prefix. If they were applied during the read, they would be neither in
  // the overlay nor in the result.
  const uint64_t barrier = request.prefixes.empty() ? 0 : runner_.batches().newest();
  runner_.batches().after(barrier, [this, id = waiting.id, request = std::move(request)]() mutable {
    start_or_queue_fetch(id, std::move(request));
  });
}

void RowFetcher::read_ahead(const CommandCall& call) {
  if (row_fetches_ == 0 || row_fetches_ >= kFetchesAheadMax || call.spec->first_key != 1 ||
      is_internal(call.spec->name) || call.argv.size() < 2)
    return;
  std::string row_key;
  sharding::append_meta_key(row_key, call.place.keyspace, call.place.slot, call.argv[1]);
  if (replica_.tablet.get(row_key).state != storage::Lookup::State::kNeedsDisk) return;
  ++row_fetches_;
  replica_.tablet.fetch({.rows = {std::move(row_key)}, .prefixes = {}, .visit = nullptr, .is_read_ahead = true},
                        life_.guard([this](const Result<storage::FetchResult>& /*result*/) { --row_fetches_; }));
}

void RowFetcher::start_or_queue_fetch(uint64_t id, storage::FetchRequest request) {
  const bool pages = !request.prefixes.empty();
  if (pages && page_fetches_ == kPageFetchesMax) {
    fetches_waiting_.emplace_back(id, std::move(request));
    return;
  }
  if (!pages) return read_from_disk(id, std::move(request), {});
  ++page_fetches_;
  const uint64_t bytes = memory_for_pages(request);
  MemoryBudget::or_unlimited(replica_.options.memory)
      .admit(MemoryConsumer::kCommands, bytes,
             life_.guard([this, id, request = std::move(request)](MemoryReservation memory) mutable {
               read_from_disk(id, std::move(request), std::move(memory));
             }));
}

void RowFetcher::read_from_disk(uint64_t id, storage::FetchRequest request, MemoryReservation memory) {
  replica_.metrics.row_fetches.add_owned();
  ++row_fetches_;
  storage::FetchRequest asked{request.rows, request.prefixes, nullptr};
  auto done = life_.guard(
      [this, id, asked = std::move(asked), memory = std::move(memory)](Result<storage::FetchResult> result) mutable {
        const bool pages = !asked.prefixes.empty();
        memory = {};
        --row_fetches_;
        if (WaitingCommand* waiting = queues_.find(id))
          restart_with_fetched_rows(*waiting, std::move(asked), std::move(result));
        if (!pages || runner_.ended()) return;
        CAIRN_ASSERT(page_fetches_ > 0 && page_fetches_ <= kPageFetchesMax);
        --page_fetches_;
        if (fetches_waiting_.empty()) return;
        auto [next, wanted] = std::move(fetches_waiting_.front());
        fetches_waiting_.pop_front();
        start_or_queue_fetch(next, std::move(wanted));
      });
  replica_.tablet.fetch(std::move(request), std::move(done));
}

void RowFetcher::restart_with_fetched_rows(WaitingCommand& waiting, storage::FetchRequest request,
                                           Result<storage::FetchResult> result) {
  waiting.waits_for = WaitsFor::kNothing;
  if (!result) return runner_.fail_command_on_read_error(waiting, result.error());
  replica_.trace(waiting.command.target(), {TraceStepKind::kReadFromDisk});
  waiting.state.fetched.add(std::move(request.rows), request.prefixes, std::move(*result));
  if (waiting.state.fetched.too_large()) return runner_.reply_and_finish(waiting, kTooMuchFetched);
  if (const uint64_t bytes = waiting.state.fetched.bytes(); bytes > kPageFetchBytes) {
    MemoryBudget& budget = MemoryBudget::or_unlimited(replica_.options.memory);
    budget.reserve(waiting.fetched_memory, MemoryConsumer::kCommands, std::min(bytes, kFetchedBytesGranted));
    if (!budget.try_reserve(waiting.fetched_memory, MemoryConsumer::kCommands, bytes))
      return runner_.reply_and_finish(waiting, error_reply(budget.refuse(MemoryConsumer::kCommands)));
  }
  if (waiting.state.rounds > kFetchRoundsMax) return runner_.reply_and_finish(waiting, kTooManyFetches);
  runner_.start_again(waiting);
}

}  // namespace cairn::server
