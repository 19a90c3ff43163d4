// Bytes for one client that have not left.
#pragma once

#include <sys/uio.h>

#include <cstddef>
#include <span>
#include <string>
#include <string_view>
#include <vector>
#include "base/bytes.h"

namespace cairn::server {

// Replies are written at the end of tail(). A tail that has become large is set aside as a segment, so what waits for a
// slow client is neither copied when more comes nor moved when some of it leaves. Thread safety: none.
class OutputBuffer {
 public:
  // A command may take back what it has just written here. Other bytes leave only through consume().
  std::string& tail() { return tail_; }
  size_t size() const { return segment_bytes_ + tail_.size() - sent_; }
  bool empty() const { return size() == 0; }
  size_t capacity() const { return segment_bytes_ + tail_.capacity(); }

  // Turns a large tail into a segment. Call it only between two commands.
  void set_aside() {
    if (tail_.size() >= kSegmentBytes) cut();
  }
  // Adds a segment behind all that is buffered, without copying it.
  void append(std::string segment);
  void append(SharedBytes segment);
  // Fills `out` with the first pieces of the output, and returns their number. They are valid until the next call that
  // is not const.
  size_t pieces(std::span<iovec> out) const;
  std::string_view front() const;  // Returns the first piece of the output.
  void consume(size_t bytes);      // Drops bytes from the front. Requires: bytes <= size().
  std::string take();              // Returns all output, and leaves the buffer empty.
  void clear();
  // Gives back memory that an empty buffer keeps.
  void trim() {
    if (empty()) clear();
  }

 private:
  static constexpr size_t kSegmentBytes = 64 * 1024;
  // `segments_` is compacted once more than so many of its entries, and half of them, have been sent.
  static constexpr size_t kSegmentsGone = 64;
  static constexpr size_t kKept = 32 * 1024;  // An empty tail may keep so much capacity.

  void cut();

  std::vector<SharedBytes> segments_;  // Only the entries from `first_` on are unsent.
  size_t first_ = 0;
  size_t segment_bytes_ = 0;
  std::string tail_;
  size_t sent_ = 0;  // So many bytes of the first piece have been sent.
};

}  // namespace cairn::server
