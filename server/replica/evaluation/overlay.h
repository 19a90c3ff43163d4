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
  // One pending write. It is valid until it is applied, rolled back or dropped.
  struct Row {
    std::string_view key, value;
    BatchPosition written;
    bool deleted = false;
  };
  struct SortedRow {
    mutable const Row* newest;  // A later write of the same key replaces this pointer.
    friend bool operator<(const SortedRow& a, const SortedRow& b) { return a.newest->key < b.newest->key; }
    friend bool operator<(const SortedRow& a, std::string_view key) { return a.newest->key < key; }
    friend bool operator<(std::string_view key, const SortedRow& b) { return key < b.newest->key; }
  };
  using SortedRows = std::set<SortedRow, std::less<>>;

  Overlay() = default;
  Overlay(const Overlay&) = delete;
  Overlay& operator=(const Overlay&) = delete;

  const Row* find(std::string_view key, uint64_t hash) {  // `hash` must be hash64(key).
    return rows_ == 0 ? nullptr : link_of(key, static_cast<uint32_t>(hash));
  }
  const Row* find(std::string_view key) { return find(key, hash64(key)); }
  const SortedRows& sorted();  // Returns the pending rows in key order. write() leaves the iterators valid.
  bool has_prefix(std::string_view prefix);
  // Returns the batch with a pending deletion of all rows, or 0. While there is one, rows that are not in the overlay
  // count as absent.
  uint64_t clear_batch() const { return cleared_.batch; }

  // Records a pending write or deletion of a row. `position` must rise with every call.
  void write(BatchPosition position, std::string_view key, std::string_view value, bool deleted);
  // Records a pending deletion of all rows written before `position`. rollback() does not undo it, which is safe
  // because a command that clears never has to wait for rows.
  void clear_all(BatchPosition position);
  // Removes from the newest batch's payload each operation whose row the same batch writes again later.
  void strike_overwritten(uint64_t batch, std::string& payload) const;

  // Call this before each command. rollback() undoes the writes since this call.
  void begin() { undoable_ = 0; }
  void rollback();

  // Drops the pending writes up to `position`, because the tablet has applied them.
  void applied(BatchPosition position);
  void drop();  // Drops all pending writes.

 private:
  struct Write : Row {
    Write(const Row& row, uint32_t key_hash) : Row(row), hash(key_hash) {}
    bool newest = true;
    uint32_t hash = 0;
    Write* next_in_bucket = nullptr;
    Write* overwritten = nullptr;  // valid while this write can be rolled back
    // The row's entry in sorted_. It is valid only for the newest write of a key, and while sorted_ exists.
    SortedRows::iterator sorted;
    size_t bytes() const { return key.size() + value.size() + 1; }
  };

  // The pointer to the key's newest write, or the null at the end of its bucket.
  Write*& link_of(std::string_view key, uint32_t hash) {
    Write** link = &buckets_[hash & (buckets_.size() - 1)];
    while (*link != nullptr && ((*link)->hash != hash || (*link)->key != key)) link = &(*link)->next_in_bucket;
    return *link;
  }
  Write* make_newest(Write& write);  // returns the write that was the newest
  void remove(const Write& write);
  void grow();
  void release_indexes();
  void forget_writes();

  LazyQueue<Write, 32> writes_;  // the oldest first
  ByteQueue bytes_;              // Holds the keys and values of writes_.
  std::vector<Write*> buckets_;  // The hash table. Its size is a power of two, or 0.
  size_t buckets_expected_ = 0;  // The size with which the hash table is made again after it was freed.
  size_t rows_ = 0;
  std::optional<SortedRows> sorted_;
  size_t undoable_ = 0;  // The number of writes since begin(), which rollback() would undo.
  BatchPosition cleared_;
};

}  // namespace cairn::server
