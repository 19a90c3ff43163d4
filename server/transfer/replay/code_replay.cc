#include "server/transfer/replay/code_replay.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/checksum.h"
#include "server/resp/error_texts.h"

namespace cairn::server::transfer {

Result<void> CodeReplay::load_libraries_and_scripts(const Plan& plan) {
  CAIRN_TRY_VOID(load_libraries(plan.libraries));
  for (const std::string& text : plan.scripts) {
    const Result<void> done = send({"SCRIPT", "LOAD", text});
    if (!done) return with_context(done.error(), "script " + quote_and_truncate_name(text));
  }
  return {};
}

Result<void> CodeReplay::replay_command(const Command& command) {
  const Result<void> done = replay_words(command.words);
  return done ? done : with_context(done.error(), command.describe_with_location());
}

Result<void> CodeReplay::replay_words(const std::vector<std::string>& words) {
  const auto is = [&](size_t at, std::string_view word) { return equals_ignoring_case(words[at], word); };
  if (!is(0, "FUNCTION")) return send(words);
  if (is(1, "DELETE")) return delete_libraries(words[2]);
  CAIRN_TRY(const LibraryTexts libraries, libraries_loaded_by(words));
  if (flushes_libraries(words)) CAIRN_TRY_VOID(delete_libraries());
  return load_libraries(libraries);
}

Result<void> CodeReplay::load_libraries(const LibraryTexts& libraries) {
  if (libraries.empty()) return {};
  CAIRN_TRY(const LibraryTexts present, fetch_function_libraries(target_));
  for (const auto& [name, text] : libraries) {
    if (!present.contains(name) || present.at(name) == text || is_of_source(present.at(name))) continue;
    return Error{ErrorCode::kInUse,
                 fmt::format("another library {} exists in the cluster, and the source's would replace it. Remove it "
                             "with FUNCTION DELETE, or give it and its functions other names",
                             quote_and_truncate_name(name))};
  }
  for (const auto& [name, text] : libraries) {
    const Result<void> done = load_library(name, text, present);
    if (!done) return with_context(done.error(), "library " + name);
  }
  return {};
}

Result<void> CodeReplay::load_library(const std::string& name, const std::string& text, const LibraryTexts& present) {
  if (present.contains(name) && present.at(name) == text) return {};
  // No two libraries may have a function of one name. After a restart, or from another shard, the cluster may already
  // have the library to which the source moves a function later. The later command loads it again.
  const std::set<std::string> functions = function_names_of(text);
  const auto is_needed = [&](const std::string& function) { return functions.contains(function); };
  for (const auto& [other, other_text] : present) {
    if (other != name && is_of_source(other_text) && std::ranges::any_of(function_names_of(other_text), is_needed))
      CAIRN_TRY_VOID(delete_library(other, other_text));
  }
  of_source_.insert(hash64(text));
  CAIRN_TRY_VOID(save());
  if (!present.contains(name)) return add_library(name, text);
  CAIRN_TRY_VOID(send({"FUNCTION", "LOAD", "REPLACE", text}));
  of_source_.erase(hash64(present.at(name)));
  return save();
}

// An application may have taken the name since the cluster's libraries were fetched, so this sends no REPLACE. A
// request that was sent twice then fails, although the library is there.
Result<void> CodeReplay::add_library(const std::string& name, const std::string& text) {
  Result<void> loaded = send({"FUNCTION", "LOAD", text});
  if (loaded || loaded.error().code == ErrorCode::kUnavailable) return loaded;
  CAIRN_TRY(const LibraryTexts present, fetch_function_libraries(target_));
  if (present.contains(name) && present.at(name) == text) return {};
  of_source_.erase(hash64(text));
  CAIRN_TRY_VOID(save());
  return loaded;
}

Result<void> CodeReplay::delete_libraries(std::optional<std::string_view> only) {
  if (of_source_.empty()) return {};
  CAIRN_TRY(const LibraryTexts present, fetch_function_libraries(target_));
  for (const auto& [name, text] : present) {
    if ((!only || name == *only) && is_of_source(text)) CAIRN_TRY_VOID(delete_library(name, text));
  }
  return {};
}

Result<void> CodeReplay::delete_library(const std::string& name, const std::string& text) {
  CAIRN_TRY_VOID(send({"FUNCTION", "DELETE", name}));
  of_source_.erase(hash64(text));
  return save();
}

// A library that is gone already is no error, because the request may have been sent twice.
Result<void> CodeReplay::send(const std::vector<std::string>& words) {
  CAIRN_TRY(const std::string reply, target_.send_and_await_reply(0, std::move(Request().add_command({}, words))));
  if (!is_error(reply, kNoSuchLibrary)) CAIRN_TRY_VOID(flatten_reply(reply));
  return {};
}

bool CodeReplay::is_of_source(const std::string& text) const { return of_source_.contains(hash64(text)); }

}  // namespace cairn::server::transfer
