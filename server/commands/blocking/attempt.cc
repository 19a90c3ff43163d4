#include "server/commands/blocking/attempt.h"

#include <algorithm>

#include "server/commands/stream/stream_commands.h"
#include "server/commands/stream/stream_rows.h"

namespace cairn::server {
namespace {

std::optional<BlockingTicket> decode_ticket(std::string_view bytes) {
  Decoder in(bytes);
  const BlockingTicket ticket{
      ClientId::decode(in), in.varint(), in.varint(), static_cast<BlockingTicket::Mode>(in.u8()),
      in.u8() != 0,         in.varint(), in.varint(), in.varint()};
  return in.ok() && ticket.mode <= BlockingTicket::Mode::kWithdraw ? std::optional(ticket) : std::nullopt;
}

EvalStatus reply_with_attempt_outcome(EvalContext& ctx, Verdict verdict, std::string_view error = {}) {
  ctx.reply.raw(verdict_text(verdict));
  if (!error.empty()) ctx.reply.error(error);
  return EvalStatus::kDone;
}

// Resolves XREAD's "$" to the newest id now, so that it keeps its meaning after a change of leader.
EvalStatus answer_must_wait(EvalContext& ctx, const Attempt& attempt) {
  const Argv ids = attempt.argv.last(attempt.wait.keys.size());
  if (attempt.wait.takes() || std::ranges::find(ids, "$") == ids.end())
    return reply_with_attempt_outcome(ctx, Verdict::kNothing);
  Call call(ctx, attempt.argv);
  reply_with_attempt_outcome(ctx, Verdict::kIds);
  for (size_t i = 0; i < ids.size(); ++i) {
    put_bytes(ctx.reply.buffer(),
              ids[i] == "$" ? Stream(call, attempt.wait.keys[i]).last_id().text() : std::string(ids[i]));
  }
  return call.finish();
}

EvalStatus try_blocking_command_once(EvalContext& ctx, const Attempt& attempt, bool woken) {
  const size_t start = ctx.reply.size();
  reply_with_attempt_outcome(ctx, Verdict::kReply);
  const EvaluateFn evaluate = woken && attempt.wait.group ? &with_call<run_blocked_xreadgroup> : attempt.spec->evaluate;
  const EvalStatus status = evaluate(ctx, attempt.argv);
  if (status != EvalStatus::kDone) return status;
  const std::string_view reply = std::string_view(ctx.reply.buffer()).substr(start + 1);
  const bool nothing = reply == "_\r\n" || reply == "*-1\r\n" || reply == "$-1\r\n";
  if (!nothing) return status;
  ctx.reply.rollback(start);
  return answer_must_wait(ctx, attempt);
}

// A key that has become another type is no error for a client that waits, unless that is a consumer of a group. The
// consumer gets the same error as one that asks afterwards.
EvalStatus evaluate_attempt_after_wake(EvalContext& ctx, Argv argv) {
  const auto attempt = Attempt::parse(argv);
  if (!attempt) return fail(ctx, kMalformedAttempt);
  KeyAccess key(ctx, attempt->wait.keys[0]);
  if (const Answered answered = load_key(ctx, key)) return *answered;
  if (key.meta().type() == attempt->wait.type || attempt->wait.group)
    return try_blocking_command_once(ctx, *attempt, true);
  return reply_with_attempt_outcome(ctx, Verdict::kNothing);
}

// A client that waits across ranges is not told which key has changed.
EvalStatus retry_keys_until_one_replies(EvalContext& ctx, const Attempt& attempt, std::string_view ticket) {
  const size_t start = ctx.reply.size();
  for (size_t key = 0; key < attempt.wait.keys.size(); ++key) {
    ctx.reply.rollback(start);
    std::vector<std::string_view> words = narrow_command_to_key(*attempt.spec, attempt.argv, attempt.wait, key);
    words.insert(words.begin(), {kWakeCommand.name, ticket});
    const EvalStatus status = evaluate_attempt_after_wake(ctx, words);
    if (status != EvalStatus::kDone || ctx.reply.buffer()[start] != static_cast<char>(Verdict::kNothing)) return status;
  }
  return EvalStatus::kDone;
}

EvalStatus evaluate_first_attempt(EvalContext& ctx, Argv argv) {
  const auto attempt = Attempt::parse(argv);
  if (!attempt) return fail(ctx, kMalformedAttempt);
  return ctx.rows.across_ranges && attempt->ticket.waited ? retry_keys_until_one_replies(ctx, *attempt, argv[1])
                                                          : try_blocking_command_once(ctx, *attempt, false);
}

}  // namespace

void ClientId::encode(std::string& out) const {
  for (const uint64_t part : {uint64_t{node.value}, life, session}) put_varint(out, part);
}

ClientId ClientId::decode(Decoder& in) { return {in.number<NodeIdTag>(), in.varint(), in.varint()}; }

std::string BlockingTicket::encode() const {
  std::string out;
  client.encode(out);
  for (const uint64_t part :
       {command, attempt, static_cast<uint64_t>(mode), uint64_t{waited}, arrival_us, unserved_to, term})
    put_varint(out, part);
  return out;
}

std::optional<Attempt> Attempt::parse(Argv argv) {
  const CommandSpec* spec = argv.size() > 2 ? find_command(argv[2]) : nullptr;
  if (spec == nullptr || !arity_matches(spec->arity, argv.size() - 2)) return std::nullopt;
  const auto ticket = decode_ticket(argv[1]);
  const auto wait = parse_blocking_wait(*spec, argv.subspan(2));
  if (!ticket || !wait) return std::nullopt;
  return Attempt{*ticket, spec, argv.subspan(2), *wait};
}

const CommandSpec kAttemptCommand =
    internal_command("\x01TRY", -3, kWrite | kBlocking | kCarriesAttempt, &evaluate_first_attempt);
const CommandSpec kWakeCommand =
    internal_command("\x01WAKE", -3, kWrite | kBlocking | kCarriesAttempt, &evaluate_attempt_after_wake);

}  // namespace cairn::server
