// The rows of one list, set, sorted set, stream, JSON document or Bloom filter during one evaluation
// (docs/internals/formats/collections.md).
#pragma once

#include <boost/container/small_vector.hpp>
#include <functional>
#include <map>
#include <memory_resource>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/commands/collection/call.h"
#include "server/commands/collection/packed_items.h"
#include "server/commands/rows/row_groups.h"

namespace cairn::server {

// An interval of row names. `from` is included, and `to` is not.
struct Interval {
  std::string from, to;
};
// The lowest name above `name`.
inline std::string next_name(std::string_view name) { return std::string(name) + '\0'; }
// All names that begin with `prefix`, which has a byte below 0xff.
Interval interval_with_prefix(std::string_view prefix);

// A sorted map from row names to values. The first byte of a name tells which part of the collection the row belongs
// to. A small collection keeps the map in the key's meta row, and a large one has a row for each name. The code of
// lists, sets and the other types does not see the difference.
//
// A small set or sorted set has no map. Its members are packed() into the meta row instead, each only once. A large one
// may store its rows in RowGroups, which its code does not see either.
class Collection {
 public:
  // A visitor returns false to stop. Its views last only for the call, which must not change this collection.
  using Visit = std::function<bool(std::string_view name, std::string_view value)>;
  struct Scan {
    End from = End::kLow;
    uint64_t expected = 64;  // The number of rows to read in the first page.
    bool values = true;      // False: the visitor needs no values, so they may come empty.
  };

  // Reads the meta row. A key of another type looks empty.
  Collection(Call& call, std::string_view key, Encoding encoding);

  // False: the command ends here, because rows are missing or WRONGTYPE was answered.
  bool usable();
  bool exists() const { return meta_.has_value(); }  // Whether the key exists, with any type.
  bool wrong_type() const { return meta_ && meta_->encoding != encoding_; }
  Encoding encoding() const { return encoding_; }
  bool exploded() const { return version_ != 0; }
  // Returns null if the collection is a map of rows.
  PackedItems* packed() { return layout_ == Layout::kPacked ? &packed_ : nullptr; }
  // Turns a packed collection into an empty map, and returns its items, which the caller then puts as rows.
  PackedItems take_items_and_unpack();
  // Returns true once for a set or sorted set that was written before the cluster could pack it.
  bool take_pending_pack_check();
  std::string_view header() const {
    return header_;
  }  // The header that the code of the type has given to save_or_delete_if_empty().
  Call& call() const { return call_; }
  // Charges the WorkBudget for opening this key. False: the command has to run again in the background.
  bool pay_for_opening() { return call_.spend(WorkBudget::kSeek + inline_rows_.size() + packed_.size()); }

  // Returns a buffer in which to build a row name, so that the next call needs no copy. The buffer is valid until the
  // next call of any function.
  [[gnu::always_inline]] char* name_room(size_t bytes) {
    const size_t all = prefix_bytes() + bytes;
    if (all > row_key_.size()) row_key_.resize(std::max(all, row_key_.capacity()), boost::container::default_init);
    return row_key_.data() + prefix_bytes();
  }
  // The returned view lasts until the row is written, or in a set or sorted set until the next change or scan.
  std::optional<std::string_view> get_row(std::string_view name);
  // Visits the rows of the interval. Returns false if rows must be fetched first.
  bool scan_rows(const Interval& names, const Scan& how, const Visit& visit);
  // list_row_names() returns the first `count` names of the interval, and row_name_at_offset() the name that follows
  // `skipped` others.
  std::vector<std::string> list_row_names(const Interval& names, End from, uint64_t count);
  std::optional<std::string> row_name_at_offset(const Interval& names, End from, uint64_t skipped = 0);

  void put_row(std::string_view name, std::string_view value);
  void remove_row(std::string_view name);
  // discard_rows_with_prefix() and discard_rows_between() free rows without reading them. The rows stay visible until
  // the commit, so the caller must not read them again.
  void discard_rows_with_prefix(std::string_view prefix);
  // Frees the rows that a bound of the collection has passed in moving from the prefix `from` to the prefix `to`. Both
  // prefixes have the same length.
  void discard_rows_between(std::string_view from, std::string_view to);

  // Deletes the key, of any type. What is put afterwards makes a new collection.
  void delete_key_and_reset(bool keep_expiry = false);
  // Deletes all rows at once, for a type that then puts back what stays. Expiry and encoding stay too.
  void clear_rows_for_rewrite();
  // Says that a new collection is certain to be saved with this many elements. A large one is then not gathered in
  // memory first.
  void use_row_layout_if_large(uint64_t elements);
  // Makes a new set or sorted set too large to be packed out of the rows that `fill` adds, and sets its count.
  // Requires: it is empty and certain to be saved.
  void put_new_members(uint64_t members, uint64_t member_bytes, const std::function<void(RowGroupWriter&)>& fill);
  // Gives each name a row of its own, however small the collection is. Requires: !packed().
  void use_row_layout() {
    if (!exploded() && call_.ok()) convert_inline_to_rows();
  }
  // Writes the meta row, or deletes the key if it is empty and no stream. Only announce() and announce_stored() may
  // follow.
  void save_or_delete_if_empty(std::string_view header = {});
  // Sends the event of a change, in the class of the type, and `del` if the change has left nothing.
  void announce(std::string_view event) const {
    if (call_.ctx.rows.events != 0) send_keyspace_notifications(event, false);
  }
  // Announces a collection that has replaced the key's earlier value. An empty result counts only as a deletion.
  void announce_stored(std::string_view event) const {
    if (call_.ctx.rows.events != 0) send_keyspace_notifications(event, true);
  }

  uint64_t count = 0;     // The number of elements. The code of each type keeps it current.
  bool outgrown = false;  // Redis would have given up its compact encoding for this collection.
  // With this, save_or_delete_if_empty() does not write a meta row that would be as it is. Blocked clients wake only at
  // a write of that row, so the change must be none that they wait for.
  bool may_keep_meta_row = false;
  uint64_t expire_ms = 0;
  // The key existed before the command, with any type. Otherwise save_or_delete_if_empty() sends the event `new`.
  bool existed = false;

 private:
  // The values are stored in the meta row. kUnpacked is a map of rows that was found too large to be packed.
  enum class Layout : uint8_t { kRows = 0, kPacked = 1, kUnpacked = 2 };

  // A command reads each group once, and writes it once. Otherwise one on many members would hold a copy of a group for
  // each of them.
  struct OpenGroup {
    std::string_view rows;
    std::string changed = {};  // If it is not empty, `rows` points to it, and it is not written yet.
  };
  using OpenGroups = std::map<std::string, OpenGroup>;

  bool can_use_packed_layout() const;
  uint8_t flags() const;
  void decode();
  void send_keyspace_notifications(std::string_view event, bool stored) const;
  bool scan_stored_rows_in_pages(const Interval& names, const Scan& how, const Visit& visit);
  bool visit_group(std::string_view group, const Interval& names, const Visit& visit);
  RowResult get_stored_row(std::string_view name);
  void write_stored_row(std::string_view name, std::optional<std::string_view> value);
  OpenGroups::iterator open_group_of(std::string_view name);
  void write_changed_groups();
  bool try_to_change_group(std::string_view name, std::optional<std::string_view> value);
  RowGroupWriter group_writer(uint64_t members, uint64_t member_bytes);
  bool fits_inline() const;
  void convert_inline_to_rows();
  void set_version_and_row_prefix(uint64_t version);
  std::string_view row_key(std::string_view name);
  std::string_view key_prefix() const { return {row_key_.data(), key_prefix_bytes_}; }
  size_t prefix_bytes() const { return key_prefix_bytes_ + 1 + sizeof version_; }
  std::string_view copy_into_arena(std::string_view bytes);

  Call& call_;
  const std::string_view key_;
  const Encoding encoding_;
  std::optional<MetaRow> meta_;
  boost::container::small_vector<char, 128>
      row_key_;  // A buffer that begins with the key's prefix, then kind and version if the collection is exploded.
  size_t key_prefix_bytes_ = 0;
  std::string_view header_;
  uint64_t version_ = 0;
  Layout layout_ = Layout::kRows;
  RowGroups groups_;
  OpenGroups open_groups_;
  bool lost_group_ = false;  // The stored meta row still counts it.
  PackedItems packed_;       // It is empty unless the layout is kPacked, in which case there are no rows.
  std::pmr::monotonic_buffer_resource memory_;
  // The rows of a small collection, which is stored in its meta row. Its size limit is checked only in
  // save_or_delete_if_empty().
  std::pmr::map<std::string_view, std::string_view> inline_rows_{&memory_};
};

}  // namespace cairn::server
