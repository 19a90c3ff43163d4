#include "server/coordination/blocking/blocked_across.h"

#include "server/cluster/state/node_state.h"
#include "server/commands/blocking/attempt.h"
#include "server/commands/collection/wait.h"
#include "server/commands/transaction.h"
#include "server/coordination/transactions/transaction_coordinator.h"
#include "server/replica/waiting/key_change_waiters.h"

namespace cairn::server {

BlockedAcross::BlockedAcross(BlockedConnections& table, TransactionCoordinator& transactions, const CommandCall& call,
                             Instant deadline, bool waited)
    : BlockedCommand(table, call, deadline),
      transactions_(transactions),
      words_(call.argv.begin(), call.argv.end()),
      attempts_(waited ? 1 : 0) {
  const Wait wait = parse_blocking_wait(*call.spec, call.argv).value_or(Wait());
  keys_.assign(wait.keys.begin(), wait.keys.end());
  takes_ = wait.takes();
  recheck_interval_ = wait.recheck_interval();
  place_in_line_ = PlaceInLine{arrival_us_, wait.type != ValueType::kStream, wait.line(call.place.database)}.encode();
}

void BlockedAcross::start_next_attempt() {
  if (under_way_) return;
  if (end_) {
    return_reservations();
    return finish_with_nil_or_error();
  }
  under_way_ = true;
  changed_ = false;
  schedule_next_attempt(deadline_);
  const std::string ticket = BlockingTicket{.client = {}, .waited = ++attempts_ > 1}.encode();
  std::vector<std::string_view> argv{kAttemptCommand.name, ticket};
  argv.insert(argv.end(), words_.begin(), words_.end());
  transactions_.enqueue_for_session(
      {.command = OwnedCommand({&kAttemptCommand, argv, call_.place, call_.proto, call_.target}),
       .done = while_blocked(
           [this](std::string_view reply, const KeyMoments* moments) { on_attempt_reply(reply, moments); }),
       // The first attempt runs even if the client has closed its sending side, so it still gets an
       // element that is there.
       .is_wanted = [this] { return attempts_ == 1 || end_ != Unblock::kClosed; },
       .only_reads = !takes_,
       .watches = true,
       // Only the node of a woken client queues its attempt ahead of those of its later clients.
       .may_forward = attempts_ == 1});
}

void BlockedAcross::on_attempt_reply(std::string_view reply, const KeyMoments* moments) {
  under_way_ = false;
  const bool has_found_nothing =
      moments != nullptr && !reply.starts_with('-') && !reply.starts_with(verdict_text(Verdict::kReply));
  if (!has_found_nothing || end_) return_reservations();
  if (reply.starts_with(verdict_text(Verdict::kReply))) return unblock_or_follow_keys(reply.substr(1), words_);
  if (!has_found_nothing) return unblock_or_follow_keys(reply, words_);
  if (end_) return finish_with_nil_or_error();
  if (std::vector<std::string_view> ids;
      reply.starts_with(verdict_text(Verdict::kIds)) && read_words(reply.substr(1), ids))
    std::ranges::copy_backward(ids, words_.end());
  if (recheck_interval_) schedule_next_attempt(std::min(deadline_, loop_.now() + *recheck_interval_));
  await_key_changes(*moments);
}

void BlockedAcross::await_key_changes(const KeyMoments& moments) {
  // For each range: one of its keys, for routing, and the watch marks of all its keys.
  std::map<uint64_t, std::pair<std::string, std::string>> marks;
  for (const std::string& name : keys_) {
    const auto found = moments.find(name);
    const RowView::Moment moment = found != moments.end() ? found->second : RowView::Moment();
    const std::string mark = WatchMark{moment}.encode();
    append_words(marks.try_emplace(moment.range, name, "").first->second.second,
                 std::array<std::string_view, 2>{name, mark});
  }
  for (const auto& [range, of_range] : marks) {
    const TransactionStepSender sender = transactions_.make_step_sender(call_.place.keyspace, of_range.first);
    std::string client;
    ClientId{node_.identity.node, node_.identity.incarnation.value, call_.target.id}.encode(client);
    put_varint(client, range);  // This keeps the ids distinct if two of the ranges have merged since.
    const auto report = [this, weak = weak_from_this(), attempt = attempts_, sender, client, range,
                         key = of_range.first](std::string_view reply) {
      const auto alive = weak.lock();
      // The attempt under way may be waiting for this key. A worker that was woken in its place could wait for it in
      // turn.
      const bool is_used = alive && (under_way_ || schedule_retry_on_key_change(attempt, reply));
      if (reply != kKeyReserved) return;
      const auto give_back = [=] { sender.send(kListenStep, key, {client, {}, {}, {}}); };
      is_used ? void(reservations_[range] = give_back) : give_back();
    };
    sender.send(kListenStep, of_range.first, {client, place_in_line_, of_range.second, {}}, report);
  }
}

bool BlockedAcross::schedule_retry_on_key_change(uint64_t attempt, std::string_view reply) {
  if (end_ || has_left()) return false;
  if (attempt != attempts_ || changed_) return changed_;
  if (reply.starts_with('-')) {
    return_reservations();
    unblock_or_follow_keys(reply, words_);
    return false;
  }
  schedule_next_attempt(kNextTurn);
  return changed_ = true;
}

// The command may have left an element in a key, for which no other client has been woken.
void BlockedAcross::return_reservations() {
  for (const auto& [range, give_back] : std::exchange(reservations_, {})) give_back();
}

}  // namespace cairn::server
