// Reads from the disk the rows that commands of a range's leader have missed, and then lets those commands run again.
#pragma once

#include <cstdint>
#include <utility>

#include "base/lazy_queue.h"
#include "base/lifetime.h"
#include "server/replica/waiting/command_queues.h"

namespace cairn::server {

class CommandRunner;
struct ReplicaState;

// Thread safety: on the range loop.
class RowFetcher {
 public:
  RowFetcher(ReplicaState& replica, CommandRunner& runner, CommandQueues& queues, const Lifetime& life)
      : replica_(replica), runner_(runner), queues_(queues), life_(life) {}

  void start(WaitingCommand& waiting);  // Fetches what the last evaluation, which was of this command, has missed.
  // The command waits behind another one. If that may be for the disk, this reads the block of its key meanwhile, so
  // that the cold reads of a pipeline overlap.
  void read_ahead(const CommandCall& call);

 private:
  void start_or_queue_fetch(uint64_t id, storage::FetchRequest request);
  void read_from_disk(uint64_t id, storage::FetchRequest request, MemoryReservation memory);
  void restart_with_fetched_rows(WaitingCommand& waiting, storage::FetchRequest request,
                                 Result<storage::FetchResult> result);

  ReplicaState& replica_;
  CommandRunner& runner_;
  CommandQueues& queues_;
  const Lifetime& life_;
  size_t row_fetches_ = 0;   // The number of all fetches that are under way.
  size_t page_fetches_ = 0;  // The number of fetches of pages that are under way.
  // The fetches of pages that wait because too many are under way, with the ids of their commands.
  LazyQueue<std::pair<uint64_t, storage::FetchRequest>> fetches_waiting_;
};

}  // namespace cairn::server
