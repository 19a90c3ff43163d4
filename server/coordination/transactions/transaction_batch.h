// Consecutive transactions of one connection. They run together, on this node or on the node of their leaders, and are
// answered together.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "server/call/command_call.h"
#include "server/commands/keys.h"
#include "server/session/connection/pipeline_order.h"

namespace cairn::server {

inline constexpr size_t kGroupMax = 128;                // The most transactions that commit together.
inline constexpr size_t kBytesInGroupMax = 128U << 10;  // A larger command commits alone.
inline constexpr size_t kRunMax = PipelineOrder::kRunCommandsMax;

// For each key of a blocking command, the point in its range's history from which the leader watches it.
using KeyMoments = std::map<std::string, RowView::Moment, std::less<>>;

// One transaction: a command, an EXEC or a script. The reply target of its command names the connection.
struct PendingTransaction {
  OwnedCommand command;
  // If set, this gets the reply in place of the connection. `moments` is null if the transaction has not run.
  std::function<void(std::string_view reply, const KeyMoments* moments)> done = {};
  std::function<bool()> is_wanted = {};  // If set, the transaction is given up once this returns false.
  bool only_reads = false, watches = false;
  bool may_forward = true;  // False: this node has to coordinate it.
  // Its batch has at most this many transactions. With 1, it does not commit together with other connections either.
  size_t batch_max = kGroupMax;

  // False: it has watches, its own consistency or a trace, which would apply to all that commit with it, or it is
  // large.
  bool can_share_commit() const;
};

// The request by which another node has forwarded a batch to this one.
struct BatchOrigin {
  ReplyTarget target;
  // The request was sent to the leader of this range in this term. That range keeps its receipt.
  RangeId range;
  Term term;
  std::string key;  // A key of that range, which one of the transactions names.
  // `closed`: the client has closed its sending side. `gone`: the connection, or the link to its node, has ended.
  bool closed = false, gone = false;
  bool must_return = false;  // Its replies are too long for a receipt, so its own node has to coordinate it.
};

struct TransactionBatch {
  std::vector<PendingTransaction> members;
  Instant began = 0;
  Instant held_up = kNever;  // Since this time the batch waits for keys that others hold.
  // The key that it shares with the group behind which it has waited, if it has.
  std::optional<std::string> contested_key = {};
  std::optional<BatchOrigin> origin = {};  // Set on the node to which the batch was forwarded.
  // The members are ordinary commands of a pipeline, which would also work one by one (see PipelineOrder).
  bool is_run = false;
  // It is one MSET or DEL with many keys that uses every range of its keyspace, and has not been held up by others.
  bool is_wide = false;
  uint32_t groups_met = 0;  // How often it has found one of its keys claimed by a group.

  const OwnedCommand& first() const { return members.front().command; }
  KeyspaceId keyspace() const { return first().place().keyspace; }
  bool only_reads() const;
  bool has_many_keys() const;  // Such batches overlap by chance, and not because they need the same hot key.

  // Calls `visit` with each key that the commands name.
  template <class Visit>
  void for_each_named_key(Visit visit) const {
    std::vector<std::string_view> argv;
    for (const PendingTransaction& member : members) {
      const CommandCall call = member.command.call(argv);
      for_each_key(*call.spec, call.argv, visit);
    }
  }
};

// What a batch has produced.
struct BatchResult {
  std::vector<std::string> replies;  // One for each member.
  KeyMoments moments = {};           // Only for a blocking command that has found nothing.
  uint64_t script_time_us = 0;       // The last TIME that a script has seen, or 0.
  // If the batch has waited for a hot key: see HotKeys::meeting_key().
  std::optional<std::string> meeting_key = {};
  std::vector<std::string> script_calls = {};  // The command statistics of its scripts.
};

size_t count_members(const std::vector<TransactionBatch>& batches);
// Whether the command never reads a string's value, so that values need not be fetched.
bool ignores_string_values(const CommandSpec& spec);
// Returns the encoded WATCH marks of an EXEC, and nothing for other commands.
std::string_view watch_marks_of(const OwnedCommand& command, std::vector<std::string_view>& argv);

}  // namespace cairn::server
