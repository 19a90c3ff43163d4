// Puts replies of one connection in the order of its commands, although some arrive late.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"
#include "server/commands/command.h"

namespace cairn::server {

// How the replies of the parts of a scattered command become one.
struct Gathering {
  std::vector<uint32_t> part_of_key;  // For each key of the command, in their order, the part that answers it.
  uint32_t parts = 0;
  uint32_t parts_left = 0;
  bool answers_each = false;            // The error of a part stands for each of its keys, and not for all.
  bool writes = false;                  // A part without an error may have changed data.
  size_t bytes = 0;                     // The size of the parts' replies that have come so far.
  std::vector<std::string_view> rests;  // During the merge, what is left of each part's reply.
};

// What the statistics need to know of a command when its late reply comes: what it was, and when it began.
struct CommandTrace {
  struct Inner {
    const CommandSpec* spec = nullptr;
    const SubcommandSpec* subcommand = nullptr;
  };
  const CommandSpec* spec = nullptr;  // Null if the command is not traced.
  const SubcommandSpec* subcommand = nullptr;
  Instant arrived = 0;
  Instant started = 0;
  // When a write had done its work, and began to wait for its commit. It is 0 for a read, and for work on another node.
  Instant handed_over = 0;
  std::string arguments;     // As pack_arguments() writes them. Empty if the command cannot reach a log.
  std::vector<Inner> inner;  // For EXEC, the commands of its transaction.
};

class ReplyObserver {
 public:
  virtual ~ReplyObserver() = default;
  // The reply of a command that was traced has come; not called for replies that were there at once.
  virtual void late_reply(const CommandTrace& trace, std::string_view reply, Instant at) = 0;
};

// A ring of slots: one for each command whose reply cannot leave yet, and one for each part of a scattered command. A
// slot is known by its sequence number. Slots keep their memory, so that a busy connection allocates nothing.
// Invariants: replies reach the output in the order in which their slots were opened, and each slot takes only one
// reply.
// Thread safety: none. The queue owns the waiting replies; the output string is the session's.
class ReplyQueue {
 public:
  // `observer` outlives this.
  ReplyQueue(std::string& output, ReplyObserver& observer) : output_(output), observer_(observer) {}

  // Replies of commands opened from now on are not sent (CLIENT REPLY).
  void set_muted(bool muted) { muted_ = muted; }
  // Returns the trace of an open reply, for the caller to fill in. Requires: is_open().
  CommandTrace& trace(uint64_t sequence) { return at(sequence).trace; }

  bool empty() const { return count_ == 0; }
  size_t size() const { return count_; }
  uint64_t oldest() const { return head_; }  // The replies of all earlier sequences have reached the output.
  // Returns the size of the replies that wait for an earlier one, plus that of the requests whose reply has not come.
  size_t held_bytes() const { return reply_bytes_ + request_bytes_; }
  // Estimates the size of the replies that are still to come. Each is taken to be as large as the largest late reply so
  // far, and that figure shrinks by a quarter with each smaller reply. A new connection begins with a large figure.
  size_t expected_bytes() const { return waiting_ * late_bytes_; }

  // Returns the string into which to write a reply that is known now: the output, or a slot behind those that wait.
  // Call settle() afterwards.
  std::string& immediate();
  // Queues a push message behind all replies so far, even if replies are muted.
  void append_behind(std::string_view push);
  // The push follows the reply of `sequence`, or the oldest one. It may come at any time. Requires: !empty().
  void append_behind(uint64_t sequence, std::string_view push);

  // Reserves the place of a reply that may come later. `request_bytes` counts until it comes.
  uint64_t open(size_t request_bytes);
  // Returns the string into which the reply of `sequence` may be written at once. That is the output if no reply is
  // ahead of it. Requires: the slot was just opened.
  std::string& target(uint64_t sequence) {
    Slot& slot = at(sequence);
    return sequence == head_ && slot.parent == kNoParent && !slot.muted ? output_ : slot.bytes;
  }
  // Marks the reply of `sequence`, which was written into target(), as complete.
  void finish(uint64_t sequence);
  // Takes a late reply. It ignores the reply and returns false if `sequence` is unknown or was answered before.
  bool deliver(uint64_t sequence, std::string_view bytes, Instant when = 0);
  // Whether the slot of `sequence` still waits for its reply.
  bool is_open(uint64_t sequence) const { return contains(sequence) && !at(sequence).done; }

  // A scattered command: a parent slot followed by `parts` part slots (parent + 1 ...). The parent's reply is
  // merged when the last part has come.
  uint64_t open_scatter(std::vector<uint32_t>& part_of_key, uint32_t parts, size_t request_bytes,
                        bool answers_each = false, bool writes = false);

  // Frees the memory of the ring. Requires: empty().
  void trim();

  // Accounts for what was written into immediate().
  void settle();

 private:
  struct Slot {
    std::string bytes;
    size_t counted = 0;        // So much of `bytes` is counted in `reply_bytes_`.
    size_t request_bytes = 0;  // This slot's share of `request_bytes_`.
    uint64_t parent = kNoParent;
    std::unique_ptr<Gathering> scatter;
    CommandTrace trace;
    bool done = false;
    bool muted = false;
  };
  static constexpr uint64_t kNoParent = ~uint64_t{0};

  [[gnu::always_inline]] Slot& at(uint64_t sequence) { return ring_[(sequence - first_) & (slots_ - 1)]; }
  [[gnu::always_inline]] const Slot& at(uint64_t sequence) const { return ring_[(sequence - first_) & (slots_ - 1)]; }
  bool contains(uint64_t sequence) const { return sequence - head_ < count_; }
  void grow();
  [[gnu::always_inline]] inline void prefetch(uint64_t sequence) const;
  void complete(uint64_t sequence, Instant when);
  void close(Slot& slot);
  void drain();
  void take_part(Gathering& scatter, std::string& bytes, uint64_t parent);
  void spread_errors(uint64_t parent);
  std::string failure_of_parts(uint64_t parent) const;
  void merge(uint64_t parent, Instant when);
  void tell(Slot& slot, std::string_view reply, Instant when);

  std::string& output_;
  ReplyObserver& observer_;
  bool muted_ = false;
  std::string unheard_;  // A muted reply is written here, and thrown away.
  std::unique_ptr<Slot[]> ring_;
  size_t slots_ = 0;  // The size of the ring: a power of two, or 0.
  // The sequence that maps to the ring's first slot. An empty ring starts there again, because that slot is in the
  // processor's cache.
  uint64_t first_ = 0;
  uint64_t head_ = 0;  // The sequence of the oldest slot in use.
  size_t count_ = 0;
  size_t reply_bytes_ = 0;
  size_t request_bytes_ = 0;
  size_t waiting_ = 0;  // The number of slots without a reply.
  size_t late_bytes_ = 512 * 1024;
  std::vector<std::unique_ptr<Gathering>> spare_scatters_;
  std::map<uint64_t, std::string> pushes_;  // Push messages, by the sequence of the reply that they follow.
};

}  // namespace cairn::server
