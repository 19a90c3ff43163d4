// One pipelined connection to a cluster. It repeats what has met a passing error or a lost connection.
#pragma once

#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "base/clock.h"
#include "server/cli/parts/blocking_stream.h"
#include "server/transfer/target.h"

namespace cairn::server {

class TlsContext;

struct ClientAccess {
  std::vector<std::string> addresses;     // of client ports; when one fails, the next has its turn
  std::shared_ptr<const TlsContext> tls;  // null: none
  std::string user, password;
  uint64_t patience_s = 0;  // it gives up after so long without a good reply
};

// Errors: kInvalidArgument: the address or the login is wrong. kNotFound: no such database. kUnavailable: it gave up.
class ClientPipeline final : public transfer::Target {
 public:
  ClientPipeline(ClientAccess access, const Clock& clock) : access_(std::move(access)), clock_(clock) {}

  Result<void> open();  // tries each address once
  Result<void> send(uint64_t database, transfer::Request request) override;
  Result<void> wait() override { return drain(0); }
  void abandon() override;
  // Sends it once. `take` gets one reply after another, until it returns false. Requires: connected, and nothing open.
  Result<void> follow(const transfer::Request& request, const std::function<Result<bool>(std::string_view)>& take);

 private:
  struct Open {
    transfer::Request request;
    bool repeated = false;
  };

  Result<void> connect();
  Result<std::string_view> receive(size_t replies);  // the first error or the last reply, until the next call
  Result<void> drain(size_t share);                  // until at most so many halves of the window are open
  Result<void> take_reply();
  Result<void> recover();
  void lose(std::string why);
  void flush();
  Error failure(ErrorCode code, std::string_view why) const;

  const ClientAccess access_;
  const Clock& clock_;
  size_t address_ = 0;
  uint64_t database_ = 0;
  std::unique_ptr<BlockingStream> stream_;  // null: not connected
  std::deque<Open> open_, again_;
  size_t open_bytes_ = 0;  // of both, with their expected replies
  std::string unsent_, received_, trouble_;
  size_t used_ = 0;            // of received_
  uint64_t failed_tries_ = 0;  // since the last good reply
  Instant first_failure_ = 0;
};

}  // namespace cairn::server
