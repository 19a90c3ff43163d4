// A write whose reply was lost with its leader, and the question that settles it
// (docs/design/replication.md#writes-in-doubt). Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/codec.h"
#include "base/types.h"
#include "server/commands/blocking/attempt.h"
#include "server/commands/command.h"

namespace cairn::server {

// Receipts are kept this long. That is longer than cluster.wait_for_outcome can be, so a write that still waits finds
// its receipt.
inline constexpr uint64_t kReceiptsKeptMs = 150'000;
// A flush stores at most this many bytes of each kind of receipts (stored_receipts.h). Writes in doubt are among the
// newest, so the oldest are left out.
inline constexpr size_t kStoredReceiptBytesMax = 128U << 10U;

// What a node knows of the log of a range when it forwards a write. Only the leader of that term runs the write, so its
// entry comes after the index `commit`.
struct KnownLog {
  Term term;
  LogIndex commit;
};

struct InDoubtWrite {
  Term term;       // Only the leader of this term can have run the write.
  LogIndex after;  // The write's entry, if there is one, comes after this index.
  // The number that the asking node gave its request. 0 means that this node was the leader itself, and asks for its
  // entry directly after `after`.
  uint64_t request = 0;
  RangeId merged = {};  // The write was sent to this range, which has since merged. 0: it was sent to the asked range.

  std::string encode() const {
    std::string out;
    for (const uint64_t part : {term.value, after.value, request}) put_varint(out, part);
    if (merged.value != 0) put_varint(out, merged.value);
    return out;
  }
  static std::optional<InDoubtWrite> decode(std::string_view bytes) {
    Decoder in(bytes);
    InDoubtWrite doubt{in.number<TermTag>(), in.number<LogIndexTag>(), in.varint()};
    if (in.ok() && !in.at_end()) {
      doubt.merged = in.number<RangeIdTag>();
      if (doubt.merged.value == 0) in.fail();
    }
    return in.ok() && in.at_end() ? std::optional(doubt) : std::nullopt;
  }
};

// The numbers are on the wire.
enum class WriteStatus : uint8_t {
  kNotApplied = 0,  // The write was not applied, and never will be.
  kNotYet = 1,      // The write is still on its way, or the asked leader is a former one.
  kCannotTell = 2,
  kApplied = 3,
};

// Whether a node that has lost the reply of this command asks the leader for its outcome (InDoubtWrite). Blocking
// commands use a BlockingTicket instead, because they keep their position in the queue over many attempts.
inline bool may_be_doubted(const CommandSpec& spec) { return (spec.flags & kWrite) != 0 && !is_attempt(spec); }

}  // namespace cairn::server
