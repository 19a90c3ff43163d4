// Stretches of keys in which a tablet has only deleted rows. Walks find them, and later walks leap over them.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace cairn::storage {

// No key from `begin` on and below `end` has a row.
struct Stretch {
  std::string begin, end;
  uint64_t rows = 0;  // that a walk has passed to find it
};

// The stretches say nothing about files, so flushes and compactions leave them true. Any of them may be forgotten.
// Thread safety: one thread at a time.
// Invariant: the stretches are disjoint, and bytes() is their sum.
class EmptyStretches {
 public:
  static constexpr size_t kBytesMax = 128U << 10;

  bool empty() const { return by_begin_.empty(); }
  size_t bytes() const { return bytes_; }
  // The stretch that has the key, or else the next one in the direction of a walk.
  std::optional<Stretch> ahead(std::string_view key, bool back) const;
  void copy_under(std::string_view prefix, EmptyStretches& to) const;

  void add(Stretch stretch);
  void written(std::string_view key) {
    if (!by_begin_.empty()) cut_at(key);
  }
  // Rows have come without written(). What a walk of an earlier epoch has found is void.
  void forget();
  uint64_t epoch() const { return epoch_; }

 private:
  struct Entry {
    std::string end;
    uint64_t used = 0;  // a later use has a higher number
  };
  using Entries = std::map<std::string, Entry, std::less<>>;

  void cut_at(std::string_view key);
  void insert(std::string begin, Entry entry);
  Entries::iterator erase(Entries::iterator at);
  void shrink();

  Entries by_begin_;  // disjoint
  size_t bytes_ = 0;
  uint64_t uses_ = 0;
  uint64_t rows_ = 0;           // that were passed to find them
  uint64_t unused_writes_ = 0;  // since the last use
  uint64_t epoch_ = 0;
};

// What one walk knows and learns about deleted rows. Its cursor tells it of every key. Not thread safe.
class StretchFinder {
 public:
  // A walk that lacks the newest memtable may take rows for alive that are known to be deleted.
  enum class Sees : uint8_t { kAll, kOlderRows };
  static constexpr uint64_t kRowsMin = 32;  // of a stretch that is worth a note

  // `known` outlives the finder, and may grow meanwhile. The walk is `exhausted` after `passed_max` deleted rows.
  StretchFinder(const EmptyStretches& known, Sees sees, uint64_t passed_max = ~uint64_t{0});

  void begin(bool back);  // at a key that need not follow the last one
  // The next key. Null: the walk goes on as usual. Otherwise it leaps over that stretch.
  const Stretch* meet(std::string_view key, bool deleted) {
    return deleted || present_.rows > 0 || asks_always_ ? look_at(key, deleted) : nullptr;
  }

  uint64_t passed() const { return passed_; }
  bool exhausted() const { return passed_ >= passed_max_; }
  std::vector<Stretch> take_found();

 private:
  const Stretch* look_at(std::string_view key, bool deleted);
  const Stretch* known_at(std::string_view key);
  void extend(std::string_view key);
  void close();

  const EmptyStretches& known_;
  const bool asks_always_;
  const uint64_t passed_max_, rows_min_;
  bool back_ = false;
  bool looked_ahead_ = false;
  std::optional<Stretch> ahead_;
  Stretch present_;
  bool leapt_ = false;  // within present_
  uint64_t passed_ = 0;
  std::vector<Stretch> found_;
};

}  // namespace cairn::storage
