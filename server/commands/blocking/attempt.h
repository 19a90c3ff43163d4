// A blocking command between the node of its client and the leader of its range (docs/design/commands.md).
#pragma once

#include <optional>
#include <string>

#include "base/codec.h"
#include "base/types.h"
#include "server/commands/collection/wait.h"

namespace cairn::server {

// Identifies a connection among all that the cluster ever had. A connection has one blocking command at a time.
struct ClientId {
  NodeId node;
  uint64_t life = 0, session = 0;

  void encode(std::string& out) const;
  static ClientId decode(Decoder& in);
  friend auto operator<=>(const ClientId&, const ClientId&) = default;
};

// Identifies one attempt of a blocking command. A node may send a command several times, but at most one of these
// attempts takes an element.
struct BlockingTicket {
  enum class Mode : uint8_t {
    kWait,
    kLastTry,   // The command's timeout is over.
    kWithdraw,  // The client is gone.
  };
  static constexpr uint64_t kNeverServed = ~uint64_t{0};

  ClientId client;
  uint64_t command = 0;  // The number of the command's first attempt.
  uint64_t attempt = 0;  // This number rises within one process of the node.
  Mode mode = Mode::kWait;
  bool waited = false;       // A leader has found nothing for the command before.
  uint64_t arrival_us = 0;   // The command's place in the queues of waiters. 0: behind all others.
  uint64_t unserved_to = 0;  // No log entry up to this index has served the command.
  uint64_t term = 0;  // The attempt may run only in this term, because a delayed one must not reach a later leader.

  std::string encode() const;
};

// How often the client's node sends a waiting blocking command again, well before the leader gives up holding it.
inline constexpr Duration kRenewEvery = 4 * kSecond;
inline constexpr Duration kWaiterLease = 8 * kSecond;

// The first byte of the reply to an attempt, unless that is an error of routing.
enum class Verdict : char {
  kReply = 'R',    // The client's reply follows.
  kNothing = 'N',  // The command was not served, and waits no longer.
  kAgain = 'A',    // This attempt has not served the command. `unserved_to` and `arrival_us` follow as varints.
  kIds = 'I',      // There is no entry yet. The ids of the XREAD follow as words, with "$" replaced.
  kTerm = 'T',     // The attempt has not run, because the range has another term. That term follows as a varint.
  kUnknown = 'U',  // The command may have been served.
};
inline std::string verdict_text(Verdict verdict) { return {static_cast<char>(verdict)}; }

// Arguments: the ticket, then the words of the client's command.
extern const CommandSpec kAttemptCommand;
// An attempt that the leader makes by itself: it looks at one key for a client that waits.
extern const CommandSpec kWakeCommand;

// The parsed arguments of kAttemptCommand or kWakeCommand. It points into them.
struct Attempt {
  BlockingTicket ticket;
  const CommandSpec* spec = nullptr;
  Argv argv;
  Wait wait;

  static std::optional<Attempt> parse(Argv argv);
};
inline constexpr std::string_view kMalformedAttempt = "ERR internal error: the blocking command could not be read";

}  // namespace cairn::server
