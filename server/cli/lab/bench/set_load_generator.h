// SETs of random keys into one keyspace for some time, from clients that are spread over all nodes.
#pragma once

#include <deque>
#include <string>
#include <vector>

#include "base/random.h"
#include "server/cli/lab/bench/bench_cluster.h"
#include "server/cli/lab/bench/bench_connection.h"

namespace cairn::server {

struct SetFigures {
  double sets = 0, errors = 0;
  double per_second = 0, p50_ms = 0, p99_ms = 0;  // These count only the SETs that were answered OK.
};

class SetLoadGenerator {
 public:
  SetLoadGenerator(BenchCluster& cluster, std::string_view keyspace, uint64_t seed);

  Result<void> connect();
  // Starts the load. Each client sends its next SET when the last one is answered. With a `rate`, in SETs a second, it
  // also waits until that SET is due. Latency then counts from the due time, so a stalled node shows in the figures.
  void start(Duration time, double rate = 0);
  Result<SetFigures> await_replies_and_summarize();  // Waits for the last reply.

 private:
  struct Client {
    Client(boost::asio::io_context& context, const std::string& address, unsigned keyspace)
        : connection(context, address, keyspace) {}
    BenchConnection connection;
    Instant due = 0, last_reply = 0;
    uint64_t sets = 0;
    bool done = false;
  };
  void schedule_next_request(Client& client);
  void send_random_set(Client& client, Instant since);
  Result<void> check_connections() const;

  BenchCluster& cluster_;
  std::string_view keyspace_;
  SeededRandom random_;
  std::deque<Client> clients_;
  Instant began_ = 0, end_ = 0;
  Duration interval_ = 0;  // The time between two SETs of one client, or 0 if no rate is set.
  std::vector<double> times_ms_;
  uint64_t errors_ = 0;
  std::string last_error_;
};

}  // namespace cairn::server
