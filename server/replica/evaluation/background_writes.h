// Collects the writes of one command that is evaluated apart from the leader's pending writes: the last write of each
// row, and the copies of collections that it asks for. Long commands and the coordinators of transactions use it.
#pragma once

#include <list>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "server/commands/rows/row_view.h"
#include "server/replica/evaluation/long_strings.h"
#include "server/replica/evaluation/overlay.h"
#include "storage/rows/write_batch.h"

namespace cairn::server {

// Returns the prefix that the row shares with all rows of the same version (incarnation) of its collection or long
// string. Empty: the row has no version.
std::string_view version_prefix_of(std::string_view row_key);

// Rows are sorted only when somebody reads, because most large results are written last. The rows under a deleted
// prefix may stay visible, as they do in the overlay. Thread safety: one thread at a time.
class BackgroundWrites {
 public:
  using Effects = RowView::Effects;

  // Versions from `first_fresh` on are fresh: no committed row has them.
  explicit BackgroundWrites(uint64_t first_fresh) : first_fresh_(first_fresh) {}

  void put(std::string_view key, std::string_view value) {
    buffer_and_count_operation({storage::OpKind::kPut, key, value});
  }
  void remove(std::string_view key) { buffer_and_count_operation({storage::OpKind::kDelete, key, {}}); }
  void remove_prefix(std::string_view prefix);
  void put_chunks(LongString& text, size_t chunk_bytes);
  // Copies the rows under the version prefix `from` to the fresh version prefix `to`. Only rows that this evaluation
  // has written are copied now. drain_into() reports the copy of the committed rows.
  void copy_rows_to_new_version(std::string_view from, std::string_view to, bool keep_source);

  // Returns the last write of the row, or null. Its bytes stay valid until free_superseded_writes(), even if the row is
  // written again or its prefix is deleted.
  const Overlay::Row* find_latest_write(std::string_view key);
  const Overlay::SortedRows& sorted_rows();
  void free_superseded_writes();
  // If this version is a copy, returns the prefix under which its committed rows still lie. Otherwise it is empty.
  std::string_view copy_source_prefix(std::string_view version_prefix) const;

  bool is_row_of_new_version(std::string_view row_key) const;
  Effects written() const { return written_; }  // Counts every write, also those that were overwritten.
  // True: the writes stay within `limit`, counting only the last write of each row, and no rows of versions that this
  // command has created.
  bool is_final_entry_within(Effects limit);
  Effects write_totals_for_version(std::string_view version_prefix) const;
  size_t held_bytes() const { return sorted_bytes_ + overwritten_bytes_ + unsorted_.bytes().size(); }

  // Moves the remaining writes into `effects`, after calling `copy(from, to)` for each copy. Rows are ordered by their
  // first write, which decides the order in which blocked clients are woken. But a row always follows the chunks of
  // long strings that it may refer to.
  void drain_into(storage::WriteBatch& effects, const std::function<void(std::string_view, std::string_view)>& copy);

 private:
  struct Write : Overlay::Row {
    bool is_prefix = false;
    bool is_void = false;  // A later deletion of a prefix, or a write further on in writes_, has replaced this write.
    size_t place = 0;      // A sequence number that rises along writes_.
    std::unique_ptr<char[]> bytes;
  };
  struct Copy {
    std::string source;
    size_t place = 0;  // The position of this copy in the order of all copies.
    bool is_void = false;
  };

  void buffer_and_count_operation(const storage::Op& op);
  void merge_unsorted_writes();
  Write& append_write_record(const storage::Op& op);
  void copy_operation_into(Write& write, const storage::Op& op);
  void subtract_from_effect_totals(const Write& write);
  void retire_superseded_write(Write& write);
  void mark_superseded(Write& write);
  static Write& mutable_newest_write(const Overlay::SortedRow& row);

  const uint64_t first_fresh_;
  std::list<Write> writes_;
  Overlay::SortedRows sorted_;
  storage::WriteBatch unsorted_;  // The newest writes, which are not in writes_ and sorted_ yet.
  std::set<std::string_view> removed_prefixes_;
  std::map<std::string, Copy, std::less<>> copies_;  // The map's key is the prefix that is copied to.
  // What was written under each version that existed before this command.
  std::map<std::string, Effects, std::less<>> by_version_;
  std::vector<std::unique_ptr<char[]>> overwritten_;
  size_t next_place_ = 0;
  size_t chunks_end_ = 0;  // The sequence number (Write::place) that follows the last chunk row.
  size_t void_bytes_ = 0;  // The part of sorted_bytes_ that replaced writes take.
  size_t sorted_bytes_ = 0, overwritten_bytes_ = 0;
  Effects written_;
  // Counts the last write of each row, without versions that this command has created. Each write in unsorted_ counts
  // as a new row.
  Effects left_;
};

}  // namespace cairn::server
