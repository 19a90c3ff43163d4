#include "server/session/large_commands.h"

namespace cairn::server {

bool LargeCommands::reserve(uint64_t session, size_t bytes, Instant now) {
  if (!waiting_.empty() || !fits(bytes)) {
    waiting_.push_back({session, bytes, now});
    return false;
  }
  take(session, bytes);
  return true;
}

void LargeCommands::release(uint64_t session) {
  std::erase_if(waiting_, [&](const Waiting& waiting) { return waiting.session == session; });
  if (const auto held = held_.find(session); held != held_.end()) {
    bytes_ -= held->second;
    held_.erase(held);
  }
  while (!waiting_.empty() && fits(waiting_.front().bytes)) grant_front();
}

void LargeCommands::tick(Instant now) {
  // One each time: what was let in may end the shortage.
  if (std::exchange(moved_, false)) moved_at_ = now;
  if (!waiting_.empty() && now >= std::max(waiting_.front().since, moved_at_) + kWaitMax) grant_front();
}

void LargeCommands::grant_front() {
  const Waiting next = waiting_.front();
  waiting_.pop_front();
  moved_ = true;
  take(next.session, next.bytes);
  granted_(next.session, next.bytes);
}

bool LargeCommandUpload::seek_room() {
  const size_t bytes = parser_.announced();
  if (room_ == Room::kSlow) {
    count_slow(arrived());
    if (all_slow_bytes_ <= all_slow_bytes_max_) return false;
    count_slow(0);
    room_ = Room::kNone;  // such senders hold too much: on with room like everybody else
  }
  if (room_ != Room::kNone || bytes <= kLargeCommandBytes) return false;
  room_ = Room::kWanted;
  if (!sink_.reserve_room(session_, bytes)) return true;
  granted(bytes);
  return false;
}

void LargeCommandUpload::granted(size_t bytes) {
  room_ = Room::kFilling;
  seen_.reset();
  (void)input_.space(bytes - std::min(bytes, arrived()));
}

// Its command was answered, or never came to its end.
void LargeCommandUpload::leave_room(bool answered) {
  if ((room_ == Room::kFilling || room_ == Room::kSlow) && parser_.announced() <= kLargeCommandBytes)
    room_ = Room::kAnswering;
  if (room_ == Room::kAnswering && answered) release();
}

void LargeCommandUpload::release() {
  room_ = Room::kNone;
  count_slow(0);
  sink_.release_room(session_);
}

bool LargeCommandUpload::watch() {
  if (room_ != Room::kFilling) return false;
  const std::optional<size_t> before = std::exchange(seen_, arrived());
  if (!before || arrived() >= *before + kUploadPaceBytes) return false;
  if (all_slow_bytes_ + arrived() > all_slow_bytes_max_) return true;
  room_ = Room::kSlow;
  count_slow(arrived());
  sink_.release_room(session_);
  return false;
}

}  // namespace cairn::server
