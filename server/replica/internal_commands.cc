#include "server/replica/internal_commands.h"

#include <algorithm>
#include <array>
#include <utility>

#include "server/call/internal_commands.h"
#include "server/commands/arguments.h"
#include "server/commands/databases.h"
#include "server/commands/fence.h"
#include "server/commands/generic/ordered_page.h"
#include "server/commands/generic/scan.h"
#include "server/commands/keyspaces/known_fences.h"
#include "server/commands/messages/publish.h"
#include "server/commands/scripting/script_call.h"
#include "server/replica/commit/key_move_reads.h"
#include "server/replica/leadership.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
constexpr size_t kExpiredBeforeCount = 1000;  // Up to this many expired keys are deleted first, so they do not count.

namespace internal_table {
using Context = InternalCommands::Context;
using Handled = InternalCommands::Handled;

// Replies with `text` under the rules for a read: only once this node is known to be the leader still.
ReplyDelivery reply_as_read(const Context& leader, const CommandCall& call, RespWriter& reply, std::string_view text) {
  const size_t start = reply.size();
  reply.bulk(text);
  return leader.batches.settle_read(call, reply, start, leader.batches.next_order());
}

// Tells a follower up to which index it must apply the log before it serves a read. That covers all that any client has
// seen, including the uncommitted rows that a transaction across ranges has read: the transaction may have unlocked its
// other ranges, and a later write there may be acknowledged already.
Handled answer_read_index(const Context& leader, const CommandCall& call, RespWriter& reply) {
  leader.replica.metrics.read_indexes.add_owned();
  LogIndex index = std::max(leader.replica.core().commit_index(), leader.leadership.gate().answered_index());
  if (leader.runner.participant().shown_batch() > leader.batches.done()) {
    const auto is_open = [&] {
      return leader.runner.participant().shown_batch() == leader.runner.evaluator().pending().batch_number();
    };
    if (is_open()) leader.batches.propose_open();
    if (!leader.runner.leads()) {
      leader.replica.replies.redispatch(call, leader.replica.range);
      return ReplyDelivery::kDeferred;
    }
    index = is_open() ? ReadIndex::kUnreachable : leader.replica.core().last_index();
  }
  return reply_as_read(leader, call, reply, ReadIndex{index, leader.batches.turn_ms()}.encode());
}

// Tells a node that has lost the reply to a forwarded write whether the write was applied. No quorum has to confirm the
// answer: this leader has committed an entry of its own, so no entry of an earlier term can still commit.
Handled answer_write_outcome(const Context& leader, const CommandCall& call, RespWriter& reply) {
  const auto write = call.argv.size() == 2 ? InDoubtWrite::decode(call.argv[1]) : std::nullopt;
  const NodeId origin = call.target.node.value != 0 ? call.target.node : leader.replica.core().leader();
  WriteReceipts::Answer answer{write ? WriteStatus::kNotYet : WriteStatus::kCannotTell};
  // The terms of a range that has merged say nothing about this one, and none of its writes is still on its way.
  const bool is_own = write && write->merged.value == 0;
  if (write && (!is_own || write->term <= leader.leadership.term()))
    answer = leader.replica.write_receipts.settle(origin, *write);
  if (answer.finding == WriteStatus::kNotApplied && is_own && write->request != 0)
    answer.finding = leader.runner.participant().status_by_intents(origin, write->request);
  const auto is_the_write = [&](const auto& waiting) {
    const ReplyTarget& target = waiting.second.command.target();
    return target.wants_receipt && target.node == origin && target.id == write->request;
  };
  if (answer.finding == WriteStatus::kNotApplied && is_own && write->term == leader.leadership.term() &&
      std::ranges::any_of(leader.queues.all(), is_the_write))
    answer.finding = WriteStatus::kNotYet;
  if (answer.finding == WriteStatus::kApplied) return leader.batches.repeat_write(call, reply, answer.reply);
  reply.integer(static_cast<int64_t>(answer.finding));
  // The receipt of a write without effects waits for an entry, which may never come by itself.
  if (answer.finding == WriteStatus::kNotYet && leader.replica.write_receipts.open_bytes() > 0)
    leader.batches.force_entry();
  return ReplyDelivery::kWritten;
}

Handled answer_range_status(const Context& leader, const CommandCall& call, RespWriter& reply) {
  return reply_as_read(leader, call, reply, leader.replica.self.status().encode());
}

// A count that has to wait for a transaction joins the queues, and the CommandRunner starts it later.
Handled count_range_keys(const Context& leader, const CommandCall& call, RespWriter& reply) {
  if (leader.runner.participant().holds_back(call, nullptr)) return std::nullopt;
  return leader.commands.count_keys(call, reply);
}

// The tablet counts the keys of all databases together, so its count is the answer only if database 0 is the only one.
Handled count_database_keys(const Context& leader, const CommandCall& call, RespWriter& reply) {
  if (call.place.database != 0 || !leader.runner.evaluator().certainly_lacks(kDatabasesRow)) return std::nullopt;
  return leader.commands.count_keys(call, reply);
}

Handled answer_key_move_read(const Context& leader, const CommandCall& call, RespWriter& reply) {
  return leader.commands.read_for_key_move(call, reply);
}

Handled submit_operator_request(const Context& leader, const CommandCall& call, RespWriter& /*reply*/) {
  leader.replica.host.request(call.argv.back(), call.target);
  return ReplyDelivery::kDeferred;
}

Handled hand_to_node(const Context& leader, const CommandCall& call, RespWriter& /*reply*/) {
  leader.replica.replies.run_on_node(call, leader.replica.self);
  return ReplyDelivery::kDeferred;
}

Handled kill_scripts(const Context& leader, const CommandCall& /*call*/, RespWriter& reply) {
  const size_t in_background = leader.runner.background().end_scripts(0, kScriptKilled);
  reply.integer(static_cast<int64_t>(in_background + leader.runner.participant().kill_scripts()));
  return ReplyDelivery::kWritten;
}

Handled refuse_publish_if_congested(const Context& leader, const CommandCall& /*call*/, RespWriter& reply) {
  if (leader.replica.host.takes_messages()) return std::nullopt;
  reply.error("BUSY a node takes messages more slowly than they come; the message was not sent");
  return ReplyDelivery::kWritten;
}

// Whether the range has split or merged since the sender looked it up. A command without a generation means the first.
bool names_old_generation(const ReplicaState& replica, const CommandCall& call) {
  int64_t generation = 1;
  if (is_internal(call.spec->name) && call.argv.size() > 1 && !is_known_fences(call.argv[1]))
    (void)parse_integer(call.argv[1], generation);
  return std::cmp_greater(replica.shape.generation, generation);
}

// Whether the command lists or counts keys for a node that does not know yet that some of them have moved. A node names
// no prefixes if it knows none, or if its client has selected another keyspace than `default`.
bool misses_moved_keys(const ReplicaState& replica, const CommandCall& call) {
  const CommandSpec* spec = call.spec;
  if (!counts_keys(call) && spec != &kCountDatabaseCommand && spec != &kScanRangeCommand &&
      spec != &kOrderedPageCommand)
    return false;
  const bool is_checked =
      is_known_fences(call.argv.back()) || (is_default(call.place.keyspace) && call.place.database == 0);
  return is_checked && replica.host.level() >= kDatabaseZeroLevel &&
         !knows_all_fences(call.argv.back(), replica.shape.fenced);
}

struct Row {
  const CommandSpec* spec = nullptr;
  Handled (*handler)(const Context& leader, const CommandCall& call, RespWriter& reply) = nullptr;
  // The command is refused after a split or merge, because its sender would miss keys or reach them twice.
  bool checks_generation = false;
};

constexpr std::array kRows{
    Row{.spec = &kReadIndexCommand, .handler = &answer_read_index},
    Row{.spec = &kOutcomeCommand, .handler = &answer_write_outcome},
    Row{.spec = &kRangeStatusCommand, .handler = &answer_range_status},
    Row{.spec = &kCountKeysCommand, .handler = &count_range_keys, .checks_generation = true},
    Row{.spec = &kCountGenerationCommand, .handler = &count_range_keys, .checks_generation = true},
    Row{.spec = &kCountDatabaseCommand, .handler = &count_database_keys},
    Row{.spec = &kFlushGenerationCommand, .checks_generation = true},
    Row{.spec = &kKeyMoveReadCommand, .handler = &answer_key_move_read},
    Row{.spec = &kRequestCommand, .handler = &submit_operator_request},
    Row{.spec = &kCoordinateWritesCommand, .handler = &hand_to_node},
    Row{.spec = &kCoordinateReadsCommand, .handler = &hand_to_node},
    Row{.spec = &kReadKeysCommand, .handler = &hand_to_node},
    Row{.spec = &kKillScriptsCommand, .handler = &kill_scripts},
    Row{.spec = &kPublishCommand, .handler = &refuse_publish_if_congested},
};

// Returns an empty row for a command that is not in the table.
Row find_row(const CommandSpec* spec) {
  const auto* const found = std::ranges::find(kRows, spec, &Row::spec);
  return found != kRows.end() ? *found : Row();
}
}  // namespace internal_table
}  // namespace

InternalCommands::Handled InternalCommands::execute(const CommandCall& call, RespWriter& reply) {
  const internal_table::Row row = internal_table::find_row(call.spec);
  const bool checks_generation = row.checks_generation || call.spec->place == CommandPlace::kEverywhere;
  if (checks_generation && internal_table::names_old_generation(leader_.replica, call)) {
    reply.raw(kReshaped);
    return ReplyDelivery::kWritten;
  }
  if (!leader_.replica.shape.fenced.empty() && ((counts_keys(call) && has_lost_all_keys(leader_.replica.shape)) ||
                                                internal_table::misses_moved_keys(leader_.replica, call))) {
    reply.error(kFenced);
    return ReplyDelivery::kWritten;
  }
  if (const std::string_view refusal = read_fence_error(leader_.replica.retention.import);
      !refusal.empty() && (counts_keys(call) || call.spec == &kCountDatabaseCommand)) {
    reply.error(refusal);
    return ReplyDelivery::kWritten;
  }
  return row.handler != nullptr ? row.handler(leader_, call, reply) : std::nullopt;
}

bool counts_keys(const CommandCall& call) {
  return call.spec == &kCountKeysCommand || call.spec == &kCountGenerationCommand;
}

ReplyDelivery InternalCommands::count_keys(const CommandCall& call, RespWriter& reply) {
  const uint64_t order = leader_.batches.next_order();
  waiting_.emplace(order, call);
  (void)leader_.runner.expiry().delete_due_keys(kExpiredBeforeCount);
  // Most ranges have no write under way when a dashboard asks, and need no further turn of the loop.
  if (const auto known = leader_.replica.tablet.counted_rows();
      known.is_exact && leader_.batches.newest() == 0 && leader_.runner.leads()) {
    waiting_.erase(order);
    const size_t start = reply.size();
    reply.integer(known.sum.rows);
    return leader_.batches.settle_read(call, reply, start, order);
  }
  // End the batch here, so that the count includes the earlier commands and none of the later ones.
  leader_.batches.propose_open();
  auto counted = life_.guard([this, order](Result<storage::RowSum> result) {
    const OwnedCommand command = std::move(waiting_.extract(order).mapped());
    std::vector<std::string_view> argv;
    const CommandCall call = command.call(argv);
    if (!leader_.runner.leads()) return leader_.replica.replies.redispatch(call, leader_.replica.range);
    std::string bytes;
    RespWriter writer(bytes, call.proto);
    result ? writer.integer(result->rows) : writer.error("ERR counting keys failed: " + result.error().message);
    leader_.runner.begin_turn();
    if (leader_.batches.settle_read(call, writer, 0, order) == ReplyDelivery::kWritten)
      leader_.replica.replies.deliver(call.target, bytes);
  });
  leader_.batches.after(leader_.batches.newest(), [this, counted] { leader_.replica.tablet.count(counted); });
  return ReplyDelivery::kDeferred;
}

// No quorum confirms the reply. Applied entries are committed, and the reply says up to which one it goes.
ReplyDelivery InternalCommands::read_for_key_move(const CommandCall& call, RespWriter& reply) {
  ReplicaState& replica = leader_.replica;
  const std::optional<KeyMoveRead> read = KeyMoveRead::decode(call.argv.back());
  if (!read || !replica.self.applier().sound() || !can_answer_key_move_read(replica, *read)) {
    reply.error("TRYAGAIN the leader of a range is catching up");
    return ReplyDelivery::kWritten;
  }
  KeyMoveReply answer = begin_key_move_reply(replica, replica.self.applier().change_log(), *read);
  if (answer.is_lost || read->kind == KeyMoveRead::Kind::kChanges) {
    reply.bulk(answer.encode());
    return ReplyDelivery::kWritten;
  }
  const uint64_t order = leader_.batches.next_order();
  waiting_.emplace(order, call);
  storage::FetchRequest request = rows_for_key_move_read(replica, *read);
  const storage::RowPage page = request.prefixes.empty() ? storage::RowPage() : request.prefixes.front();
  auto fetched = [this, order, read = *read, page, answer](const Result<storage::FetchResult>& result) mutable {
    const auto command = waiting_.extract(order);
    if (result) add_rows_to_key_move_reply(read, page, *result, answer);
    answer.version_counter = leader_.replica.tablet.applied().version_counter;
    std::string bytes;
    RespWriter writer(bytes, 2);
    result ? writer.bulk(answer.encode()) : writer.error("ERR reading rows failed: " + result.error().message);
    if (command) leader_.replica.replies.deliver(command.mapped().target(), bytes);
  };
  replica.tablet.fetch(std::move(request), life_.guard(std::move(fetched)));
  return ReplyDelivery::kDeferred;
}

void InternalCommands::end(ReplyGate::Leftovers& left) {
  for (auto& [order, command] : std::exchange(waiting_, {})) left.again.push_back({order, std::move(command)});
}

}  // namespace cairn::server
