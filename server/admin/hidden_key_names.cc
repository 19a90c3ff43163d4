#include "server/admin/hidden_key_names.h"

#include <re2/re2.h>

#include <nlohmann/json.hpp>

namespace cairn::server {
namespace {

void hide_key_names_in(nlohmann::json& value) {
  if (value.is_structured()) {
    for (nlohmann::json& item : value) hide_key_names_in(item);
  }
  if (!value.is_string()) return;
  // The forms of describe_key_in_database(), sharding::quoted() and transfer::Key::describe_with_location(). The first
  // two escape every quotation mark in a name. The third escapes nothing, so its pattern takes the longest match.
  static const RE2 kInDatabase(R"re("[^"]*"(?:\.\.\.)?( in database \d))re", RE2::Latin1);
  static const RE2 kQuoted(
      R"re((\bkey |the series |prefix "[^"]*"[^"]*, such as )"[^"]*"(?:\.\.\.)?(?: and "[^"]*"(?:\.\.\.)?)?)re",
      RE2::Latin1);
  static const RE2 kWithLocation(R"re((?s)\bkey '.*'(?:\.\.\.)? of database )re", RE2::Latin1);
  auto& text = value.get_ref<std::string&>();
  RE2::GlobalReplace(&text, kWithLocation, "key (hidden) of database ");
  RE2::GlobalReplace(&text, kInDatabase, R"((hidden)\1)");
  RE2::GlobalReplace(&text, kQuoted, R"(\1(hidden))");
}

}  // namespace

bool may_name_keys_in_messages(std::string_view path) {
  if (path.starts_with("/v1/keyspaces")) return !path.contains("}/") || path.ends_with("/convert");
  return path == "/v1/cluster" || path.starts_with("/v1/jobs") || path.starts_with("/v1/backup") ||
         path.starts_with("/v1/balancer");
}

std::string without_key_names(std::string json_text) {
  if (!json_text.contains("\\\"") && !json_text.contains("key '")) return json_text;
  nlohmann::json document = nlohmann::json::parse(json_text, nullptr, false);
  if (document.is_discarded()) return json_text;
  hide_key_names_in(document);
  return document.dump() + "\n";
}

}  // namespace cairn::server
