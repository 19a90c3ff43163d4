#include "server/transfer/replay/code_replay.h"

#include <fmt/format.h>

#include <ranges>

#include "server/resp/error_texts.h"

namespace cairn::server::transfer {

Result<void> CodeReplay::replay_command(const Command& command) {
  const Result<void> done = replay_words(command.words);
  return done ? done : with_context(done.error(), command.describe_with_location());
}

Result<void> CodeReplay::replay_words(const std::vector<std::string>& words) {
  const auto is = [&](size_t at, std::string_view word) { return equals_ignoring_case(words[at], word); };
  if (!is(0, "FUNCTION")) return send(words);
  if (is(1, "FLUSH")) return delete_all();
  if (is(1, "DELETE")) return delete_library(words[2]);
  CAIRN_TRY(const LibraryTexts libraries, libraries_loaded_by(words));
  if (is(1, "RESTORE") && is(words.size() - 1, "FLUSH")) CAIRN_TRY_VOID(delete_all());
  CAIRN_TRY_VOID(claim(libraries));
  if (is(1, "RESTORE")) return send({"FUNCTION", "RESTORE", words[2], "REPLACE"});
  return send({"FUNCTION", "LOAD", "REPLACE", libraries.begin()->second});
}

Result<void> CodeReplay::claim(const LibraryTexts& libraries) {
  if (std::ranges::includes(of_source_, libraries | std::views::keys)) return {};
  CAIRN_TRY(const LibraryTexts present, fetch_function_libraries(target_));
  for (const auto& [name, text] : libraries) {
    if (of_source_.contains(name) || !present.contains(name) || present.at(name) == text) continue;
    return Error{ErrorCode::kInUse, fmt::format("another library {} exists in the cluster, and the source's would "
                                                "replace it. Load it under a new name, and FUNCTION DELETE this one",
                                                quote_and_truncate_name(name))};
  }
  of_source_.insert_range(libraries | std::views::keys);
  return save();
}

Result<void> CodeReplay::delete_all() {
  while (!of_source_.empty()) CAIRN_TRY_VOID(delete_library(auto(*of_source_.begin())));
  return {};
}

Result<void> CodeReplay::delete_library(const std::string& name) {
  if (!of_source_.contains(name)) return {};
  CAIRN_TRY_VOID(send({"FUNCTION", "DELETE", name}));
  of_source_.erase(name);
  return save();
}

// A library that is gone already is no error, because the command may have run before.
Result<void> CodeReplay::send(const std::vector<std::string>& words) {
  CAIRN_TRY(const std::string reply, target_.send_and_await_reply(0, std::move(Request().add_command({}, words))));
  if (!is_error(reply, kNoSuchLibrary)) CAIRN_TRY_VOID(flatten_reply(reply));
  return {};
}

}  // namespace cairn::server::transfer
