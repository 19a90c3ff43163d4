#include "server/replica/commit/reply_gate.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>

#include "base/assert.h"
#include "base/plant.h"
#include "server/call/outcome.h"
#include "server/replica/commit/replica_state.h"

namespace cairn::server {
namespace {
// Memory is reserved for at most this many replies, of about 200 bytes each.
constexpr size_t kExpectedRepliesMax = 1024;
constexpr std::string_view kIndeterminate =
    "-INDETERMINATE the request may have been applied: leadership of its range changed before it was confirmed\r\n";
constexpr std::string_view kOvertaken =
    "-CLUSTERDOWN leadership of the range changed, and later commands of the connection may have been applied; the "
    "command was not applied\r\n";

// Whether a connection or a callback on this node waits for the reply.
bool has_local_waiter(const ReplyTarget& target) {
  return target.kind == ReplyTarget::Kind::kSession || (target.kind == ReplyTarget::Kind::kCallback && target.id != 0);
}
}  // namespace

void ReplyGate::set_rule(const AckGate& rule) {
  rule_ = rule;
  watchful_ = watchful_ || rule != AckGate();
  for (auto* batches : {&proposed_, &short_}) {
    for (Batch& batch : *batches) batch.modes_reached = 0;
  }
}

void ReplyGate::note_in_memory(NodeId follower, LogIndex index) {
  LogIndex& known = in_memory_[follower];
  known = std::max(known, index);
}

void ReplyGate::hold_write_reply(const CommandCall& call, std::string_view text, uint64_t order, bool awaits_commit) {
  note_consistency(call.target);
  if (open_.empty()) open_.reserve(last_replies_);
  Reply& reply = open_.emplace_back(call, order);
  // Commands of other ranges run before the next slot is needed, which leaves time to prefetch it.
  __builtin_prefetch(&reply + 1, 1);
  __builtin_prefetch(reinterpret_cast<const char*>(&reply + 1) + sizeof(Reply) - 1, 1);
  put_raw(reply.text, text);
  reply.number = commands_.add(call);
  reply.awaits_commit = awaits_commit;
  if ((call.spec->flags & kReadOnly) == 0) return;
  // The command is a read that has only deleted expired data, so it can safely be run again.
  reply.writes = false;
  reply.retry = std::make_unique<OwnedCommand>(call);
}

ReplyGate::Batch* ReplyGate::find_proposed_batch(uint64_t batch) {
  if (proposed_.empty() || batch > proposed_.back().number) {
    if (open_.empty()) open_.reserve(last_replies_);
    return nullptr;
  }
  CAIRN_ASSERT(batch >= proposed_.front().number);
  Batch& found = proposed_[batch - proposed_.front().number];
  found.modes_reached = 0;
  return &found;
}

void ReplyGate::hold_read_reply(const CommandCall& call, std::string_view text, uint64_t order, uint64_t batch,
                                uint64_t open_batch) {
  note_consistency(call.target);
  Batch* const proposed = find_proposed_batch(batch);
  Reply& reply = (proposed != nullptr ? proposed->replies : open_).emplace_back(call, order);
  put_raw(reply.text, text);
  reply.batch = open_batch;
  reply.writes = false;
  reply.only_read = true;
  reply.number = (proposed != nullptr ? proposed->commands : commands_).add(call);
}

void ReplyGate::add(Reply reply, uint64_t batch) {
  CAIRN_ASSERT(batch != 0 || reply.round != 0);
  note_consistency(reply.target);
  if (batch == 0) return rounds_[reply.round].push_back(std::move(reply));
  Batch* const proposed = find_proposed_batch(batch);
  (proposed != nullptr ? proposed->replies : open_).push_back(std::move(reply));
}

void ReplyGate::hold_reply_until_durable(Reply reply, LogIndex index) {
  watchful_ = true;
  short_.push_back({.index = index, .since = replica_.loop.now()});
  short_.back().replies.push_back(std::move(reply));
}

void ReplyGate::hold_until_applied(const CommandCall& call, Reply reply) {
  CAIRN_ASSERT(!proposed_.empty() && proposed_.back().after_applied.empty());
  note_consistency(reply.target);
  if (has_local_waiter(reply.target)) reply.number = proposed_.back().commands.add(call);
  proposed_.back().after_applied.push_back(std::move(reply));
}

void ReplyGate::on_batch_proposed(uint64_t batch, LogIndex index, Instant now, Term term) {
  CAIRN_ASSERT(proposed_.empty() || (batch == proposed_.back().number + 1 && index > proposed_.back().index));
  last_replies_ = std::min(open_.size(), kExpectedRepliesMax);
  proposed_.push_back({batch, index, now, std::exchange(open_, {})});
  proposed_.back().term = term;
  proposed_.back().commands = std::exchange(commands_, std::exchange(spare_, {}));
}

void ReplyGate::on_batch_committed(Instant now) {
  CAIRN_ASSERT(!proposed_.empty());
  Batch batch = std::move(proposed_.front());
  proposed_.pop_front();
  spare_ = std::move(batch.commands);
  spare_.clear();
  if (!batch.after_applied.empty())
    unapplied_.push_back({batch.number, batch.index, 0, std::move(batch.after_applied)});
  release_committed_replies(std::move(batch), now);
  release_confirmed_reads(now);
}

void ReplyGate::on_batch_applied(uint64_t batch) {
  if (unapplied_.empty() || unapplied_.front().number != batch) return;
  Batch done = std::move(unapplied_.front());
  unapplied_.pop_front();
  if (CAIRN_PLANTED("long-write-skips-gate")) return send_once_leadership_confirmed(done.replies.front());
  // Restart the timeout, because a large entry takes long on the remaining replicas too.
  done.since = replica_.loop.now();
  release_committed_replies(std::move(done));
}

bool ReplyGate::needs_more_replica_acks(const Reply& reply, LogIndex committed) const {
  return watchful_ && reply.writes && !has_reached(mode_of(reply), committed);
}

template <class Test>
void ReplyGate::extract_replies_if(Batch& batch, std::vector<Reply>& taken, Test should_extract) {
  const auto leaving = std::ranges::stable_partition(batch.replies, std::not_fn(should_extract));
  for (Reply& reply : leaving) {
    if (!reply.retry && !reply.only_read) batch.answered.emplace_back(connection_of(reply.target), reply.order);
    taken.push_back(std::move(reply));
  }
  batch.replies.erase(leaving.begin(), leaving.end());
}

// Releases the replies of a committed batch, except those whose durability needs more replicas.
void ReplyGate::release_committed_replies(Batch batch, Instant now) {
  if (watchful_) {
    reach_ = rule_.reached_index_per_durability(replica_.core(), in_memory_);
    Batch kept{.index = batch.index, .since = batch.since};
    extract_replies_if(batch, kept.replies,
                       [&](const Reply& reply) { return needs_more_replica_acks(reply, batch.index); });
    if (!kept.replies.empty()) short_.push_back(std::move(kept));
  }
  for (Reply& reply : batch.replies) send_once_leadership_confirmed(reply, now);
}

void ReplyGate::send_once_leadership_confirmed(Reply& reply, Instant now) {
  if (reply.round > done_round_) return rounds_[reply.round].push_back(std::move(reply));
  CAIRN_ASSERT_MSG(reply.target.replied_at == 0, "a reply leaves twice");
  reply.target.replied_at = now;
  if (!reply.only_read && (!reply.retry || reply.number != 0)) replica_.metrics.writes_acked.add_owned();
  replica_.replies.deliver(reply.target, reply.text);
}

void ReplyGate::release_confirmed_reads(Instant now) {
  while (!rounds_.empty() && rounds_.begin()->first <= done_round_) {
    std::vector<Reply> replies = std::move(rounds_.begin()->second);
    rounds_.erase(rounds_.begin());
    replica_.metrics.reads_by_index.add_owned(replies.size());
    for (Reply& reply : replies) send_once_leadership_confirmed(reply, now);
  }
}

void ReplyGate::release_durable_writes() {
  if (!holds_writes()) return;
  reach_ = rule_.reached_index_per_durability(replica_.core(), in_memory_);
  std::vector<Reply> leaving;
  const auto look_at = [&](Batch& batch, bool is_committed) {
    const auto modes =
        static_cast<size_t>(std::ranges::count_if(reach_, [&](LogIndex at) { return at >= batch.index; }));
    if (std::exchange(batch.modes_reached, modes) == modes) return;
    const size_t before = leaving.size();
    extract_replies_if(batch, leaving, [&](const Reply& reply) {
      return (is_committed || !reply.awaits_commit) && has_reached(mode_of(reply), batch.index);
    });
    const bool passed = has_reached(rule_.mode, batch.index);
    if (passed) passed_batch_ = std::max(passed_batch_, batch.number);
    if ((passed && !CAIRN_PLANTED("follower-misses-weak-read")) || leaving.size() > before)
      answered_index_ = std::max(answered_index_, batch.index);
  };
  for (Batch& batch : short_) look_at(batch, true);
  while (!short_.empty() && short_.front().replies.empty()) short_.pop_front();
  // Without a lease another leader may exist already, and all these writes would be lost.
  if (replica_.has_lease(replica_.loop.now())) {
    for (Batch& batch : proposed_) look_at(batch, false);
  }
  for (Reply& reply : leaving) send_once_leadership_confirmed(reply);
}

void ReplyGate::fail_timed_out_replies() {
  const Instant now = replica_.loop.now();
  std::vector<Reply> late;
  for (auto* batches : {&short_, &proposed_}) {
    for (Batch& batch : *batches) {
      const Duration waited = now - batch.since;
      if (waited < rule_.ack_timeout(Durability::kAll)) continue;
      extract_replies_if(
          batch, late, [&](const Reply& reply) { return reply.writes && waited >= rule_.ack_timeout(mode_of(reply)); });
    }
  }
  for (const Reply& reply : late) {
    replica_.metrics.indeterminate.add_owned();
    replica_.replies.deliver(reply.target, fmt::format("{}{} was not reached; the write may have been applied\r\n",
                                                       kShortOfDurability, to_string(mode_of(reply))));
  }
}

bool ReplyGate::awaits_more_replicas() const {
  const auto needs_more = [&](const Reply& reply) {
    return mode_of(reply) == Durability::kAll || (reply.writes && mode_of(reply) == Durability::kSemiSync);
  };
  const auto has_one = [&](const Batch& batch) {
    return std::ranges::any_of(batch.replies, needs_more) || std::ranges::any_of(batch.after_applied, needs_more);
  };
  return watchful_ && (std::ranges::any_of(proposed_, has_one) || std::ranges::any_of(unapplied_, has_one) ||
                       std::ranges::any_of(short_, has_one));
}

void ReplyGate::copy_commands_into_replies(std::vector<Reply>& replies, RetryableCommands& commands) {
  for (Reply& reply : replies) {
    if (std::exchange(reply.only_read, false))
      reply.retry = std::make_unique<OwnedCommand>(commands.take(std::exchange(reply.number, 0), reply.target));
  }
}

// Classifies the waiting commands when the leadership ends. Proposed writes may still commit under the next leader, so
// their outcome is unknown. Other commands are rerouted, unless they would then see or undo such a write that came
// later on their connection.
void ReplyGate::classify_as_retry_or_unknown(Leftovers& leftovers) {
  std::map<Connection, uint64_t> last_write;
  const auto note_write = [&](Connection connection, uint64_t order) {
    if (connection.second != 0) last_write[connection] = std::max(last_write[connection], order);
  };
  std::vector<Reply*> reads;
  copy_commands_into_replies(open_, commands_);
  for (Batch& batch : proposed_) {
    copy_commands_into_replies(batch.replies, batch.commands);
    const auto sort_out = [&](Reply& reply) {
      reply.batch = std::max(reply.batch, batch.number);
      if (reply.retry) return reads.push_back(&reply);
      note_write(connection_of(reply.target), reply.order);
      classify_in_doubt_write(reply, batch, leftovers);
    };
    for (const auto& [connection, order] : batch.answered) note_write(connection, order);
    std::ranges::for_each(batch.replies, sort_out);
    std::ranges::for_each(batch.after_applied, sort_out);
  }
  for (auto& [round, replies] : rounds_) {
    for (Reply& reply : replies) reply.retry ? reads.push_back(&reply) : leftovers.unknown.push_back(reply.target);
  }
  for (Reply* read : reads) {
    const auto write = last_write.find(connection_of(read->target));
    if (write != last_write.end() && write->second > read->order) {
      classify_overtaken_read(*read, leftovers);
    } else {
      leftovers.again.push_back({read->order, std::move(*read->retry)});
    }
  }
  for (Reply& reply : open_) {
    if (reply.number != 0) {
      leftovers.again.push_back({reply.order, commands_.take(reply.number, reply.target)});
    } else if (reply.retry) {
      leftovers.again.push_back({reply.order, std::move(*reply.retry)});
    } else {
      leftovers.unknown.push_back(reply.target);
    }
  }
}

// Handles a write with an unknown outcome. A forwarding node gets INDETERMINATE, which makes it ask the next leader.
void ReplyGate::classify_in_doubt_write(Reply& write, Batch& batch, Leftovers& leftovers) {
  if (batch.term.value != 0 && write.number != 0 && has_local_waiter(write.target)) {
    OwnedCommand command = batch.commands.take(write.number, write.target);
    if (may_be_doubted(*command.spec()))
      return leftovers.again.push_back(
          {write.order, std::move(command), InDoubtWrite{batch.term, batch.index.prev()}, std::move(write.text)});
  }
  leftovers.unknown.push_back(write.target);
}

// Handles a read that a later write of its connection has overtaken. Its reply is valid if the first entry after its
// evaluation commits. Otherwise no later entry commits either, and the read can run again.
void ReplyGate::classify_overtaken_read(Reply& read, Leftovers& leftovers) {
  CAIRN_ASSERT(read.retry && !proposed_.empty());
  if (read.target.wants_receipt) return leftovers.unknown.push_back(read.target);
  const CommandSpec& spec = *read.retry->spec();
  if (proposed_.front().term.value == 0 || is_attempt(spec)) return leftovers.overtaken.push_back(read.target);
  // Two cases are safe to run again: a forwarded read, because its node holds back writes to the same keys until it is
  // answered, and a PUBLISH, whose message has not been sent yet.
  const bool only_sends = (spec.flags & (kSendsMessages | kRunsScripts)) == kSendsMessages;
  if (!has_local_waiter(read.target) && (spec.flags & kWrite) != 0) return leftovers.overtaken.push_back(read.target);
  if (!has_local_waiter(read.target) || only_sends || read.batch > proposed_.back().number)
    return leftovers.again.push_back({read.order, std::move(*read.retry)});
  if (read.batch < proposed_.front().number) return leftovers.done.push_back(std::move(read));
  const Batch& next = proposed_[read.batch - proposed_.front().number];
  leftovers.again.push_back(
      {read.order, std::move(*read.retry), InDoubtWrite{next.term, next.index.prev()}, std::move(read.text)});
}

ReplyGate::Leftovers ReplyGate::take_replies_at_leadership_end(bool same_term) {
  Leftovers left;
  classify_as_retry_or_unknown(left);
  open_.clear();
  commands_.clear();
  proposed_.clear();
  rounds_.clear();
  passed_batch_ = 0;
  answered_index_ = {};
  // Committed batches can be answered now, because any leader applies them before it runs a command.
  for (Batch& batch : std::exchange(unapplied_, {})) {
    extract_replies_if(batch, left.done,
                       [&](const Reply& reply) { return !needs_more_replica_acks(reply, batch.index); });
    if (!batch.replies.empty()) short_.push_back({0, batch.index, replica_.loop.now(), std::move(batch.replies)});
  }
  if (same_term) return left;
  for (const Batch& batch : std::exchange(short_, {})) {
    for (const Reply& reply : batch.replies) left.unknown.push_back(reply.target);
  }
  return left;
}

// Reroutes commands before it sends replies. A reply may trigger the next command of its connection, which must queue
// behind the earlier ones.
void ReplyGate::reroute_or_fail_leftovers(Leftovers& leftovers) {
  std::ranges::stable_sort(leftovers.again, {}, &Unfinished::order);
  std::vector<std::string_view> argv;
  for (Unfinished& unfinished : leftovers.again) {
    const CommandCall call = unfinished.command.call(argv);
    unfinished.doubt
        ? replica_.replies.resolve_in_doubt_write(call, replica_.range, *unfinished.doubt, std::move(unfinished.reply))
        : replica_.replies.redispatch(call, replica_.range);
  }
  for (Reply& reply : leftovers.done) send_once_leadership_confirmed(reply);
  for (const ReplyTarget& target : leftovers.unknown) {
    if (!target.wants_receipt) replica_.metrics.indeterminate.add_owned();
    replica_.replies.deliver(target, kIndeterminate);
  }
  for (const ReplyTarget& target : leftovers.overtaken) replica_.replies.deliver(target, kOvertaken);
}

}  // namespace cairn::server
