// The command line as data. Parsing, help, the manual page and completion all follow from a table of these.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace cairn::server {

struct CliArgument {
  std::string_view name;   // "--port" for an option, "range" for a positional argument
  std::string_view value;  // how help shows the value, such as "N"; empty: a flag
  std::string_view help;
  bool required = false;
  bool many = false;                           // it may come more than once, or take all further words
  std::vector<std::string_view> choices = {};  // empty: any value
};

// What the user has typed for one command.
struct CliInput {
  std::map<std::string, std::vector<std::string>, std::less<>> given;  // by the name of the argument
  std::vector<std::pair<std::string, std::string>> settings;           // --KEY=VALUE, where the command takes them

  bool has(std::string_view name) const { return given.contains(name); }
  std::string text(std::string_view name, std::string_view otherwise = {}) const {
    const auto found = given.find(name);
    return found == given.end() || found->second.empty() ? std::string(otherwise) : found->second.back();
  }
};

struct CliCommand {
  std::string_view name;  // such as "demo" or "node drain"
  std::string_view summary;
  std::vector<CliArgument> arguments = {};
  bool takes_settings = false;
  std::function<int(const CliInput&)> run = {};  // gives the exit code; none: this is the heading of a group
  // Options that the command refuses because their setting can never be changed.
  std::vector<std::string_view> fixed = {};
};

using CliTable = std::vector<CliCommand>;

}  // namespace cairn::server
