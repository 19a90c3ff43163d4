// The clients of every node, and the record of what each of their requests got.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "test/sim/client.h"
#include "test/sim/stays/cluster.h"

namespace cairn::sim::stays {

// A request is one command, or one transaction.
struct Exchange {
  enum class Work : uint8_t {
    kPlain,   // Reads, writes and transactions of small values.
    kPop,     // Blocking pops and their pushes.
    kBytes,   // Writes that fill a narrow link.
    kLarge,   // Reads and writes of a value that takes the channel for large frames.
    kSystem,  // Changes of a user, which the system range stores.
  };
  size_t node = 0;
  Work work = Work::kPlain;
  std::string what;
  Instant sent = 0;
  Instant ended = 0;     // 0: the client still waits.
  std::string failure;   // Empty: the request has not failed.
  bool cut_off = false;  // The process of the client's node ended meanwhile.

  bool failed() const { return !failure.empty(); }
  std::string text() const;
};

class Load {
 public:
  // A client closes its connection if a reply takes longer than `timeout`. `heavy` adds the work kBytes.
  Load(Cluster& cluster, Duration timeout, bool heavy);
  ~Load();

  void start();
  const std::deque<Exchange>& exchanges() const { return exchanges_; }
  const std::vector<Operation>& history() const { return history_; }  // It has the keys of the work kPlain.

 private:
  using Words = std::vector<std::string>;
  using OnReply = std::function<void(std::string_view reply)>;
  struct Worker {
    size_t node = 0;
    Exchange::Work work = Exchange::Work::kPlain;
    Duration think_mean = 0;
    SimClient* client = nullptr;
    SimClient* pusher = nullptr;  // It pushes what `client` waits for.
    unsigned open = 0;            // The worker goes on when so many requests have ended.
  };

  SimClient& add_client(size_t node);
  void add_worker(size_t node, Exchange::Work work, Duration think_mean);
  void process_ends(size_t node);
  void think(Worker& worker);
  void act(Worker& worker);
  bool connect(SimClient& client);
  bool ask(Worker& worker, SimClient& client, const std::vector<Words>& commands, OnReply on_reply = {});
  void end(Exchange& exchange, std::string_view reply);

  void use_registers(Worker& worker);
  void pop(Worker& worker);
  std::string draw_key(std::string_view prefix, uint64_t count);
  std::string draw_value();
  void use_keys(Worker& worker, OpKind kind, const Words& keys);
  void settle(Operation& operation, std::string_view reply);

  Cluster& cluster_;
  World& world_;
  const bool has_log_;  // The protocol has transactions and blocking pops, and is linearizable.
  WorkloadOptions options_;
  std::vector<Operation> history_;
  std::deque<Exchange> exchanges_;
  std::deque<SimClient> clients_;
  std::deque<Worker> workers_;
  std::map<const SimClient*, std::string> refusals_;  // These clients got such an error for their SELECT.
  uint64_t serial_ = 0;
  bool process_ends_ = false;
};

}  // namespace cairn::sim::stays
