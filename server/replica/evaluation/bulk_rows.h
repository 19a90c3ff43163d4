// Rows under versions that no meta row names yet. Nobody sees them, so they enter the log in small pieces between other
// commands. The last entry of their command names them.
#pragma once

#include <deque>
#include <map>
#include <set>
#include <string>

#include "storage/rows/write_batch.h"

namespace cairn::storage {
class PinnedRows;
}  // namespace cairn::storage

namespace cairn::server {

using Prefixes = std::set<std::string, std::less<>>;

// Those of one command. Thread safety: one thread at a time.
class BulkRows {
 public:
  explicit BulkRows(size_t piece_bytes) : piece_bytes_(piece_bytes) {}

  // The rows are read when their piece is made. Copies come before all other operations.
  void add_copy(std::string_view from, std::string_view to);
  // Takes the operations on versions from `first_version` on out of `effects`, which has a header.
  void take_from(storage::WriteBatch& effects, uint64_t first_version);

  bool empty() const { return copies_.empty() && pieces_.empty(); }
  const Prefixes& prefixes() const { return prefixes_; }
  storage::WriteBatch next_piece(storage::PinnedRows& rows);  // may wait for the disk

 private:
  struct Copy {
    std::string from, to, reached;
  };
  const size_t piece_bytes_;
  std::deque<Copy> copies_;
  std::deque<storage::WriteBatch> pieces_;
  Prefixes prefixes_;
};

// The prefixes of all bulk rows of a range that are on their way. One row lists them, so that the next leader deletes
// what a command has left unfinished. Pure.
class OpenPrefixes {
 public:
  static constexpr std::string_view kRow = "\xff\xff\xff\xff\x02open";

  bool loaded() const { return loaded_; }
  void load(std::string_view row);  // first; an absent row is empty
  bool has_abandoned() const { return open_.contains(kAbandoned); }
  void abandon(uint64_t command);

  // These add what they change to `batch`.
  void open(uint64_t command, const Prefixes& prefixes, storage::WriteBatch& batch);
  void close(uint64_t command, storage::WriteBatch& batch);
  void delete_abandoned(storage::WriteBatch& batch);
  void delete_all(storage::WriteBatch& batch);

 private:
  static constexpr uint64_t kAbandoned = 0;
  void write(storage::WriteBatch& batch) const;

  bool loaded_ = false;
  std::map<uint64_t, Prefixes> open_;
};

}  // namespace cairn::server
