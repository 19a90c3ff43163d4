#include "server/cli/parts/secret_arguments.h"

#include <algorithm>

#include "config/node_config.h"

namespace cairn::server {
namespace {

// The body of a request and the rules of a user may have passwords.
bool takes_secret_value(std::string_view name) {
  if (name == "--body" || name == "--rules") return true;
  const config::KeySpec* key = config::find_key(name.substr(name.starts_with("--") ? 2 : 0));
  return key != nullptr && key->kind == config::KeyKind::kSecret;
}

void mask_characters(std::string& word, size_t from, size_t to) { word.replace(from, to - from, to - from, '*'); }

// No command accepts a password in a URL, but people type it before they learn that. It may have any character.
void mask_url_password(std::string& word) {
  const size_t scheme = word.find("://"), at = word.rfind('@');
  if (scheme == std::string::npos || at == std::string::npos) return;
  if (const size_t colon = word.find(':', scheme + 1); colon < at) mask_characters(word, colon + 1, at);
}

}  // namespace

std::vector<std::string> with_secrets_masked(std::vector<std::string> words) {
  // `cairnd trace` runs any command of a client, such as ACL SETUSER.
  const bool is_client_command = !words.empty() && words.front() == "trace";
  bool is_secret = false;
  for (std::string& word : words) {
    const size_t equals = word.find('=');
    const bool names_secret = takes_secret_value(std::string_view(word).substr(0, equals));
    const bool next_is_secret =
        is_client_command || (names_secret && equals == std::string::npos && word.starts_with("--"));
    if (is_secret) mask_characters(word, 0, word.size());
    if (names_secret && equals != std::string::npos) mask_characters(word, equals + 1, word.size());
    mask_url_password(word);
    is_secret = next_is_secret;
  }
  return words;
}

}  // namespace cairn::server
