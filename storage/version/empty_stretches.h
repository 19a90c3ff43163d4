// Caches key ranges that contain only tombstones. One scan finds such a "stretch", and later scans skip it.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace cairn::storage {

// A key range [begin, end) without live rows.
struct Stretch {
  std::string begin, end;
  uint64_t rows = 0;  // The number of deleted rows that a scan skipped in it.
};

// The stretches say nothing about files, so flushes and compactions leave them true. Any of them may be forgotten.
// Thread safety: one thread at a time.
// Invariant: the stretches are disjoint, and bytes() is their sum.
class EmptyStretches {
 public:
  static constexpr size_t kBytesMax = 128U << 10;

  bool empty() const { return by_begin_.empty(); }
  size_t bytes() const { return bytes_; }
  // Returns the stretch that contains the key, or else the next one in scan direction.
  std::optional<Stretch> find_at_or_next(std::string_view key, bool reverse) const;
  void copy_under(std::string_view prefix, EmptyStretches& to) const;

  void add(Stretch stretch);
  void written(std::string_view key) {
    if (!by_begin_.empty()) exclude_written_key(key);
  }
  // Drops all stretches, after rows were added without written(). It starts a new epoch, which invalidates what running
  // scans find.
  void forget();
  uint64_t epoch() const { return epoch_; }

 private:
  struct Entry {
    std::string end;
    uint64_t used = 0;  // The sequence number of the last use, for LRU eviction.
  };
  using Entries = std::map<std::string, Entry, std::less<>>;

  void exclude_written_key(std::string_view key);
  void insert(std::string begin, Entry entry);
  Entries::iterator erase(Entries::iterator at);
  void evict_least_recently_used();

  Entries by_begin_;  // The stretches, keyed by their first key.
  size_t bytes_ = 0;
  uint64_t uses_ = 0;
  uint64_t rows_ = 0;           // The deleted rows that scans skipped to find the stretches.
  uint64_t unused_writes_ = 0;  // The number of writes since a stretch was last used.
  uint64_t epoch_ = 0;
};

// Helps one scan to skip known stretches and to find new ones. The scan reports every key to it. Not thread safe.
class StretchFinder {
 public:
  // A scan without the newest memtable (kOlderRows) may see live rows inside a stretch, because it misses their
  // tombstones.
  enum class Sees : uint8_t { kAll, kOlderRows };
  static constexpr uint64_t kRowsMin = 32;  // Shorter stretches are not recorded.

  // `known` outlives the finder, and may grow meanwhile. The walk is `exhausted` after `passed_max` deleted rows.
  StretchFinder(const EmptyStretches& known, Sees sees, uint64_t passed_max = ~uint64_t{0});

  void begin(bool reverse);  // Call this after every seek.
  // Reports the scan's next key. Returns a stretch that the scan should skip, or null.
  const Stretch* meet(std::string_view key, bool deleted) {
    return deleted || present_.rows > 0 || asks_always_ ? track_key_and_find_skip(key, deleted) : nullptr;
  }

  uint64_t passed() const { return passed_; }
  bool exhausted() const { return passed_ >= passed_max_; }
  std::vector<Stretch> take_found();

 private:
  const Stretch* track_key_and_find_skip(std::string_view key, bool deleted);
  const Stretch* known_empty_range_at(std::string_view key);
  void extend_current_empty_range(std::string_view key);
  void finish_current_empty_range();

  const EmptyStretches& known_;
  const bool asks_always_;
  const uint64_t passed_max_, rows_min_;
  bool back_ = false;
  bool looked_ahead_ = false;
  std::optional<Stretch> ahead_;
  Stretch present_;
  bool leapt_ = false;  // The scan has skipped a known stretch inside `present_`.
  uint64_t passed_ = 0;
  std::vector<Stretch> found_;
};

}  // namespace cairn::storage
