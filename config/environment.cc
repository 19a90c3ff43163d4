// Variables of the environment and flags of the command line.
#include <algorithm>
#include <cctype>
#include <map>
#include <utility>

#include "config/sources.h"
#include "config/text.h"

namespace cairn::config {
namespace {

constexpr std::string_view kPrefix = "CAIRN_";

std::string environment_variable_name(std::string_view key) {
  std::string name(kPrefix);
  for (const char c : key) {
    if (c == '.') {
      name += "__";
    } else {
      name.push_back(static_cast<char>(std::toupper(static_cast<unsigned char>(c))));
    }
  }
  return name;
}

// An environment variable that Cairn recognizes.
struct Variable {
  const KeySpec* key = nullptr;
  bool file = false;  // names a file that has the value
};

std::map<std::string, Variable> known_variables() {
  std::map<std::string, Variable> all;
  for (const KeySpec& key : key_specs()) {
    all[environment_variable_name(key.name)] = {&key, false};
    if (key.kind == KeyKind::kSecret) all[environment_variable_name(key.name) + "_FILE"] = {&key, true};
  }
  return all;
}

std::string uppercase_without_underscores(std::string_view name) {
  std::string out;
  for (const char c : name) {
    if (c != '_') out.push_back(static_cast<char>(std::toupper(static_cast<unsigned char>(c))));
  }
  return out;
}

// Other programs also use the prefix: Kubernetes sets CAIRN_PORT for a service named `cairn`. So an unknown variable is
// an error only if it looks like a misspelled setting.
void report_if_misspelled_variable(NodeConfig& config, const std::string& name,
                                   const std::map<std::string, Variable>& known) {
  std::vector<std::string> names;
  std::string meant;
  for (const auto& [candidate, variable] : known) {
    names.push_back(candidate);
    if (uppercase_without_underscores(candidate) == uppercase_without_underscores(name)) meant = candidate;
  }
  size_t distance = 0;
  const std::string near = nearest(name, names, distance);
  constexpr size_t kSlips = 2;
  if (meant.empty() && distance > kSlips && name.find("__", kPrefix.size()) != std::string::npos) {
    for (const std::string& candidate : names) {
      if (name.starts_with(candidate)) meant = candidate;  // A known name with extra characters.
    }
  }
  if (meant.empty() && (distance <= kSlips || name.find("__", kPrefix.size()) != std::string::npos)) meant = near;
  if (meant.empty()) return;
  doubt(config, invalid("environment " + visible(name), "no key has this variable; the nearest one is " + meant));
}

// Handles a NAME_FILE variable: sets the secret to the first line of that file.
Result<void> set_secret_from_file(NodeConfig& config, std::string_view key, const std::string& path,
                                  const std::string& where) {
  const auto text = read_text(path);
  const std::string file = "'" + visible(path) + "' ";
  if (!text) return invalid(where, file + text.error().message);
  if (text->empty()) return invalid(where, file + "is empty");
  const std::string first = text->substr(0, text->find('\n'));
  if (first.empty()) doubt(config, invalid(where, file + "begins with an empty line"));
  return set_key(config, key, first, where);
}

Result<void> set_key_checking_quotes(NodeConfig& config, std::string_view key, const std::string& value,
                                     const std::string& where) {
  if (has_typographic_quotes(value)) {
    doubt(config, invalid(where, "the value is in typographic quotes, which are a part of it; take them away"));
  }
  return set_key(config, key, value, where);
}

// systemd and `docker run --env-file` keep a comment that follows a value, and Compose keeps one that follows a tab.
// Behind a value in quotes, systemd drops the space before the comment.
// Docker and Compose also keep a carriage return that does not come before a line feed. The other kinds of settings
// reject such a value when they parse it. The message must not show the value, which may be a secret.
void report_env_file_leftovers(NodeConfig& config, const KeySpec& key, std::string_view value,
                               const std::string& name) {
  if (key.kind != KeyKind::kSecret && key.kind != KeyKind::kText) return;
  const std::string where = "environment " + name;
  const std::string otherwise = key.kind == KeyKind::kSecret
                                    ? "If that is intended, name a file with the secret in " + name + "_FILE"
                                    : "If that is intended, set it in the configuration file";
  if (value.contains('\r')) {
    doubt(config, invalid(where, "the value contains a carriage return; save the env file with LF line endings"));
  } else if (value.contains(" #") || value.contains("\t#") || value.contains("# ")) {
    doubt(config, invalid(where,
                          "the value includes what looks like a comment ('#' beside a space or tab); move the "
                          "comment to a line of its own. " +
                              otherwise));
  }
}

}  // namespace

Result<void> read_environment(NodeConfig& config, const Settings& variables) {
  const auto known = known_variables();
  std::map<const KeySpec*, std::string> taken;
  for (const auto& [name, value] : variables) {
    if (!name.starts_with(kPrefix)) continue;
    const auto found = known.find(name);
    if (found == known.end()) {
      report_if_misspelled_variable(config, name, known);
      continue;
    }
    const std::string where = "environment " + name;
    const Variable& variable = found->second;
    const std::string other = std::exchange(taken[variable.key], name);
    if (!other.empty()) doubt(config, invalid(where, "is set together with " + other + "; take one of them away"));
    if (!variable.file) report_env_file_leftovers(config, *variable.key, value, name);
    CAIRN_TRY_VOID(
        (variable.file ? set_secret_from_file : set_key_checking_quotes)(config, variable.key->name, value, where));
  }
  return {};
}

Result<void> read_flags(NodeConfig& config, const Settings& flags) {
  for (const auto& [name, value] : flags) {
    const std::string where = "flag --" + visible(name);
    if (find_key(name) == nullptr) return unknown_key(where, name);
    CAIRN_TRY_VOID(set_key_checking_quotes(config, name, value, where));
  }
  return {};
}

}  // namespace cairn::config
