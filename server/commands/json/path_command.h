// What the JSON commands share: their arguments, and the two forms of their replies.
#pragma once

#include <functional>

#include "server/commands/json/document.h"

namespace cairn::server::json {

inline Error refusal(std::string text) { return {ErrorCode::kInvalidArgument, std::move(text)}; }
Error no_such_path_error(std::string_view path, std::string_view alternative = {});
inline constexpr std::string_view kNoSuchDocument = "ERR could not perform this operation on a key that doesn't exist";

// These charge the WorkBudget first, so a long argument is parsed in the background.
Result<Path> parse_json_path_argument(Call& call, std::string_view text);
Result<Parsed> parse_json_value_argument(Call& call, std::string_view text);
Result<int64_t> integer_argument(std::string_view text);
// Returns the argument `at`, which must be the last one, or the legacy path of the root if the command ends before.
Result<std::string_view> trailing_path_or_root(const Call& call, size_t at);
// Fails if a value of this depth would lie too deep at `place`.
Result<void> check_depth(const Place& place, size_t depth);

// A command that answers for each value that its path names. With a `$` path the reply is an array, with nil for each
// value that does not fit. With a legacy path it is one answer or an error.
struct PathCommand {
  enum class Missing : uint8_t { kError, kNil };

  std::string_view path;
  bool (*fits)(const Value&) = nullptr;  // Null: every value fits.
  std::string_view wanted = {};          // The name of the type that fits.
  // A command with an event writes. With a legacy path it changes all values that fit, and answers for the last.
  std::string_view event = {};
  Missing missing_path = Missing::kError;  // A legacy read answers this if its path names nothing.
  Missing missing_key = Missing::kError;   // A read answers this if the key is absent. With a legacy path it is nil.
  bool always_array = false;               // The reply has the form for `$` paths in any case.
};

struct Target {
  Document& document;
  const Value& value;
  const Place& place;
  std::vector<Edit>& edits;
  bool legacy;
};
// `answer` writes one reply, and adds the edits for its value. The document changes only if all answers succeed.
Result<void> run_command_on_path_matches(Call& call, const PathCommand& command,
                                         const std::function<Result<void>(Target&)>& answer);

void answer_double(Call& call, const Value& number);  // It is a bulk string in RESP2.

}  // namespace cairn::server::json
