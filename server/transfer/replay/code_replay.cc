#include "server/transfer/replay/code_replay.h"

#include <fmt/format.h>

#include <ranges>

#include "server/resp/error_texts.h"

namespace cairn::server::transfer {
namespace {

// Returns the reply. A library that is gone already is no error, because the command may have run before.
Result<std::vector<std::string>> send_code_command(Target& target, const std::vector<std::string>& words) {
  CAIRN_TRY(const std::string reply, target.send_and_await_reply(0, std::move(Request().add_command({}, words))));
  if (is_error(reply, kNoSuchLibrary)) return std::vector<std::string>();
  return flatten_reply(reply);
}

Result<void> replay_code_words(Target& target, std::vector<std::string> words, LibraryNames& of_source) {
  const auto is = [&](size_t at, std::string_view word) { return equals_ignoring_case(words[at], word); };
  if (is(0, "FUNCTION") && is(1, "FLUSH")) return delete_libraries(target, of_source);
  if (is(0, "FUNCTION") && is(1, "LOAD")) {
    if (words.size() > 4)  // Before its release, Redis 7.0 named the engine and the library here.
      words.back().insert(0, fmt::format("#!{} name={}\n", words[2], words[3]));
    CAIRN_TRY(const auto name, send_code_command(target, {"FUNCTION", "LOAD", "REPLACE", words.back()}));
    of_source.insert_range(name);
    return {};
  }
  if (is(1, "DELETE")) of_source.erase(words.back());
  if (is(1, "RESTORE")) {
    CAIRN_TRY(const auto libraries, parse_function_dump(words[2]));
    if (is(words.size() - 1, "FLUSH")) CAIRN_TRY_VOID(delete_libraries(target, of_source));
    of_source.insert_range(libraries | std::views::keys);
    words = {"FUNCTION", "RESTORE", words[2], "REPLACE"};
  }
  CAIRN_TRY_VOID(send_code_command(target, words));
  return {};
}

}  // namespace

Result<void> delete_libraries(Target& target, LibraryNames& names) {
  for (const std::string& name : names) CAIRN_TRY_VOID(send_code_command(target, {"FUNCTION", "DELETE", name}));
  names.clear();
  return {};
}

Result<void> replay_code_command(Target& target, const Command& command, LibraryNames& of_source) {
  const Result<void> done = replay_code_words(target, command.words, of_source);
  return done ? done : with_context(done.error(), command.describe_with_location());
}

}  // namespace cairn::server::transfer
