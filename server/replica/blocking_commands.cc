#include "server/replica/blocking_commands.h"

#include "base/plant.h"
#include "server/replica/command_runner.h"
#include "server/resp/messages.h"

namespace cairn::server {
namespace {
constexpr size_t kWakesAtOnce = 1000;  // After this many woken clients, the event loop does other work.

bool is_empty_blocking_result(const Evaluation& result, std::string_view reply) {
  return result.outcome == Evaluation::Outcome::kReplied && reply == verdict_text(Verdict::kNothing);
}
bool has_consumed_element(const Evaluation& result, std::string_view reply) {
  return result.effect_bytes > 0 && reply.starts_with(verdict_text(Verdict::kReply)) &&
         !CAIRN_PLANTED("pop-without-receipt");
}
}  // namespace

ReplyDelivery BlockingCommands::evaluate(CommandRunner& runner, const CommandCall& call, RespWriter& reply,
                                         WaitingCommand* waiting) {
  const size_t start = reply.size();
  const auto answer = [&](std::string_view text, uint64_t batch = 0) {
    reply.raw(text);
    return runner.batches().settle_read(call, reply, start, runner.batches().next_order(), batch);
  };
  auto attempt = Attempt::parse(call.argv);
  if (!attempt) return answer(error_reply(kMalformedAttempt));
  if (call.spec == &kWakeCommand) return evaluate_for_woken_client(runner, call, *attempt, waiting);
  BlockingTicket& ticket = attempt->ticket;
  const Receipt* receipt = replica_.receipts.find(ticket.client);
  if (receipt != nullptr && receipt->command == ticket.command) {
    runner.batches().reply_from_receipt(call, *receipt);
    return ReplyDelivery::kDeferred;
  }
  if (ticket.term != term_.value) {
    std::string verdict = verdict_text(Verdict::kTerm);
    put_varint(verdict, term_.value);
    return answer(verdict);
  }
  if (!waiters_.record_attempt_if_latest(ticket) || (receipt != nullptr && receipt->command > ticket.command))
    return answer(verdict_text(Verdict::kAgain));

  bool were_empty = false;
  if (Waiter* earlier = waiters_.find(ticket.client)) {
    if (earlier->ticket.command == ticket.command) {  // The new attempt inherits the place in the queue.
      were_empty = waiters_.has_only_known_empty_keys(*earlier);
      ticket.waited = ticket.waited || were_empty;
      ticket.arrival_us = earlier->ticket.arrival_us;
      ticket.unserved_to = BlockingTicket::kNeverServed;
    }
    waiters_.remove_with_retry_reply(*earlier, replica_.tablet.applied().index);
  }
  if (!replica_.receipts.complete_for(ticket)) return answer(verdict_text(Verdict::kUnknown));
  if (ticket.arrival_us == 0)
    ticket.arrival_us = replica_.arrival_us = std::max(replica_.arrival_us + 1, replica_.loop.wall_ms() * 1000);

  const bool waits = ticket.mode == BlockingTicket::Mode::kWait;
  if (waits && (ticket.waited || waiters_.has_woken_competitor(call.place, attempt->wait)))
    return add_waiter(call, *attempt, were_empty ? Keys::kWereEmpty : Keys::kUnchecked, reply);
  if (ticket.waited || ticket.mode == BlockingTicket::Mode::kWithdraw)
    return answer(verdict_text(Verdict::kNothing), runner.batches().newest());
  const Evaluation result = runner.run_evaluator(call, reply, waiting);
  const std::string_view text = std::string_view(reply.buffer()).substr(start);
  if (waits && is_empty_blocking_result(result, text)) {
    // XREADGROUP may have created its consumer without finding entries. The reply at its timeout waits for that write.
    if (result.effect_bytes > 0) replica_.admission.wrote(replica_.self, result.effect_bytes);
    reply.rollback(start);
    return add_waiter(call, *attempt, Keys::kEmpty, reply);
  }
  if (has_consumed_element(result, text))
    replica_.receipts.add_to_open_batch(ticket, text, runner.evaluator().pending().batch_number());
  return runner.conclude(call, reply, start, result, waiting);
}

void BlockingCommands::withdraw_early(const CommandCall& call) {
  const auto attempt = call.spec == &kAttemptCommand ? Attempt::parse(call.argv) : std::nullopt;
  if (attempt && attempt->ticket.mode == BlockingTicket::Mode::kWithdraw)
    (void)waiters_.record_attempt_if_latest(attempt->ticket);
}

ReplyDelivery BlockingCommands::add_waiter(const CommandCall& call, const Attempt& attempt, Keys keys,
                                           RespWriter& reply) {
  replica_.arrival_us = std::max(replica_.arrival_us, attempt.ticket.arrival_us);
  const bool full = waiters_.bytes() >= replica_.options.waiting_bytes_max;
  full ? reply.error("BUSY too many clients are blocked in this range")
       : waiters_.add(call, attempt, keys, replica_.loop.now());
  return full ? ReplyDelivery::kWritten : ReplyDelivery::kDeferred;
}

// Checks one key for a woken client. `call` is internal, and its result becomes the reply to the client's waiting
// attempt.
ReplyDelivery BlockingCommands::evaluate_for_woken_client(CommandRunner& runner, const CommandCall& call,
                                                          const Attempt& wake, WaitingCommand* waiting) {
  Waiter* waiter = waiters_.find(wake.ticket.client);
  if (waiter == nullptr || waiter->ticket.command != wake.ticket.command) return ReplyDelivery::kDeferred;
  std::string text;
  RespWriter reply(text, call.proto);
  const Evaluation result = runner.run_evaluator(call, reply, waiting);
  // If the evaluation is too long for the event loop, the client's attempt continues in the background with this key.
  if (result.outcome == Evaluation::Outcome::kTooLong) {
    const std::string ticket = waiter->ticket.encode();
    std::vector<std::string_view> words{kAttemptCommand.name, ticket};
    words.insert(words.end(), wake.argv.begin(), wake.argv.end());
    const CommandCall attempt{&kAttemptCommand, words, call.place, call.proto, waiters_.remove(*waiter).target()};
    if (runner.conclude(attempt, reply, 0, result, waiting) == ReplyDelivery::kWritten)
      replica_.replies.deliver(attempt.target, text);
    if (waiting != nullptr) waiting->command = OwnedCommand(attempt);
    return ReplyDelivery::kDeferred;
  }
  if (result.outcome != Evaluation::Outcome::kReplied) return runner.conclude(call, reply, 0, result, waiting);
  if (is_empty_blocking_result(result, text)) {
    waiter->keys.at(std::string(wake.wait.keys[0])).woken = false;
    return ReplyDelivery::kDeferred;
  }
  if (has_consumed_element(result, text))
    replica_.receipts.add_to_open_batch(waiter->ticket, text, runner.evaluator().pending().batch_number());
  const OwnedCommand attempt = waiters_.remove(*waiter);
  std::vector<std::string_view> argv;
  if (runner.conclude(attempt.call(argv), reply, 0, result, nullptr) == ReplyDelivery::kWritten)
    replica_.replies.deliver(attempt.target(), text);
  return ReplyDelivery::kDeferred;
}

void BlockingCommands::serve_woken_clients(CommandRunner& runner) {
  serving_ = true;
  reply_to_removed_waiters();
  // The command is copied, because its evaluation may remove the waiter. Consecutive keys of one waiter share the copy.
  OwnedCommand command;
  std::vector<std::string_view> argv;
  CommandCall call;
  std::optional<Attempt> attempt;
  for (size_t served = 0; served < kWakesAtOnce && runner.leads(); ++served) {
    const auto [waiter, key] = waiters_.pop_woken_waiter();
    if (waiter == nullptr) break;
    if (!attempt || attempt->ticket.client != waiter->ticket.client ||
        attempt->ticket.attempt != waiter->ticket.attempt) {
      command = waiter->command;
      call = command.call(argv);
      attempt = Attempt::parse(call.argv);
    }
    if (!attempt) continue;
    std::vector<std::string_view> words = narrow_command_to_key(*attempt->spec, attempt->argv, attempt->wait, key);
    words.insert(words.begin(), {kWakeCommand.name, call.argv[1]});
    // If the wake-up is refused, the key is checked again when the client's node renews its attempt.
    std::string unused;
    RespWriter reply(unused, call.proto);
    runner.execute({&kWakeCommand, words, call.place, call.proto, {{ReplyTarget::Kind::kCallback, {}, 0, 0}}}, reply);
  }
  serving_ = false;
  if (waiters_.has_work() && runner.leads()) runner.schedule_ready_commands();
}

void BlockingCommands::reply_to_removed_waiters() {
  for (const auto& [target, reply] : waiters_.take_dismissed()) replica_.replies.deliver(target, reply);
}

void BlockingCommands::dismiss(NodeId node) {
  waiters_.remove_all_with_retry_reply(replica_.tablet.applied().index, node);
  if (waiters_.has_work()) replica_.touch();
}

void BlockingCommands::expire_waiters() {
  waiters_.expire_waiters_and_attempts(replica_.loop.now(), replica_.tablet.applied().index);
  if (waiters_.has_work()) replica_.touch();
}

}  // namespace cairn::server
