// Effects that were evaluated but are not applied yet, newest value per row. Evaluation reads it before the tablet.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/checksum.h"
#include "server/replica/evaluation/byte_queue.h"

namespace cairn::server {

// Where an operation ends: in which batch, and after how many bytes of its payload.
struct BatchPosition {
  uint64_t batch = 0;
  size_t end = 0;
  friend auto operator<=>(const BatchPosition&, const BatchPosition&) = default;
};

// A queue of writes, and a hash table of each row's newest write. Rows are sorted only when a scan needs that, because
// most leave within a millisecond. Not thread safe: on the range's loop.
class Overlay {
 public:
  // Valid until it is applied, rolled back or dropped.
  struct Row {
    std::string_view key, value;
    BatchPosition written;
    bool deleted = false;
  };
  struct SortedRow {
    mutable const Row* newest;  // a later write of the key takes this place
    friend bool operator<(const SortedRow& a, const SortedRow& b) { return a.newest->key < b.newest->key; }
    friend bool operator<(const SortedRow& a, std::string_view key) { return a.newest->key < key; }
    friend bool operator<(std::string_view key, const SortedRow& b) { return key < b.newest->key; }
  };
  using SortedRows = std::set<SortedRow, std::less<>>;

  Overlay() = default;
  Overlay(const Overlay&) = delete;
  Overlay& operator=(const Overlay&) = delete;

  const Row* find(std::string_view key, uint64_t hash) {  // hash64(key)
    return rows_ == 0 ? nullptr : link_of(key, static_cast<uint32_t>(hash));
  }
  const Row* find(std::string_view key) { return find(key, hash64(key)); }
  const SortedRows& sorted();  // write() leaves its iterators valid
  bool has_prefix(std::string_view prefix);
  // The batch of a pending CLEAR: rows that are not in the overlay are absent. 0 = none.
  uint64_t clear_batch() const { return cleared_.batch; }

  // `position` rises with every call.
  void write(BatchPosition position, std::string_view key, std::string_view value, bool deleted);
  // Everything before it is gone. Not undone by rollback(): evaluations that clear never ask for rows.
  void clear_all(BatchPosition position);
  // Takes the operations out of the newest batch's payload whose rows it writes again later.
  void strike_overwritten(uint64_t batch, std::string& payload) const;

  // One evaluation: begin(), then writes, then nothing or rollback().
  void begin() { undoable_ = 0; }
  void rollback();

  // The tablet has every operation up to `position`.
  void applied(BatchPosition position);
  void drop();  // everything

 private:
  struct Write : Row {
    Write(const Row& row, uint32_t key_hash) : Row(row), hash(key_hash) {}
    bool newest = true;
    uint32_t hash = 0;
    Write* next_in_bucket = nullptr;
    Write* overwritten = nullptr;  // valid while this write can be rolled back
    SortedRows::iterator sorted;   // of a newest write, while there are sorted rows
    size_t bytes() const { return key.size() + value.size() + 1; }
  };

  // The pointer to the key's newest write, or the null at the end of its bucket.
  Write*& link_of(std::string_view key, uint32_t hash) {
    Write** link = &buckets_[hash & (buckets_.size() - 1)];
    while (*link != nullptr && ((*link)->hash != hash || (*link)->key != key)) link = &(*link)->next_in_bucket;
    return *link;
  }
  Write* make_newest(Write& write);           // returns the write that was the newest
  SortedRows::iterator sort_in_last_write();  // Requires: its key is new.
  void remove(const Write& write);
  void grow();
  void release_indexes();
  void forget_writes();

  LazyQueue<Write, 32> writes_;  // the oldest first
  ByteQueue bytes_;              // of their keys and values
  std::vector<Write*> buckets_;  // a power of two, or empty
  size_t buckets_expected_ = 0;  // when they are needed again
  size_t rows_ = 0;
  std::optional<SortedRows> sorted_;
  size_t undoable_ = 0;  // writes since begin()
  BatchPosition cleared_;
};

}  // namespace cairn::server
