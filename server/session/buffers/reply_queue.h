// Puts replies of one connection in the order of its commands, although some arrive late.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/types.h"
#include "server/commands/command.h"

namespace cairn::server {

// How the replies of the parts of a scattered command become one.
struct Gathering {
  std::vector<uint32_t> part_of_key;  // in the order of the keys
  uint32_t parts = 0;
  uint32_t parts_left = 0;
  bool answers_each = false;            // The error of a part stands for each of its keys, and not for all.
  bool writes = false;                  // A part without an error may have changed data.
  size_t bytes = 0;                     // of the replies that came
  std::vector<std::string_view> rests;  // scratch of the merge: what of each part was not used yet
};

// What is to be known of a command when its reply has come: how long it took, and what it was.
struct CommandTrace {
  struct Inner {
    const CommandSpec* spec = nullptr;
    const SubcommandSpec* subcommand = nullptr;
  };
  const CommandSpec* spec = nullptr;  // null: nobody asks
  const SubcommandSpec* subcommand = nullptr;
  Instant arrived = 0;
  Instant started = 0;
  Instant handed_over = 0;   // its work was done then, and it waits for its commit; 0: it works elsewhere, or reads
  std::string arguments;     // packed (slow_log.h); empty where nothing is logged
  std::vector<Inner> inner;  // of EXEC
};

class ReplyObserver {
 public:
  virtual ~ReplyObserver() = default;
  // The reply of a command that was traced has come; not called for replies that were there at once.
  virtual void late_reply(const CommandTrace& trace, std::string_view reply, Instant at) = 0;
};

// A ring of slots, one for each command whose reply cannot leave yet and one for each part of a scattered
// one. Slots keep their memory, so that a busy connection allocates nothing.
//
// Thread safety: none. Ownership: of the waiting replies; the output string is the session's.
class ReplyQueue {
 public:
  // `observer` outlives this.
  ReplyQueue(std::string& output, ReplyObserver& observer) : output_(&output), observer_(observer) {}

  // Replies of commands opened from now on are not sent (CLIENT REPLY).
  void set_muted(bool muted) { muted_ = muted; }
  // Replies leave into `output` from now on. Returns where they have gone so far. Requires: empty().
  std::string* exchange_output(std::string* output) { return std::exchange(output_, output); }
  // The trace of an open reply, to be filled in. It keeps its memory. Requires: is_open().
  CommandTrace& trace(uint64_t sequence) { return at(sequence).trace; }

  bool empty() const { return count_ == 0; }
  size_t size() const { return count_; }
  uint64_t oldest() const { return head_; }  // replies of all earlier sequences have left
  // Replies that wait for an earlier one, and requests whose reply has not come; in bytes.
  size_t held_bytes() const { return reply_bytes_ + request_bytes_; }
  size_t reply_bytes() const { return reply_bytes_; }
  // What the replies that are still to come will take, by the size of those that came late so far: the largest,
  // forgotten by a quarter with each smaller one. The first of a connection may be large.
  size_t expected_bytes() const { return waiting_ * late_bytes_; }

  // Where a reply that is known now is to be written: the output, or behind what is waiting. Call settle()
  // afterwards.
  std::string& immediate();
  void append_behind(std::string_view push);  // behind all replies so far, muted or not
  // The push follows the reply of `sequence`, or the oldest one. It may come at any time. Requires: !empty().
  void append_behind(uint64_t sequence, std::string_view push);

  // Reserves the place of a reply that may come later. `request_bytes` counts until it comes.
  uint64_t open(size_t request_bytes);
  // Where the reply of `sequence` may be written at once: the output if nothing is ahead of it. Requires:
  // just opened.
  std::string& target(uint64_t sequence) {
    Slot& slot = at(sequence);
    return sequence == head_ && slot.parent == kNoParent && !slot.muted ? *output_ : slot.bytes;
  }
  // The reply of `sequence` is complete in its target.
  void finish(uint64_t sequence);
  // The reply of `sequence`, from elsewhere. Unknown or answered before: ignored, false.
  bool deliver(uint64_t sequence, std::string_view bytes, Instant when = 0);
  // True until its reply is complete.
  bool is_open(uint64_t sequence) const { return contains(sequence) && !at(sequence).done; }

  // Returns the sequence of the scattered command of which `sequence` is a part, and otherwise `sequence` itself.
  // Requires: its reply has not left.
  uint64_t command_of(uint64_t sequence) const {
    return at(sequence).parent == kNoParent ? sequence : at(sequence).parent;
  }

  // A scattered command: a parent slot followed by `parts` part slots (parent + 1 ...). The parent's reply is
  // merged when the last part has come.
  uint64_t open_scatter(std::vector<uint32_t>& part_of_key, uint32_t parts, size_t request_bytes,
                        bool answers_each = false, bool writes = false);

  // Gives its memory back. Requires: empty().
  void trim();

  // Accounts for what was written into immediate().
  void settle();

 private:
  struct Slot {
    std::string bytes;
    size_t counted = 0;        // of `bytes`, in reply_bytes_
    size_t request_bytes = 0;  // in request_bytes_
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

  std::string* output_;
  ReplyObserver& observer_;
  bool muted_ = false;
  std::string unheard_;  // where a muted reply is written
  std::unique_ptr<Slot[]> ring_;
  size_t slots_ = 0;    // a power of two, or 0
  uint64_t first_ = 0;  // the sequence in the first slot. An empty ring begins there again: that one is in the cache.
  uint64_t head_ = 0;   // sequence of the oldest slot
  size_t count_ = 0;
  size_t reply_bytes_ = 0;
  size_t request_bytes_ = 0;
  size_t waiting_ = 0;  // slots without a reply
  size_t late_bytes_ = 512 * 1024;
  std::vector<std::unique_ptr<Gathering>> spare_scatters_;
  std::map<uint64_t, std::string> pushes_;  // by the sequence of the reply that they follow
};

}  // namespace cairn::server
