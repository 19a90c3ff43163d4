#include "server/cli/lab/rules/delay_queue.h"

namespace cairn::server {

void DelayQueue::push(Instant now, std::string_view bytes) {
  pieces_.push_back({now, std::string(bytes)});
  bytes_ += bytes.size() + kPieceOverhead;
}

std::string DelayQueue::pop_due_bytes(Instant now, Duration delay) {
  std::string due;
  for (; !pieces_.empty() && pieces_.front().arrived + delay <= now; pieces_.pop_front()) {
    due += pieces_.front().bytes;
    bytes_ -= pieces_.front().bytes.size() + kPieceOverhead;
  }
  return due;
}

bool DelayQueue::is_end_of_stream_due(Instant now, Duration delay) const {
  return pieces_.empty() && next_due(delay) <= now;
}

Instant DelayQueue::next_due(Duration delay) const {
  const Instant first = pieces_.empty() ? ended_at_ : pieces_.front().arrived;
  return first == kNever ? kNever : first + delay;
}

}  // namespace cairn::server
