#include "server/cli/parts/service_environment.h"

#include <fmt/format.h>
#include <re2/re2.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <ranges>

extern char** environ;

namespace cairn::server {
namespace {

constexpr size_t kEnvironmentFileBytesMax = 1u << 20;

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

ServiceEnvironment read_plain_assignments(std::string_view text) {
  // A comment that ends with a backslash takes in the next line, but only before systemd 254.
  static const RE2 kComment(R"re([ \t]*(?:[#;](?:.*[^\\])?)?)re", RE2::Latin1);
  static const RE2 kAssignment(R"re([ \t]*(\w+)[ \t]*=[ \t]*(?:'([^']*)'|"([^"\\]*)"|([^'"\\ \t][^\\]*?)?)[ \t]*)re",
                               RE2::Latin1);
  ServiceEnvironment read;
  size_t number = 0;
  for (const auto line : std::views::split(text, '\n')) {
    ++number;
    for (const auto part : std::views::split(line, '\r')) {  // For systemd, a carriage return also ends a line.
      const std::string content(part.begin(), part.end());
      std::string name, in_single_quotes, in_double_quotes, bare;
      if (RE2::FullMatch(content, kAssignment, &name, &in_single_quotes, &in_double_quotes, &bare)) {
        std::erase_if(read.variables, [&](const auto& variable) { return variable.first == name; });  // the last holds
        read.variables.emplace_back(name, in_single_quotes + in_double_quotes + bare);
      } else if (read.unclear.empty() && !RE2::FullMatch(content, kComment)) {
        read.unclear = fmt::format(
            "line {} may not mean to systemd what it seems to. Write NAME=VALUE, or NAME='VALUE' if the value has a "
            "backslash, with no `export` or byte order mark before it and no comment behind it",
            number);
      }
    }
  }
  return read;
}

ServiceEnvironment service_environment(Variables own, const std::string& config_file) {
  ServiceEnvironment found{std::move(own)};
  if (config_file.empty()) return found;
  const std::string path = (std::filesystem::absolute(config_file).parent_path() / "cairn.env").string();
  errno = 0;
  std::ifstream in(path);
  if (!in) {
    if (errno == EACCES) found.unreadable = path;
    return found;
  }
  std::string text(kEnvironmentFileBytesMax + 1, '\0');
  text.resize(static_cast<size_t>(in.read(text.data(), std::ssize(text)).gcount()));
  const ServiceEnvironment read = text.size() > kEnvironmentFileBytesMax
                                      ? ServiceEnvironment{.variables = {}, .unclear = "it is larger than 1 MiB"}
                                      : read_plain_assignments(text);
  if (!read.unclear.empty()) found.unclear = path + ": " + read.unclear;
  for (const auto& [name, value] : read.variables) {
    if (name.starts_with("CAIRN_") && !has_environment_variable(found.variables, name))
      found.variables.emplace_back(name, value);
  }
  return found;
}

}  // namespace cairn::server
