// A port of loopback that refuses connections until the test listens on it.
#pragma once

#include <catch2/catch.hpp>
#include <string>

#include "server/net/endpoints.h"

namespace cairn::server {

// The socket is bound and does not listen. So the kernel gives its port to nobody who asks for any port.
class ReservedPort {
 public:
  explicit ReservedPort(boost::asio::io_context& context) : holder_(context) {
    REQUIRE(bind_to(holder_, "127.0.0.1:0").has_value());
  }
  std::string address() const { return "127.0.0.1:" + std::to_string(holder_.local_endpoint().port()); }

 private:
  boost::asio::ip::tcp::acceptor holder_;
};

}  // namespace cairn::server
