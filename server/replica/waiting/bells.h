// Clients that are blocked on keys of several ranges. A leader takes nothing for them: it only rings when one of their
// keys changes. Pure.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "server/call/command_call.h"

namespace cairn::server {

class Bells {
 public:
  bool empty() const { return bells_.empty(); }
  bool any_rung() const { return !rung_.empty(); }

  // The call is a kListenStep. It takes the place of the client's earlier one, which rings.
  void add(const CommandCall& call, Instant until);
  void changed(std::string_view operations);
  void expire(Instant now);  // those ring whose time is over
  std::vector<OwnedCommand> take_rung() { return std::exchange(rung_, {}); }

 private:
  struct Bell {
    OwnedCommand command;
    std::vector<std::string> prefixes;
    Instant until = 0;
  };
  void ring(const std::string& client);

  std::map<std::string, Bell> bells_;                      // by client
  std::set<std::pair<std::string, std::string>> by_keys_;  // prefix of the key, client
  std::vector<OwnedCommand> rung_;
};

}  // namespace cairn::server
