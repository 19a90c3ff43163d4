#include "server/cli/parts/service_environment.h"

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "base/text.h"

extern char** environ;

namespace cairn::server {
namespace {

bool has_environment_variable(const Variables& variables, std::string_view name) {
  return std::ranges::any_of(variables, [&](const auto& variable) { return variable.first == name; });
}

}  // namespace

Variables process_environment() {
  Variables variables;
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string text = *entry;
    const size_t equals = text.find('=');
    if (equals != std::string::npos && text.starts_with("CAIRN_")) {
      variables.emplace_back(text.substr(0, equals), text.substr(equals + 1));
    }
  }
  return variables;
}

Variables parse_environment_file(std::string_view text) {
  Variables variables;
  std::string with_line_feeds(text);
  std::ranges::replace(with_line_feeds, '\r', '\n');  // For systemd, a carriage return also ends a line.
  std::istringstream lines{with_line_feeds};
  for (std::string raw; std::getline(lines, raw);) {
    const std::string_view line = trimmed(raw);
    const size_t equals = line.find('=');
    if (line.empty() || line.front() == '#' || line.front() == ';' || equals == std::string_view::npos) continue;
    const std::string_view name = trimmed(line.substr(0, equals));
    std::string_view value = trimmed(line.substr(equals + 1));
    const bool quoted =
        value.size() >= 2 && value.front() == value.back() && (value.front() == '"' || value.front() == '\'');
    if (quoted) value = value.substr(1, value.size() - 2);
    std::erase_if(variables, [&](const auto& variable) { return variable.first == name; });  // the last one holds
    variables.emplace_back(name, value);
  }
  return variables;
}

ServiceEnvironment service_environment(Variables own, const std::string& config_file) {
  ServiceEnvironment found{std::move(own), {}};
  if (config_file.empty()) return found;
  const std::string path = (std::filesystem::absolute(config_file).parent_path() / "cairn.env").string();
  errno = 0;
  std::ifstream in(path);
  if (!in) {
    if (errno == EACCES) found.unreadable = path;
    return found;
  }
  std::stringstream text;
  text << in.rdbuf();
  for (auto& [name, value] : parse_environment_file(text.str())) {
    if (name.starts_with("CAIRN_") && !has_environment_variable(found.variables, name))
      found.variables.emplace_back(name, value);
  }
  return found;
}

}  // namespace cairn::server
