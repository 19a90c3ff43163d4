// The bytes of one direction of a connection, on their way over a slow link. Pure.
#pragma once

#include <deque>
#include <string>
#include <string_view>

#include "base/types.h"

namespace cairn::server {

// Holds bytes back to simulate a slow link. The delay is applied when bytes are taken out, so a new delay takes effect
// at once and never reorders them.
class DelayQueue {
 public:
  // Whoever fills the queue stops reading when it is full, so the sender waits as on a real link.
  static constexpr size_t kBytesMax = size_t{4} << 20U;
  static constexpr size_t kPieceOverhead = 64;

  void push(Instant now, std::string_view bytes);
  void end(Instant now) { ended_at_ = now; }  // The sender has closed. That news is delayed as bytes are.
  bool full() const { return bytes_ >= kBytesMax; }

  std::string pop_due_bytes(Instant now, Duration delay);        // Returns all bytes that are due.
  bool is_end_of_stream_due(Instant now, Duration delay) const;  // Whether all bytes are taken, and the end is due too.
  Instant next_due(Duration delay) const;                        // Returns kNever if nothing waits.

 private:
  struct Piece {
    Instant arrived = 0;
    std::string bytes;
  };
  std::deque<Piece> pieces_;
  size_t bytes_ = 0;
  Instant ended_at_ = kNever;
};

}  // namespace cairn::server
