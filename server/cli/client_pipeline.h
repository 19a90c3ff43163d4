// The connection through which `cairnd import`, `verify` and `export` reach a cluster.
#pragma once

#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "server/client/resp_connection.h"
#include "server/transfer/target.h"

namespace cairn::server {

struct ClientAccess : ServerAccess {
  std::vector<std::string> addresses;  // These are client ports. When one fails, the next has its turn.
};

// Sends requests without waiting for their replies, up to a window of requests and bytes. It repeats a request that
// has met a passing error or a lost connection. Every request is either in flight or waits to be sent again, until
// its `done` is called.
// Errors: kInvalidArgument: the address or the login is wrong. kNotFound: no such database. kUnavailable: it gave up.
class ClientPipeline final : public transfer::Target {
 public:
  ClientPipeline(ClientAccess access, const Clock& clock) : access_(std::move(access)), clock_(clock) {}

  Result<void> connect_to_any_address();  // Tries each address once.
  Result<void> send(uint64_t database, transfer::Request request) override;
  Result<void> wait_for_all_replies() override { return receive_until_within_window(0); }
  void drain_and_discard_replies() override;
  void send_as_import(const std::string& id) override;
  // Sends `request` once. `on_reply` gets one reply after another, until it returns false. Requires: the pipeline is
  // connected, and no request is open.
  Result<void> send_and_stream_replies(const transfer::Request& request,
                                       const std::function<Result<bool>(std::string_view)>& on_reply);

 private:
  Result<void> connect_and_handshake();
  // Takes replies until at most `window_halves` halves of the window are in flight.
  Result<void> receive_until_within_window(size_t window_halves);
  Result<void> receive_and_handle_reply();
  Result<void> reconnect_and_resend();
  void drop_connection_and_requeue(std::string why);
  void flush();

  const ClientAccess access_;
  const Clock& clock_;
  size_t address_ = 0;
  uint64_t database_ = 0;
  std::string import_;
  std::optional<RespConnection> connection_;
  std::deque<transfer::Request> open_, again_;  // Requests that are in flight, and requests that wait to be sent.
  size_t open_bytes_ = 0;                       // The size of the requests in both queues, with their expected replies.
  std::string unsent_;
  std::string trouble_;        // The latest transient failure. It is reported if the pipeline gives up.
  uint64_t failed_tries_ = 0;  // This many tries have failed since the last good reply.
  Instant first_failure_ = 0;
};

}  // namespace cairn::server
