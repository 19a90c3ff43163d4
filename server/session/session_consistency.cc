// CAIRN.CONSISTENCY and CAIRN.WITH (docs/consistency.md).
#include <array>

#include "consensus/protocol.h"
#include "server/commands/messages/publish.h"
#include "server/session/own_commands.h"
#include "server/session/session.h"

namespace cairn::server {
namespace {
constexpr std::string_view kUnknownLevel =
    "ERR the consistency is one of DEFAULT, STRONG, ALL, QUORUM, LOCAL, THREE, TWO, ONE and SESSION";

void answer_consistency(const OwnCall& call) {
  if (call.argv.size() == 1) {
    call.reply.array(2);
    call.reply.bulk(to_string(call.client.reads));
    return call.reply.bulk(to_string(call.client.writes));
  }
  if (call.argv.size() > 3) return call.reply.error("ERR wrong number of arguments for 'cairn.consistency' command");
  const auto reads = parse_consistency(call.argv[1]), writes = parse_consistency(call.argv.back());
  if (!reads || !writes) return call.reply.error(kUnknownLevel);
  // Prefix rules may give the keys of this connection to any keyspace. Each command is checked again.
  for (const Consistency level : {*reads, *writes}) {
    const std::string_view refusal = consistency_refusal(consensus::protocol_of(call.client.selected.keyspace), level);
    if (!refusal.empty() && call.hub.keyspaces.rules.empty()) return call.reply.error(refusal);
  }
  call.client.reads = *reads;
  call.client.writes = *writes;
  call.reply.ok();
}

// One that is right never comes here: the session runs its command.
void refuse_with(const OwnCall& call) {
  if (!parse_consistency(call.argv[1])) return call.reply.error(kUnknownLevel);
  call.reply.error("ERR CAIRN.WITH stands once before a command; in a transaction only before EXEC");
}

constexpr std::array<OwnCommand, 2> kConsistencyAnswers{
    {{"CAIRN.CONSISTENCY", answer_consistency}, {"CAIRN.WITH", refuse_with}}};
}  // namespace

std::span<const OwnCommand> consistency_answers() { return kConsistencyAnswers; }

std::optional<Consistency> Session::prefixed_level(Argv argv) const {
  if (argv.size() < 3 || sink_.level() < kProtocolsLevel) return std::nullopt;
  const CommandSpec* inner = find_command(argv[2]);
  const SessionCommand kind = inner != nullptr ? inner->session : SessionCommand::kNone;
  if (kind == SessionCommand::kWith || (client_.transaction.open() && kind != SessionCommand::kExec))
    return std::nullopt;
  return parse_consistency(argv[1]);
}

ReplySlot Session::slot_for(const CommandSpec& spec, uint64_t sequence) {
  if (&spec == &kPublishCommand) return {client_.id, sequence, Consistency::kDefault};  // a message has no copies
  const bool writes = (spec.flags & kWrite) != 0;
  const Consistency level = with_.value_or(writes ? client_.writes : client_.reads);
  if (writes && level == Consistency::kOne) written_.add_early();
  return {client_.id, sequence, level};
}

}  // namespace cairn::server
