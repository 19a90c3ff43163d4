// Keys whose rows were written under another name or in another range. What a range has numbered must stay apart from
// what the next one numbers, so the test writes to such keys again.
#pragma once

#include <set>
#include <string>

#include "test/sim/crossing/judge.h"

namespace cairn::sim::crossing {

// All commands go to both clusters, through the judge. Requires: nothing happens to the subject meanwhile.
class MovedKeys {
 public:
  MovedKeys(Stage& stage, Judge& judge) : stage_(stage), judge_(judge) {}

  // The key is written in another slot, and comes back by RENAME, COPY or RESTORE.
  void send_abroad(Line& line, const std::string& key);
  // Remembers the keys that the commands may move. With `all`, their range moves them.
  void note(const Commands& commands, bool all);
  bool empty() const { return keys_.empty(); }
  void write_again(Line& line);

 private:
  void move(Line& line, const std::string& from, const std::string& to);
  void grow(Line& line, const std::string& key);
  uint64_t versions_behind(const std::string& key);

  Stage& stage_;
  Judge& judge_;
  std::set<std::string> keys_;
};

}  // namespace cairn::sim::crossing
