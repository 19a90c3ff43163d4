#include "server/transfer/library_texts.h"

#include <fmt/format.h>

#include "base/ascii.h"
#include "server/commands/dump/rdb_value.h"
#include "server/commands/scripting/function_libraries.h"
#include "server/lua/vm/engine.h"
#include "server/lua/vm/shebang.h"

namespace cairn::server::transfer {
namespace {

Result<LibraryTexts> name_libraries(const std::vector<std::string>& texts) {
  LibraryTexts libraries;
  for (const std::string& text : texts) {
    CAIRN_TRY(const lua::Library library, lua::load_library_for_validation(text));
    libraries[library.name] = lua::without_byte_order_mark(text);
  }
  return libraries;
}

Result<LibraryTexts> parse_function_dump(std::string_view dump) {
  const auto payload = rdb::verify_and_strip_dump_footer(dump);
  const auto texts =
      payload ? rdb::parse_function_dump_libraries(payload->body, FunctionLibraries::kBytesMax) : std::nullopt;
  if (!texts) return Error{ErrorCode::kUnsupported, "the result of FUNCTION DUMP is malformed"};
  return name_libraries(*texts);
}

}  // namespace

Result<LibraryTexts> fetch_function_libraries(Target& target) {
  CAIRN_TRY(const std::string reply, target.send_and_await_reply(0, {"FUNCTION", "DUMP"}));
  CAIRN_TRY(const std::vector<std::string> dump, flatten_reply(reply));
  return parse_function_dump(dump.empty() ? std::string_view() : dump[0]);
}

Result<LibraryTexts> libraries_loaded_by(std::span<const std::string> words) {
  if (!equals_ignoring_case(words[0], "FUNCTION")) return LibraryTexts();
  if (equals_ignoring_case(words[1], "RESTORE")) return parse_function_dump(words[2]);
  if (!equals_ignoring_case(words[1], "LOAD")) return LibraryTexts();
  // Before its release, Redis 7.0 named the engine and the library in the command.
  const std::string shebang = words.size() > 4 ? fmt::format("#!{} name={}\n", words[2], words[3]) : "";
  return name_libraries({shebang + words.back()});
}

bool flushes_libraries(std::span<const std::string> words) {
  const auto is = [&](size_t at, std::string_view word) { return equals_ignoring_case(words[at], word); };
  return is(0, "FUNCTION") && (is(1, "FLUSH") || (is(1, "RESTORE") && is(words.size() - 1, "FLUSH")));
}

std::multiset<std::string> function_names_of(std::string_view text) {
  std::multiset<std::string> names;
  if (const auto library = lua::load_library_for_validation(text)) {
    for (const lua::Function& function : library->functions) names.insert(ascii_lower(function.name));
  }
  return names;
}

}  // namespace cairn::server::transfer
