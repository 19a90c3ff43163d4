// Sends the commands of the workload, and says by the reply what became of them.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "test/sim/client.h"

namespace cairn::sim::transactions {

using Words = std::vector<std::string>;

class Requests {
 public:
  // The reply is empty if the connection has broken.
  using Done = std::function<void(Outcome, std::string_view reply)>;

  // The client must be connected. It does not wait for earlier replies.
  void send(SimClient& client, const Words& command, bool writes, Done done);
  void send_exec(SimClient& client, const std::vector<Words>& commands, bool writes, Done done);
  void complain(std::string problem) { problems_.push_back(std::move(problem)); }

  uint64_t sent() const { return sent_; }
  uint64_t answered() const { return answered_; }
  const std::map<std::string, uint64_t>& write_errors() const { return write_errors_; }  // by their text
  const std::vector<std::string>& problems() const { return problems_; }

 private:
  uint64_t sent_ = 0, answered_ = 0;
  std::map<std::string, uint64_t> write_errors_;
  std::vector<std::string> problems_;
};

std::string_view first_line(std::string_view reply);

}  // namespace cairn::sim::transactions
