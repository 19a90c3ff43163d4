// One client connection of a benchmark. It runs on the event loop of the test cluster (LabCluster).
#pragma once

#include <functional>
#include <initializer_list>
#include <memory>
#include <string>
#include <string_view>

#include "base/types.h"
#include "server/resp/reply_parser.h"

namespace boost::asio {
class io_context;
}

namespace cairn::server {

// An asynchronous client for many connections on one loop. Its first command selects the keyspace. No callback runs
// after it is destroyed.
class BenchConnection {
 public:
  // If the connection breaks, each open command gets an error, and failure_reason() tells why.
  using OnReply = std::function<void(const ReplyHead&)>;
  BenchConnection(boost::asio::io_context& context, const std::string& address, unsigned keyspace);
  ~BenchConnection();
  BenchConnection(const BenchConnection&) = delete;
  BenchConnection& operator=(const BenchConnection&) = delete;

  bool is_awaiting_select_reply() const;
  // Why the connection has failed, or empty. After a failure it takes no more commands and starts no task.
  const std::string& failure_reason() const;

  // The reply must be no array, and have at most 64 KiB.
  void send(std::initializer_list<std::string_view> words, OnReply on_reply);
  void run_after(Duration delay, std::function<void()> task);  // Only one such task may wait at a time.

  struct Socket;

 private:
  std::shared_ptr<Socket> socket_;
};

}  // namespace cairn::server
