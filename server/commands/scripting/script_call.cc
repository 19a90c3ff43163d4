#include "server/commands/scripting/script_call.h"

#include "base/checksum.h"
#include "server/commands/key_access.h"
#include "server/commands/scripting/script_run.h"
#include "server/commands/transaction.h"
#include "server/resp/number.h"

namespace cairn::server {
namespace {
constexpr int kKeyCountAt = 3;
// All bits of the options are taken. No call has both of these, so together they say that a TrackedCall follows.
constexpr uint8_t kTrackedBits = ScriptCall::kFailed | ScriptCall::kSingleCommand;
// This stands in front of the prefixes. It would be the length of an empty one, which no rule has.
constexpr char kFollowsRulesMark = '\0';

EvalStatus evaluate_script(EvalContext& ctx, Argv argv) {
  const auto call = ScriptCall::parse(argv);
  if (!call) return fail(ctx, "ERR internal error: the script could not be read");
  if ((call->options & ScriptCall::kFailed) != 0) return fail(ctx, call->program.text);
  return run_script(ctx, *call);
}

constexpr CommandSpec internal_script_spec(std::string_view name, uint64_t flags) {
  CommandSpec spec = internal_command(name, -4, flags | kRunsScripts, &evaluate_script);
  spec.movable_keys = {MovableKeys::Kind::kCounted, kKeyCountAt};
  return spec;
}
}  // namespace

std::string ScriptCall::header() const {
  std::string out;
  out.reserve(3 + program.sha.size() + program.function.size());
  put_u8(out, tracked ? options | kTrackedBits : options);
  put_bytes(out, program.sha);
  put_bytes(out, program.function);
  if ((options & kRestricted) != 0) {
    put_bytes(out, rights.user);
    put_bytes(out, rights.selectors);
    put_varint(out, rights.session);
  }
  if (tracked) {
    for (const uint64_t number : {tracked->session, tracked->sequence, tracked->changes}) put_varint(out, number);
  }
  if (follows_rules) out += kFollowsRulesMark;
  return out += prefixes;
}

uint64_t ScriptCall::program_identity_hash() const {
  const bool tagged = !keys.empty() && keys.front().contains('{');
  return hash64(program.sha) + hash64(program.function) + (tagged ? 1 : 0);
}

bool ScriptCall::is_key_in_allowed_prefixes(std::string_view key) const {
  for (Decoder in(prefixes); in.ok() && !in.at_end();) {
    if (key.starts_with(in.bytes())) return in.ok();
  }
  return (options & kConfined) == 0;
}

std::optional<ScriptCall> ScriptCall::parse(Argv argv) {
  int64_t keys = 0;
  if (argv.size() <= kKeyCountAt || !parse_integer(argv[kKeyCountAt], keys)) return std::nullopt;
  const Argv rest = argv.subspan(kKeyCountAt + 1);
  Decoder in(argv[1]);
  ScriptCall call{in.u8(), {argv[kTextAt], in.bytes(), in.bytes()}};
  if ((call.options & kRestricted) != 0) call.rights = {in.bytes(), in.bytes(), in.varint()};
  if ((call.options & kTrackedBits) == kTrackedBits) {
    call.options &= static_cast<uint8_t>(~kTrackedBits);
    call.tracked = TrackedCall{in.varint(), in.varint(), in.varint()};
  }
  if (!in.ok() || static_cast<size_t>(keys) > rest.size()) return std::nullopt;
  call.prefixes = in.rest();
  call.follows_rules = call.prefixes.starts_with(kFollowsRulesMark);
  if (call.follows_rules) call.prefixes.remove_prefix(1);
  call.allows_oom = argv[0] == kScriptDeletingCommand.name;
  call.keys = rest.first(static_cast<size_t>(keys));
  call.arguments = rest.subspan(call.keys.size());
  if ((call.options & kSingleCommand) != 0 && call.arguments.empty()) return std::nullopt;
  return call;
}

void fill_in_script_text(std::vector<std::string_view>& words, ScriptTextsBySha& texts) {
  const auto call = ScriptCall::parse(words);
  if (call && !call->program.sha.empty())
    words[ScriptCall::kTextAt] = texts.try_emplace(call->program.sha, call->program.text).first->second;
}

bool is_internal_script_command(std::string_view name) {
  return name == kScriptCommand.name || name == kScriptDeletingCommand.name || name == kScriptReadingCommand.name;
}

const CommandSpec kScriptCommand = internal_script_spec("\x01SCRIPT", kWrite | kDenyOom);
const CommandSpec kScriptDeletingCommand = internal_script_spec("\x01SCRIPTDEL", kWrite);
const CommandSpec kScriptReadingCommand = internal_script_spec("\x01SCRIPTGET", kReadOnly);
const CommandSpec kKillScriptsCommand = internal_command("\x01KILLSCRIPTS", 1, kReadOnly, nullptr);

}  // namespace cairn::server
