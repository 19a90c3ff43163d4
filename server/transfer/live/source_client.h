// A connection to a running Redis or Valkey, and what it says of its shards.
#pragma once

#include <memory>
#include <stop_token>

#include "server/transfer/replay/replay.h"

namespace cairn::server::transfer {

class Wire {
 public:
  static constexpr uint64_t kWaitMs = 100;
  virtual ~Wire() = default;
  virtual bool send(std::string_view bytes) = 0;
  virtual Result<size_t> receive(std::span<char> space) = 0;  // 0: nothing has come for kWaitMs
};

struct SourceAccess {
  std::function<Result<std::unique_ptr<Wire>>(const std::string& address)> dial;  // on any thread
  std::string address, user, password;
  uint64_t patience_s = 0;
};

// Errors name the address. kUnavailable: another try may succeed.
class SourceClient {
 public:
  static Result<SourceClient> open(const SourceAccess& access, const std::string& address, std::stop_token stop = {});

  Result<void> send(const Request& request);
  Result<std::string> reply();                                                  // may be an error of the source
  Result<std::string> try_call(std::initializer_list<std::string_view> words);  // the same
  Result<std::vector<std::string>> call(std::initializer_list<std::string_view> words);  // see leaves_of()
  Result<std::string> info(std::string_view section);
  Result<std::vector<uint64_t>> databases();  // that have keys
  Error refusal(std::string_view command, std::string_view reply) const;

  Result<std::string> line();  // the next one that is not empty, without its end
  Result<void> fill();         // adds to received() what comes within Wire::kWaitMs
  std::string& received() { return received_; }

 private:
  Error failure(ErrorCode code, std::string_view why) const;

  std::unique_ptr<Wire> wire_;
  std::string address_, received_;
  size_t used_ = 0;  // of received_, by reply()
  uint64_t patience_ms_ = 0, silent_ms_ = 0;
  std::stop_token stop_;
};

uint64_t info_number(std::string_view info, std::string_view name);  // behind `name`; 0: there is none

struct SourceShard {
  Slots slots;
  std::vector<std::string> addresses;  // the master first
};
// By their first slots. A server that is no cluster is one shard.
Result<std::vector<SourceShard>> shards_of(const SourceAccess& access, const std::string& address);

}  // namespace cairn::server::transfer
