// Sends the commands of the workload, says by the reply what became of them, and remembers them for complaints.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "test/sim/client.h"

namespace cairn::sim::transactions {

using Words = std::vector<std::string>;

// A time to live that no jump of a clock reaches, for PEXPIREAT.
inline constexpr int64_t kFarExpiry = 99'999'999'999'999;

class Requests {
 public:
  // The reply is empty if the connection has broken.
  using Done = std::function<void(Outcome, std::string_view reply)>;
  enum class Kind : uint8_t {
    kRead,
    kWrite,
    kWatchedWrite,  // an EXEC that may answer nil
  };

  // With `keys_move`, a fault may also cause TRYAGAIN, or READONLY for all writes of a request.
  explicit Requests(const World& world, bool keys_move = false) : world_(world), keys_move_(keys_move) {}

  // The client must be connected. It does not wait for earlier replies.
  void send(SimClient& client, const Words& command, Kind kind, Done done);
  // With a `token`, CAIRN.ONCE stands before the EXEC.
  void send_exec(SimClient& client, const std::vector<Words>& commands, Kind kind, Done done,
                 const std::string& token = {});
  // From now on every request must succeed.
  void expect_health() { healthy_ = true; }

  // Adds the time, and the latest requests that name one of the keys.
  void complain(const std::string& problem, const Words& keys = {});
  void complain_of_unanswered(const std::string& problem);
  void print_all() const;

  uint64_t sent() const { return journal_.size(); }
  uint64_t answered() const { return answered_; }
  const std::map<std::string, uint64_t>& write_errors() const { return write_errors_; }  // by their text
  const std::vector<std::string>& problems() const { return problems_; }

 private:
  struct Entry {
    std::string node;
    Words words;  // of an EXEC: of all its commands
    Instant invoked = 0, returned = 0;
    std::string reply = {};  // its beginning
  };

  void send_noted(SimClient& client, const Words& command, Words noted, Kind kind, Done done);
  void check_errors(size_t request, std::string_view reply);
  std::string describe(size_t request) const;

  const World& world_;
  const bool keys_move_;
  std::vector<Entry> journal_;
  uint64_t answered_ = 0;
  bool healthy_ = false;
  std::map<std::string, uint64_t> write_errors_;
  std::vector<std::string> problems_;
};

// Connects the client if need be. False: its node is down.
bool has_connection(SimClient& client);
std::string_view first_line(std::string_view reply);
Words texts_in(std::string_view reply);  // the bulk strings at any depth, without nils
int64_t number_in(std::string_view reply);
Words joined(Words first, const Words& second);
Words shuffled(Words words, Random& random);

}  // namespace cairn::sim::transactions
