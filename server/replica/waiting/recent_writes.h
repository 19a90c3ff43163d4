// Tells a read without locks whether a key of the range was written since it was read. A reader keeps only a number,
// and need not say when it has finished. Pure.
#pragma once

#include <string_view>

#include "server/replica/waiting/written_keys.h"

namespace cairn::server {

// Invariant: a key that was written after a mark counts as written since that mark. Other keys may count too, because
// the table is bounded, and is dropped when nobody has asked for a mark for kWritesWithoutMarkMax writes.
class RecentWrites {
 public:
  using Mark = WrittenKeys::Run;
  static constexpr size_t kKeysMax = 8192, kWritesWithoutMarkMax = 8192;

  Mark mark();
  bool is_recording() const { return first_ != 0; }
  void record(std::string_view operations);  // Takes the operations of a write batch. Requires is_recording().
  // `key_prefix` is what all rows of the key begin with.
  bool was_written_since(std::string_view key_prefix, Mark mark) const {
    return !is_recording() || mark < first_ || written_.was_written_since(key_prefix, mark);
  }

 private:
  void stop_recording();

  WrittenKeys written_{kKeysMax};
  // The first and the newest mark of this recording. Only the first one is an open run, which keeps the table alive.
  Mark first_ = 0, newest_ = 0;
  size_t writes_since_mark_ = 0;
};

}  // namespace cairn::server
