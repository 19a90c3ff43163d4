// A blocking command between the node of its client and the leader of its range (docs/internals/decisions/blocking.md).
#pragma once

#include <optional>
#include <string>

#include "base/codec.h"
#include "base/types.h"
#include "server/commands/collection/wait.h"

namespace cairn::server {

// A connection, among all that the cluster ever had. It has one blocking command at a time.
struct ClientId {
  NodeId node;
  uint64_t life = 0, session = 0;

  void encode(std::string& out) const;
  static ClientId decode(Decoder& in);
  friend auto operator<=>(const ClientId&, const ClientId&) = default;
};

// The node may send a command several times. At most one of these attempts takes an element.
struct BlockingTicket {
  enum class Mode : uint8_t {
    kWait,
    kLastTry,   // the time is over
    kWithdraw,  // the client is gone
  };
  static constexpr uint64_t kNeverServed = ~uint64_t{0};

  ClientId client;
  uint64_t command = 0;  // the number of its first attempt
  uint64_t attempt = 0;  // rises within a life of the node
  Mode mode = Mode::kWait;
  bool waited = false;       // a leader has found nothing for it before
  uint64_t arrival_us = 0;   // its place in the queues; 0: behind all others
  uint64_t unserved_to = 0;  // no log entry up to this index has served it
  uint64_t term = 0;         // the only one in which it may run: a delayed attempt must not reach a later leader

  std::string encode() const;
};

// The node renews an attempt well before the leader sends it back.
inline constexpr Duration kRenewEvery = 4 * kSecond;
inline constexpr Duration kWaiterLease = 8 * kSecond;

// The first byte of the reply to an attempt, unless that is an error of routing.
enum class Verdict : char {
  kReply = 'R',    // the client's reply follows
  kNothing = 'N',  // it was not served, and waits no longer
  kAgain = 'A',    // this attempt has not served it; `unserved_to` and `arrival_us` follow as varints
  kIds = 'I',      // nothing yet; the ids of an XREAD follow as words, with "$" replaced
  kTerm = 'T',     // it has not run, for the range has another term; that follows as a varint
  kUnknown = 'U',  // it may have been served
};
inline std::string verdict_text(Verdict verdict) { return {static_cast<char>(verdict)}; }

// Arguments: the ticket, then the words of the client's command.
extern const CommandSpec kAttemptCommand;
// An attempt that the leader makes by itself: it looks at one key for a client that waits.
extern const CommandSpec kWakeCommand;

// Views into the arguments of either command.
struct Attempt {
  BlockingTicket ticket;
  const CommandSpec* spec = nullptr;
  Argv argv;
  Wait wait;

  static std::optional<Attempt> parse(Argv argv);
};
inline constexpr std::string_view kMalformedAttempt = "ERR internal error: the blocking command could not be read";

}  // namespace cairn::server
