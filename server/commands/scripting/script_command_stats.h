// A script counts the commands that it calls, for the statistics of its client's node. It also tells that node what it
// was denied, and what it has read for a tracking client.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/commands/command.h"
#include "server/commands/scripting/script_reads.h"

namespace cairn::server {

class ScriptCommandStats {
 public:
  struct Count {
    const CommandSpec* spec = nullptr;
    const SubcommandSpec* subcommand = nullptr;
    uint64_t calls = 0, failed = 0, rejected = 0;
  };

  struct Denials {
    static constexpr size_t kMax = 16;  // One script reports this many denials. Later ones are only counted as errors.
    std::string user;
    uint64_t session = 0;
    std::vector<std::pair<std::string, std::string>> each;  // The reason and the object of each denial, as in ACL LOG.
  };
  Denials denials;
  std::optional<ScriptReads> reads;

  // `ran`: the command has passed the checks of a script.
  void count_command(const Invocation& command, bool ran, std::string_view reply);
  // The session counts the script's reply. So an error that the script passes on is not counted here.
  void uncount_propagated_error(std::string_view reply);
  bool empty() const { return counts_.empty() && errors_.empty(); }

  const std::vector<Count>& counts() const { return counts_; }
  // Counts the errors by their first word.
  const std::map<std::string, uint64_t, std::less<>>& errors() const { return errors_; }

  std::string encode() const;
  static ScriptCommandStats decode(std::string_view bytes);  // It leaves out the commands that this build lacks.

 private:
  std::vector<Count> counts_;
  std::map<std::string, uint64_t, std::less<>> errors_;
  std::string last_error_;
};

}  // namespace cairn::server
