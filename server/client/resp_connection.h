// A client's connection to a server that speaks RESP: to a Cairn cluster, or to the Redis that an import reads.
#pragma once

#include <stop_token>

#include "base/result.h"
#include "server/client/blocking_stream.h"
#include "server/resp/reply_parser.h"

namespace cairn::server {

// What a client needs to be served, besides an address.
struct ServerAccess {
  std::shared_ptr<const TlsContext> tls;  // Null means plain TCP.
  std::string user, password;             // Without a password the client sends no AUTH.
  uint64_t patience_s = 0;                // The client gives up after so many seconds without progress.
};

// Takes the replies to one request of `count` commands from the front of `bytes`. `verdict` becomes the first error
// among them, or else the last reply. If some are missing or malformed, `verdict` is chosen among those before.
ReplyState take_first_error_or_last_reply(std::string_view& bytes, size_t count, std::string_view& verdict);

// Dials, logs in, sends commands and reads replies. Every call blocks. The connection repeats nothing by itself.
// Every error begins with the name of the server. After kUnavailable a new connection may succeed.
class RespConnection {
 public:
  struct Options {
    std::string name;           // Errors call the server by this name.
    std::string_view not_resp;  // The error says this if the server speaks another protocol.
    int timeout_s;              // This limits the dial and each send, and also each wait for bytes if `poll_ms` is 0.
    // If not 0, read_more_into_buffer() returns after so long, and silence may last the whole patience.
    uint64_t poll_ms = 0;
    std::stop_token stop = {};  // A request to stop makes the next read_more_into_buffer() fail.
  };

  explicit RespConnection(Options options) : options_(std::move(options)) {}

  // All other calls require its success. With TLS, the certificate must name the host or one of `more_names`.
  Result<void> dial(const std::string& address, const ServerAccess& access, std::vector<std::string> more_names = {});
  // Sends AUTH if there is a password, and then the `count` commands in `extra_commands`. Returns the first error or
  // else the last reply, which is empty if nothing was sent. A server that refuses and hangs up gets its refusal
  // reported, not the hang-up.
  Result<std::string_view> log_in(const ServerAccess& access, std::string_view extra_commands = {}, size_t count = 0);
  Result<void> send(std::string_view bytes);
  // Waits for the replies to `count` commands, and returns the first error among them, or else the last reply. The view
  // is valid until the next call.
  Result<std::string_view> receive_error_or_last_reply(size_t count = 1);

  // A stream that is not made of replies is read with these two. The caller erases what it has used.
  std::string& received() { return received_.erase(0, std::exchange(used_, 0)); }
  Result<void> read_more_into_buffer();  // Waits for bytes once, and appends what comes to received().

  bool hung_up() const { return hung_up_; }
  Error failure(ErrorCode code, std::string_view why) const { return {code, options_.name + ": " + std::string(why)}; }

 private:
  Error make_receive_error();

  Options options_;
  std::unique_ptr<BlockingStream> stream_;
  std::string received_;
  size_t used_ = 0;  // receive_error_or_last_reply() has handed out so many bytes at the front of `received_`.
  uint64_t patience_ms_ = 0, silent_ms_ = 0;
  bool hung_up_ = false;
};

}  // namespace cairn::server
