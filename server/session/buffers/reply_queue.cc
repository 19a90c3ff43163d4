#include "server/session/buffers/reply_queue.h"

#include <algorithm>
#include <utility>

#include "server/call/outcome.h"
#include "server/resp/reply_limit.h"
#include "server/resp/reply_parser.h"
#include "server/resp/script_error.h"
#include "server/resp/writer.h"

namespace cairn::server {
namespace {
// What an idle connection may keep: 1024 slots of at most 1 KiB.
constexpr size_t kSlotBytesKept = 1024;
constexpr size_t kSlotsKept = 1024;
constexpr size_t kScattersKept = 8;
constexpr size_t kKeysKept = 4096;
constexpr std::string_view kBadPart = "ERR internal error: a part of the reply could not be read";
}  // namespace

void ReplyQueue::grow() {
  const size_t slots = slots_ == 0 ? 16 : 2 * slots_;
  auto grown = std::make_unique<Slot[]>(slots);
  for (size_t i = 0; i < count_; ++i) grown[i] = std::move(at(head_ + i));
  ring_ = std::move(grown);
  slots_ = slots;
  first_ = head_;
}

// With many connections, a slot has left the processor's cache before its next use.
void ReplyQueue::prefetch(uint64_t sequence) const {
  constexpr size_t kCacheLine = 64;
  const char* slot = reinterpret_cast<const char*>(&at(sequence));
  for (size_t offset = 0; offset < sizeof(Slot) + kCacheLine; offset += kCacheLine)
    __builtin_prefetch(slot + std::min(offset, sizeof(Slot) - 1));
}

uint64_t ReplyQueue::open(size_t request_bytes) {
  if (count_ == slots_) grow();
  if (count_ == 0) first_ = head_;
  const uint64_t sequence = head_ + count_++;
  if (count_ > 1) prefetch(sequence + 1);
  Slot& slot = at(sequence);
  slot.done = false;
  slot.muted = muted_;
  slot.trace.spec = nullptr;
  slot.trace.inner.clear();
  slot.request_bytes = request_bytes;
  request_bytes_ += request_bytes;
  ++waiting_;
  return sequence;
}

std::string& ReplyQueue::immediate() {
  if (muted_) return unheard_;
  if (count_ == 0) return *output_;
  const uint64_t last = head_ + count_ - 1;
  // Behind a reply that is waiting and complete there is room for more.
  if (!at(last).done || at(last).parent != kNoParent) {
    at(open(0)).done = true;
    --waiting_;
  }
  return at(head_ + count_ - 1).bytes;
}

void ReplyQueue::append_behind(std::string_view push) {
  const bool muted = std::exchange(muted_, false);
  immediate().append(push);
  settle();
  muted_ = muted;
}

void ReplyQueue::append_behind(uint64_t sequence, std::string_view push) {
  pushes_[std::max(sequence, head_)].append(push);
  reply_bytes_ += push.size();
}

void ReplyQueue::settle() {
  unheard_.clear();
  if (muted_ || count_ == 0) return;
  Slot& slot = at(head_ + count_ - 1);
  reply_bytes_ += slot.bytes.size() - slot.counted;
  slot.counted = slot.bytes.size();
}

void ReplyQueue::finish(uint64_t sequence) {
  if (is_open(sequence)) complete(sequence, 0);
}

bool ReplyQueue::deliver(uint64_t sequence, std::string_view bytes, Instant when) {
  if (!is_open(sequence) || at(sequence).scatter != nullptr) return false;
  if (at(sequence).parent == kNoParent) tell(at(sequence), bytes, when);
  put_raw(target(sequence), without_script_mark(bytes));
  late_bytes_ = std::max(bytes.size(), late_bytes_ - late_bytes_ / 4);
  complete(sequence, when);
  return true;
}

void ReplyQueue::tell(Slot& slot, std::string_view reply, Instant when) {
  if (slot.trace.spec != nullptr) observer_.late_reply(slot.trace, reply, when);
  slot.trace.spec = nullptr;
}

[[gnu::always_inline]] inline void ReplyQueue::close(Slot& slot) {
  slot.done = true;
  --waiting_;
  if (slot.muted && slot.parent == kNoParent) slot.bytes.clear();
  reply_bytes_ += slot.bytes.size() - slot.counted;
  slot.counted = slot.bytes.size();
  request_bytes_ -= std::exchange(slot.request_bytes, 0);
}

[[gnu::always_inline]] inline void ReplyQueue::complete(uint64_t sequence, Instant when) {
  Slot& slot = at(sequence);
  if (slot.parent != kNoParent) take_part(*at(slot.parent).scatter, slot.bytes, slot.parent);
  close(slot);
  if (slot.parent != kNoParent && --at(slot.parent).scatter->parts_left == 0) merge(slot.parent, when);
  drain();
}

// What would become too long together is dropped while it comes.
void ReplyQueue::take_part(Gathering& scatter, std::string& bytes, uint64_t parent) {
  const bool fitted = scatter.bytes <= kReplyBytesMax;
  scatter.bytes += bytes.size();
  if (scatter.bytes <= kReplyBytesMax) return;
  std::string().swap(bytes);
  for (uint32_t i = 0; fitted && i < scatter.parts; ++i) {
    Slot& part = at(parent + 1 + i);
    if (!part.done) continue;
    std::string().swap(part.bytes);
    reply_bytes_ -= std::exchange(part.counted, 0);
  }
}

[[gnu::always_inline]] inline void ReplyQueue::drain() {
  while (count_ > 0 && at(head_).done) {
    Slot& slot = at(head_);
    if (output_->empty() && slot.bytes.size() > kSlotBytesKept) {
      output_->swap(slot.bytes);
    } else if (!slot.bytes.empty()) {
      put_raw(*output_, slot.bytes);
    }
    if (!pushes_.empty() && pushes_.begin()->first == head_) [[unlikely]] {
      output_->append(pushes_.begin()->second);
      reply_bytes_ -= pushes_.begin()->second.size();
      pushes_.erase(pushes_.begin());
    }
    reply_bytes_ -= slot.counted;
    slot.counted = 0;
    slot.bytes.clear();
    if (slot.bytes.capacity() > kSlotBytesKept) slot.bytes.shrink_to_fit();
    if (slot.trace.arguments.capacity() > kSlotBytesKept) std::string().swap(slot.trace.arguments);
    slot.parent = kNoParent;
    ++head_;
    --count_;
  }
  if (count_ == 0 && slots_ > kSlotsKept) trim();
}

void ReplyQueue::trim() {
  ring_.reset();
  slots_ = 0;
  spare_scatters_.clear();
}

uint64_t ReplyQueue::open_scatter(std::vector<uint32_t>& part_of_key, uint32_t parts, size_t request_bytes,
                                  bool answers_each, bool writes) {
  std::unique_ptr<Gathering> scatter;
  if (spare_scatters_.empty()) {
    scatter = std::make_unique<Gathering>();
  } else {
    scatter = std::move(spare_scatters_.back());
    spare_scatters_.pop_back();
  }
  scatter->part_of_key.swap(part_of_key);
  scatter->parts = parts;
  scatter->parts_left = parts;
  scatter->bytes = 0;
  scatter->answers_each = answers_each;
  scatter->writes = writes;
  const uint64_t parent = open(request_bytes);
  at(parent).scatter = std::move(scatter);
  for (uint32_t i = 0; i < parts; ++i) at(open(0)).parent = parent;
  return parent;
}

// A part that has failed becomes an array with its error for each of its keys.
void ReplyQueue::spread_errors(uint64_t parent) {
  Gathering& scatter = *at(parent).scatter;
  std::vector<uint32_t> keys;  // of each part
  for (uint32_t part = 0; part < scatter.parts && scatter.bytes <= kReplyBytesMax; ++part) {
    std::string& bytes = at(parent + 1 + part).bytes;
    if (!bytes.starts_with('-')) continue;
    if (keys.empty()) {
      keys.resize(scatter.parts);
      for (const uint32_t of_key : scatter.part_of_key) ++keys[of_key];
    }
    scatter.bytes += (keys[part] - 1) * bytes.size();
    if (scatter.bytes > kReplyBytesMax) return;
    const std::string error = std::exchange(bytes, {});
    RespWriter(bytes, 2).array(keys[part]);
    for (uint32_t i = 0; i < keys[part]; ++i) bytes += error;
  }
}

// Returns the reply of a scattered command of which a part has failed, or nothing. The first error by the order of the
// keys is the cause.
std::string ReplyQueue::failure_of_parts(uint64_t parent) const {
  const Gathering& scatter = *at(parent).scatter;
  std::string_view error;
  bool changed = false;
  for (const uint32_t part : scatter.part_of_key) {
    const std::string& bytes = at(parent + 1 + part).bytes;
    if (!bytes.starts_with('-') && !bytes.starts_with('!')) {
      changed = changed || (scatter.writes && bytes != ":0\r\n");
    } else if (error.empty() || outweighs(bytes, error)) {
      error = bytes;
    }
  }
  return error.empty() ? std::string() : error_of_parts(error, changed);
}

// Arrays (MGET) are put together in the order of the keys, and counts are added up.
void ReplyQueue::merge(uint64_t parent, Instant when) {
  Slot& slot = at(parent);
  Gathering& scatter = *slot.scatter;
  if (scatter.answers_each) spread_errors(parent);
  const bool too_long = scatter.bytes > kReplyBytesMax;
  const std::string failure = too_long ? std::string() : failure_of_parts(parent);
  RespWriter reply(slot.bytes, 2);  // what is written here looks the same in both protocols
  bool good = true;
  if (too_long) {
    reply.error(kReplyTooLong);
  } else if (!failure.empty()) {
    reply.raw(failure);
  } else if (at(parent + 1).bytes[0] == '*') {
    std::vector<std::string_view>& rests = scatter.rests;
    rests.assign(scatter.parts, {});
    for (uint32_t i = 0; i < scatter.parts && good; ++i) {
      ReplyHead head;
      rests[i] = at(parent + 1 + i).bytes;
      good = read_reply_head(rests[i], head) == ReplyState::kComplete && head.type == '*';
      if (good) rests[i].remove_prefix(head.bytes);
    }
    slot.bytes.reserve(slot.bytes.size() + scatter.bytes + 32);
    reply.array(scatter.part_of_key.size());
    for (uint32_t part : scatter.part_of_key) {
      if (!good) break;
      std::string_view& rest = rests[part];
      size_t length = 0;
      good = reply_length(rest, length) == ReplyState::kComplete;
      if (!good) break;
      reply.raw(rest.substr(0, length));
      rest.remove_prefix(length);
    }
  } else {
    int64_t sum = 0;
    for (uint32_t i = 0; i < scatter.parts && good; ++i) {
      ReplyHead head;
      good = read_reply_head(at(parent + 1 + i).bytes, head) == ReplyState::kComplete && head.type == ':' &&
             !__builtin_add_overflow(sum, head.number, &sum);
    }
    reply.integer(sum);
  }
  if (!good || slot.bytes.empty()) {
    slot.bytes.clear();
    reply.error(kBadPart);
  }
  tell(slot, slot.bytes, when);
  for (uint32_t i = 0; i < scatter.parts; ++i) {
    Slot& part = at(parent + 1 + i);
    reply_bytes_ -= part.counted;
    part.counted = 0;
    part.bytes.clear();
    if (part.bytes.capacity() > kSlotBytesKept) part.bytes.shrink_to_fit();
  }
  if (spare_scatters_.size() < kScattersKept && slot.scatter->part_of_key.capacity() <= kKeysKept) {
    spare_scatters_.push_back(std::move(slot.scatter));
  } else {
    slot.scatter.reset();
  }
  close(slot);
}

}  // namespace cairn::server
