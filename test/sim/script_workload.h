// Scripts that use keys which they do not name, beside plain commands on these keys, and subscribers of their messages.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "test/sim/client.h"

namespace cairn::sim {

// Every write appends a token of its own to some strings. A script does that by GET and SET, so it loses the tokens of
// others unless it is isolated.
class ScriptWorkload {
 public:
  explicit ScriptWorkload(World& world) : world_(world) {}

  void drive(SimClient& client);  // these two until stop()
  void listen(SimClient& client);
  void stop() { stopping_ = true; }
  // After the healing. The problems are complete when the client is idle again.
  void read_back(SimClient& client);
  const std::vector<std::string>& problems() const { return problems_; }

 private:
  struct Write {
    size_t copies = 0;  // strings that get the token
    std::string reply = {};
    bool heard = false;
  };

  void act(SimClient& client);
  void check(std::string_view strings);

  World& world_;
  std::map<std::string, Write> writes_;  // by token
  std::set<std::pair<const SimClient*, std::string>> heard_;
  bool stopping_ = false;
  std::vector<std::string> problems_;
};

}  // namespace cairn::sim
