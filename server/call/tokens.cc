#include "server/call/tokens.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/checksum.h"
#include "server/commands/collection/wait.h"
#include "server/commands/keys.h"
#include "server/lua/vm/engine.h"

namespace cairn::server {
namespace {

std::optional<std::string_view> first_of_keys(const CommandSpec& spec, Argv argv) {
  std::optional<std::string_view> first;
  if (spec.place != CommandPlace::kConnection && spec.place != CommandPlace::kHome)  // channels are no keys
    for_each_key(spec, argv, [&](std::string_view key) { first = first.value_or(key); });
  return first;
}

// A client that gets NOSCRIPT from another node sends EVAL in place of EVALSHA, so both stand for the script's SHA-1.
uint64_t mix_command_into_fingerprint(uint64_t sum, const CommandSpec& spec, Argv argv) {
  std::string_view name = spec.name;
  Argv rest = argv.subspan(1);
  if (spec.place == CommandPlace::kScript && spec.form != CommandForm::kFunction) {
    std::string sha = spec.form == CommandForm::kScriptBySha ? std::string(argv[1]) : lua::sha1_hex(argv[1]);
    for (char& digit : sha) digit = digit >= 'A' && digit <= 'F' ? static_cast<char>(digit - 'A' + 'a') : digit;
    sum = hash64(sha, sum);
    name = (spec.flags & kReadOnly) != 0 ? "EVAL_RO" : "EVAL";
    rest = rest.subspan(1);
  }
  sum = hash64(name, sum + argv.size());
  for (const std::string_view word : rest) sum = hash64(word, sum);
  return sum;
}

}  // namespace

std::string token_usage_error(std::string_view token, const Invocation& command, bool in_transaction) {
  if (std::string error = token_name_error(token); !error.empty()) return error;
  const CommandSpec& spec = *command.spec;
  if (spec.session == SessionCommand::kExec) return {};
  if (in_transaction) return "ERR in a transaction CAIRN.ONCE stands only before EXEC";
  const auto because = [&](std::string_view reason) {
    return fmt::format("ERR {} cannot have a token: {}", spec.name, reason);
  };
  if (spec.place == CommandPlace::kEverywhere || spec.place == CommandPlace::kWalk)
    return because("it concerns all keys");
  if (!first_of_keys(spec, command.argv)) return because("it reads or writes no key that it names");
  return parse_blocking_wait(spec, command.argv) ? because("it blocks; use its form that does not") : "";
}

std::optional<Token> token_of(std::string_view name, Argv commands, bool bare) {
  std::optional<std::string_view> key;
  uint64_t fingerprint = bare ? 1 : 0;
  std::vector<std::string_view> words;
  for (const std::string_view command : commands) {
    const CommandSpec* spec = read_words(command, words) && !words.empty() ? find_command(words[0]) : nullptr;
    if (spec == nullptr) return std::nullopt;
    if (!key) key = first_of_keys(*spec, words);
    if (const Invocation queued = look_up(words); !key && (queued.flags() & kInRange) != 0)  // MEMORY USAGE
      for_each_key(key_positions(*queued.subcommand), words, [&](std::string_view name_of_key) { key = name_of_key; });
    fingerprint = mix_command_into_fingerprint(fingerprint, *spec, words);
  }
  return key ? std::optional(Token{*key, name, fingerprint, bare}) : std::nullopt;
}

}  // namespace cairn::server
