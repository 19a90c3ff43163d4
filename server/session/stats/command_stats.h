// Calls, times and errors by command, for INFO, LATENCY HISTOGRAM and the metrics page.
#pragma once

#include <algorithm>
#include <array>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "base/metrics.h"
#include "server/commands/command.h"
#include "server/commands/scripting/script_command_stats.h"
#include "server/session/stats/command_latency.h"
#include "server/session/stats/latency.h"

namespace cairn::server {

// Owned by the node, shared by its sessions. Thread safety: read on any thread, changed on the range loop.
struct CommandStats {
  static constexpr size_t kCommandsMax = 512;
  static constexpr size_t kSubcommandsMax = 512;
  static constexpr size_t kErrorKindsMax = 128, kErrorKindBytesMax = 128;
  struct Entry {
    Counter calls;                            // that passed the checks of name, arity and authentication
    Counter rejected;                         // that did not
    Counter failed;                           // answered with an error
    Counter us;                               // their own time, all calls together; 0 while nothing is timed
    std::unique_ptr<LatencyHistogram> times;  // null: none yet
  };
  // By position in command_table(), then by position in subcommand_table().
  std::array<Entry, kCommandsMax + kSubcommandsMax> by_command;
  Counter unknown;                                      // commands that do not exist
  Counter commands;                                     // all, as INFO's total_commands_processed
  Counter commit_waits;                                 // writes of ranges that this node leads
  Counter commit_wait_us;                               // from the end of their evaluation to their reply
  Counter error_replies;                                // as INFO's total_error_replies
  std::map<std::string, uint64_t, std::less<>> errors;  // by their first word
  CommandTimes times;                                   // by CommandFamilies; reset() leaves them alone

  Entry& of(const CommandSpec& spec, const SubcommandSpec* subcommand = nullptr) {
    return by_command[place(spec, subcommand)];
  }
  const Entry& of(const CommandSpec& spec, const SubcommandSpec* subcommand = nullptr) const {
    return by_command[place(spec, subcommand)];
  }
  void took(Entry& entry, Duration time, bool histogram) {
    entry.us.add_owned(time / kMicrosecond);
    if (!histogram) return;
    if (!entry.times) entry.times = std::make_unique<LatencyHistogram>();
    entry.times->record(time);
  }
  // `reply`: an error as it is sent, "-ERR ...". A kind beyond kErrorKindsMax is only counted in the sum.
  void count_error(std::string_view reply) {
    if (reply.starts_with('!')) reply.remove_prefix(std::min(reply.size(), reply.find('\n')));
    reply.remove_prefix(reply.empty() ? 0 : 1);
    count_errors(reply.substr(0, reply.find_first_of(" \r\n")), 1);
  }
  void count_errors(std::string_view kind, uint64_t number) {
    error_replies.add(number);
    // A script chooses its own kinds, and they become names of INFO's fields.
    std::string name(kind.substr(0, kErrorKindBytesMax));
    std::ranges::replace_if(
        name, [](char c) { return c == ':' || c == '#' || c == '\r' || c == '\n'; }, '_');
    if (errors.size() < kErrorKindsMax || errors.contains(name)) errors[name] += number;
  }
  // Their time is that of their script.
  void count_script_calls(const ScriptCommandStats& script) {
    for (const ScriptCommandStats::Count& count : script.counts()) {
      Entry& entry = of(*count.spec, count.subcommand);
      entry.calls.add_owned(count.calls);
      entry.failed.add_owned(count.failed);
      entry.rejected.add_owned(count.rejected);
      commands.add_owned(count.calls);
    }
    for (const auto& [kind, number] : script.errors()) count_errors(kind, number);
  }
  void reset() {
    for (Entry& entry : by_command) {
      entry.calls.set(0);
      entry.rejected.set(0);
      entry.failed.set(0);
      entry.us.set(0);
      entry.times.reset();
    }
    unknown.set(0);
    commands.set(0);
    commit_waits.set(0);
    commit_wait_us.set(0);
    error_replies.set(0);
    errors.clear();
  }

 private:
  static size_t place(const CommandSpec& spec, const SubcommandSpec* subcommand) {
    if (subcommand == nullptr) return static_cast<size_t>(&spec - command_table().data());
    return kCommandsMax + static_cast<size_t>(subcommand - subcommand_table().data());
  }
};

}  // namespace cairn::server
