// What one evaluation in the background has written: the last write of each row, and the copies that it has asked for.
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

// What all rows of one version of a key begin with. Other rows have none.
std::string_view version_prefix_of(std::string_view row_key);

// Rows are sorted only when somebody reads, because most large results are written last. The rows under a deleted
// prefix may stay visible, as they do in the overlay. Thread safety: one thread at a time.
class BackgroundWrites {
 public:
  using Effects = RowView::Effects;

  // Versions from `first_fresh` on are fresh: no committed row has them.
  explicit BackgroundWrites(uint64_t first_fresh) : first_fresh_(first_fresh) {}

  void put(std::string_view key, std::string_view value) { add({storage::OpKind::kPut, key, value}); }
  void remove(std::string_view key) { add({storage::OpKind::kDelete, key, {}}); }
  void remove_prefix(std::string_view prefix);
  void put_chunks(LongString& text, size_t chunk_bytes);
  // Both are prefixes of versions, and `to` is fresh. Only the own rows are copied now.
  void copy(std::string_view from, std::string_view to, bool keep_source);

  // The former values of a row, and the rows under a deleted prefix, last until release_overwritten().
  const Overlay::Row* find(std::string_view key);
  const Overlay::SortedRows& sorted();
  void release_overwritten();
  // The committed rows that lie under the own ones of this version have that prefix. Empty: it is no copy.
  std::string_view source_of(std::string_view version_prefix) const;

  bool is_fresh(std::string_view row_key) const;
  Effects written() const { return written_; }  // with every overwritten row
  // Of the rows that are not fresh.
  bool leaves_at_most(Effects most);
  Effects written_under(std::string_view version_prefix) const;
  size_t held_bytes() const { return sorted_bytes_ + overwritten_bytes_ + unsorted_.bytes().size(); }

  // Gives up what is left to do. `copy(from, to)` comes before all of it. A row has the place of its first write, by
  // which blocked clients are woken, but it follows the chunks that it may name (OpenChunks).
  void take(storage::WriteBatch& effects, const std::function<void(std::string_view, std::string_view)>& copy);

 private:
  struct Write : Overlay::Row {
    bool is_prefix = false;
    bool is_void = false;  // a later deletion of a prefix, or a write in a later place, has taken it
    size_t place = 0;      // rises in writes_
    std::unique_ptr<char[]> bytes;
  };
  struct Copy {
    std::string source;
    size_t place = 0;  // among the copies
    bool is_void = false;
  };

  void add(const storage::Op& op);
  void sort();
  Write& append(const storage::Op& op);
  void fill(Write& write, const storage::Op& op);
  void uncount(const Write& write);
  void retire(Write& write);
  void make_void(Write& write);
  static Write& write_of(const Overlay::SortedRow& row);

  const uint64_t first_fresh_;
  std::list<Write> writes_;
  Overlay::SortedRows sorted_;
  storage::WriteBatch unsorted_;  // comes behind writes_
  std::set<std::string_view> removed_prefixes_;
  std::map<std::string, Copy, std::less<>> copies_;         // by their destination
  std::map<std::string, Effects, std::less<>> by_version_;  // of versions that are not fresh
  std::vector<std::unique_ptr<char[]>> overwritten_;
  size_t next_place_ = 0;
  size_t chunks_end_ = 0;  // the place behind the last chunk row
  size_t void_bytes_ = 0;  // a part of sorted_bytes_
  size_t sorted_bytes_ = 0, overwritten_bytes_ = 0;
  Effects written_;
  Effects left_;  // It counts rows of unsorted_ as if they were all new.
};

}  // namespace cairn::server
