// One client connection of a benchmark, on the loop of its rig.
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

// Its first command selects the keyspace. No callback runs after its end.
class BenchConnection {
 public:
  // If the connection breaks, each open command gets an error, and failure() tells why.
  using OnReply = std::function<void(const ReplyHead&)>;
  BenchConnection(boost::asio::io_context& context, const std::string& address, unsigned keyspace);
  ~BenchConnection();
  BenchConnection(const BenchConnection&) = delete;
  BenchConnection& operator=(const BenchConnection&) = delete;

  bool selecting() const;
  const std::string& failure() const;  // not empty: it takes no more commands, and starts no task

  // For commands whose reply has no parts, and at most 64 KiB.
  void send(std::initializer_list<std::string_view> words, OnReply on_reply);
  void after(Duration delay, std::function<void()> task);  // one at a time

  struct Socket;

 private:
  std::shared_ptr<Socket> socket_;
};

}  // namespace cairn::server
