// Deletes expired keys and hash fields on a range's leader, whether or not a client asks for them. The deletions are
// replicated like any other write.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace cairn::server {

class CommandQueues;
class CommandRunner;
class ProposalBatcher;
class RowFetcher;
struct ReplicaState;
struct WaitingCommand;

// Thread safety: on the range loop.
class ActiveExpiry {
 public:
  ActiveExpiry(ReplicaState& replica, CommandRunner& runner, ProposalBatcher& batches, CommandQueues& queues,
               RowFetcher& fetcher)
      : replica_(replica), runner_(runner), batches_(batches), queues_(queues), fetcher_(fetcher) {}

  // Deletes at most `keys_max` expired keys, and the leftovers of abandoned large writes. True: there may be more keys.
  bool delete_due_keys(size_t keys_max);
  // Helps a command that has met a hash with too many expired fields to delete at once. Deletes one batch of them, and
  // then runs the command again. The command holds the key meanwhile.
  void delete_expired_fields_and_retry(WaitingCommand& waiting, std::string_view meta_key);
  // Whether expired keys that were left to their time window still have to be deleted. It is true once more when the
  // last of those deletions has been evaluated.
  bool has_window_backlog();

 private:
  void retry_after_others(WaitingCommand& waiting);
  bool has_undeleted_keys(uint64_t expired_by_ms);
  void reset_clock_to_wall_time();

  ReplicaState& replica_;
  CommandRunner& runner_;
  ProposalBatcher& batches_;
  CommandQueues& queues_;
  RowFetcher& fetcher_;
};

}  // namespace cairn::server
