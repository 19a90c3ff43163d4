#include "server/transfer/replay/code_replay.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/checksum.h"
#include "server/resp/error_texts.h"

namespace cairn::server::transfer {
namespace {
constexpr int kLostRepliesMax = 20;  // In a row, without progress between them.
}  // namespace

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

// Requires: `attempt` begins by fetching the libraries. An unanswered change may still take effect after that.
Result<void> CodeReplay::repeat_after_lost_reply(const std::function<Result<void>()>& attempt) {
  for (int lost = 0;;) {
    const LibraryHashes before = of_source_;
    Result<void> done = attempt();
    if (done || done.error().code != ErrorCode::kOutcomeUnknown) return done;
    lost = of_source_ == before ? lost + 1 : 1;
    if (lost == kLostRepliesMax) return Error{ErrorCode::kUnavailable, done.error().message};
  }
}

Result<void> CodeReplay::load_libraries(const LibraryTexts& libraries) {
  if (libraries.empty()) return {};
  return repeat_after_lost_reply([&] { return try_to_load_libraries(libraries); });
}

Result<void> CodeReplay::try_to_load_libraries(const LibraryTexts& libraries) {
  CAIRN_TRY(LibraryTexts present, fetch_libraries_and_forget_absent(libraries));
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

Result<void> CodeReplay::load_library(const std::string& name, const std::string& text, LibraryTexts& present) {
  if (present.contains(name) && present.at(name) == text) return {};
  // No two libraries may have a function of one name. After a restart, or from another shard, the cluster may already
  // have the library to which the source moves a function later. The later command loads it again.
  const std::multiset<std::string> functions = function_names_of(text);
  const auto is_needed = [&](const std::string& function) { return functions.contains(function); };
  for (auto next = present.begin(); next != present.end();) {
    const auto other = next++;
    const auto& [other_name, other_text] = *other;
    if (other_name != name && is_of_source(other_text) &&
        std::ranges::any_of(function_names_of(other_text), is_needed)) {
      CAIRN_TRY_VOID(delete_library(other_name, other_text));
      present.erase(other);
    }
  }
  const bool is_first_try = of_source_.insert(hash64(text)).second;
  CAIRN_TRY_VOID(save());
  if (!present.contains(name)) return add_library(name, text, is_first_try);
  CAIRN_TRY_VOID(change_library({"FUNCTION", "LOAD", "REPLACE", text}));
  of_source_.erase(hash64(present.at(name)));
  return save();
}

// An application may have taken the name since the cluster's libraries were fetched, so this sends no REPLACE. If the
// same text is there, the import can go on. The library is then the application's, unless an earlier try may have
// loaded it.
Result<void> CodeReplay::add_library(const std::string& name, const std::string& text, bool is_first_try) {
  Result<void> loaded = change_library({"FUNCTION", "LOAD", text});
  if (loaded || loaded.error().code == ErrorCode::kUnavailable || loaded.error().code == ErrorCode::kOutcomeUnknown)
    return loaded;
  if (is_first_try) {
    of_source_.erase(hash64(text));
    CAIRN_TRY_VOID(save());
  }
  CAIRN_TRY(const LibraryTexts present, fetch_libraries_and_forget_absent());
  return present.contains(name) && present.at(name) == text ? Result<void>() : loaded;
}

Result<void> CodeReplay::delete_libraries(std::optional<std::string_view> only) {
  if (of_source_.empty()) return {};
  return repeat_after_lost_reply([&] { return try_to_delete_libraries(only); });
}

Result<void> CodeReplay::try_to_delete_libraries(std::optional<std::string_view> only) {
  CAIRN_TRY(const LibraryTexts present, fetch_libraries_and_forget_absent());
  for (const auto& [name, text] : present) {
    if ((!only || name == *only) && is_of_source(text)) CAIRN_TRY_VOID(delete_library(name, text));
  }
  return {};
}

Result<void> CodeReplay::delete_library(const std::string& name, const std::string& text) {
  CAIRN_TRY_VOID(change_library({"FUNCTION", "DELETE", name}));
  of_source_.erase(hash64(text));
  return save();
}

// An application may have replaced or deleted a library of the source. If it loads that text again later, the library
// is its own. The texts in `loading` are not forgotten, because an unanswered LOAD of them may still be committing.
Result<LibraryTexts> CodeReplay::fetch_libraries_and_forget_absent(const LibraryTexts& loading) {
  CAIRN_TRY(LibraryTexts present, fetch_function_libraries(target_));
  LibraryHashes remaining;
  for (const LibraryTexts* libraries : {&std::as_const(present), &loading}) {
    for (const auto& [name, text] : *libraries) {
      if (is_of_source(text)) remaining.insert(hash64(text));
    }
  }
  if (remaining != of_source_) {
    of_source_ = std::move(remaining);
    CAIRN_TRY_VOID(save());
  }
  return present;
}

// A library that is gone already is no error, because an application may have deleted it too.
Result<void> CodeReplay::change_library(std::initializer_list<std::string_view> words) {
  Result<void> outcome;
  Request request{.runs_at_most_once = true};
  request.add_command(words).done = [&](std::string_view reply, bool repeated) {
    if (repeated) {
      outcome = Error{ErrorCode::kOutcomeUnknown, "the cluster has not confirmed a change of a library"};
    } else if (const auto parsed = flatten_reply(reply); !parsed && !is_error(reply, kNoSuchLibrary)) {
      outcome = parsed.error();
    }
    return Result<void>();
  };
  CAIRN_TRY_VOID(target_.send(0, std::move(request)));
  CAIRN_TRY_VOID(target_.wait_for_all_replies());
  return outcome;
}

Result<void> CodeReplay::send(const std::vector<std::string>& words) {
  CAIRN_TRY(const std::string reply, target_.send_and_await_reply(0, std::move(Request().add_command({}, words))));
  CAIRN_TRY_VOID(flatten_reply(reply));
  return {};
}

bool CodeReplay::is_of_source(const std::string& text) const { return of_source_.contains(hash64(text)); }

}  // namespace cairn::server::transfer
