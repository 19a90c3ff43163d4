// A connection to a running Redis or Valkey, and what it says of its shards.
#pragma once

#include "server/client/resp_connection.h"
#include "server/transfer/replay/replay.h"

namespace cairn::server::transfer {

struct SourceAccess : ServerAccess {
  std::string address;  // The server that the operator has named. In a cluster it names the other servers.
};

// A connection to one server of an import's source, with the calls that an import needs. It repeats nothing: after
// kUnavailable its user may try again with a new one.
class SourceClient : public RespConnection {
 public:
  static constexpr uint64_t kPollMs = 100;  // read_more_into_buffer() waits at most so long.
  using RespConnection::RespConnection;
  // Dials `address`, which is HOST:PORT or NAME@HOST:PORT, and logs in. A cluster names its nodes by IP address, while
  // their certificates often have only host names. So a certificate may name HOST, NAME, or the host of `access`.
  static Result<SourceClient> connect_and_log_in(const SourceAccess& access, const std::string& address,
                                                 std::stop_token stop = {});

  // Sends one command and returns its reply as it came, even if the reply is an error.
  Result<std::string> call_for_raw_reply(std::initializer_list<std::string_view> words);
  // Sends one command and returns flatten_reply() its reply, which are at least one. An error reply becomes a
  // unexpected_reply_error().
  Result<std::vector<std::string>> call_and_flatten_reply(std::initializer_list<std::string_view> words);
  Result<std::string> info(std::string_view section);
  // Returns the numbers of all databases that may have keys: those that INFO lists, and those that SELECT accepts. It
  // fails if neither of them gives a complete answer. Database 0 is selected afterwards.
  Result<std::set<uint64_t>> fetch_all_databases();
  // Returns the keys of a command that Cairn does not know, as COMMAND GETKEYS names them.
  Result<std::vector<std::string>> fetch_keys_of_command(std::span<const std::string> words);
  Result<std::string> read_line();  // Returns the next line without its end, and skips bare newlines.
  // Returns the error to report when the source has answered `command` with an unwanted `reply`.
  Error unexpected_reply_error(std::string_view command, std::string_view reply) const;
};

// Returns the number that follows the first `name` in the text of INFO, or 0 if there is none.
uint64_t parse_number_after_label(std::string_view info, std::string_view name);

// Returns the databases that the text of INFO lists. A managed service may omit some or all of them.
std::set<uint64_t> parse_listed_databases(std::string_view info);

struct SourceShard {
  Slots slots;
  std::vector<std::string> addresses;  // The master comes first, then its replicas.
  bool in_cluster = true;
};
// Returns the shards of the source in the order of their first slots. A server that is no cluster is one shard.
Result<std::vector<SourceShard>> discover_source_shards(const SourceAccess& access, const std::string& address);

}  // namespace cairn::server::transfer
