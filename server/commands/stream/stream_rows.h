// The entries of a stream as rows (docs/internals/formats/collections.md).
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/codec.h"
#include "server/commands/collection/collection.h"
#include "server/commands/stream/stream_id.h"

namespace cairn::server {

inline constexpr uint64_t kNoLimit = ~uint64_t{0};

std::string row_name_for_stream_id(std::string prefix, StreamId id);
StreamId id_of_row(std::string_view row);
void put_id(std::string& out, StreamId id);
StreamId get_id(Decoder& in);

class Stream {
 public:
  Stream(Call& call, std::string_view key);

  bool usable() { return rows.usable(); }
  bool exists() const { return rows.exists(); }
  uint64_t size() const { return rows.count; }
  StreamId first_id() const { return first_; }  // Returns the id of the first entry, or kLowestId if there is none.
  StreamId last_id() const { return last_; }    // Returns the last id that the stream has given. Its entry may be gone.
  std::optional<StreamId> newest_entry_id();
  std::optional<std::string_view> read_entry_fields(StreamId id);
  std::vector<StreamId> list_entry_ids(StreamId low, StreamId high, uint64_t limit);  // Both ends are included.
  void visit_entries_from(StreamId from, const std::function<bool(StreamId, Argv fields)>& visit);

  // The write and answer functions write to the reply. `low` and `high` are included.
  // `trailing_integers` follow the fields of each entry.
  void append_entry_to_reply(StreamId id, std::optional<std::string_view> fields,
                             std::span<const uint64_t> trailing_integers = {});
  std::vector<StreamId> append_entries_to_reply(
      StreamId low, StreamId high, End from, uint64_t limit,
      std::span<const uint64_t> trailing_integers = {});  // It writes no array header.
  void reply_with_entry_array(StreamId low, StreamId high, End from, uint64_t limit);

  void append(StreamId id, Argv fields);
  void store_entry_fields(StreamId id, Argv fields);  // Gives an entry other fields. Requires: the entry exists.
  bool erase(StreamId id);
  // Removes the entries with the sorted ids `trimmed_ids`. Those before the first remaining entry count as trimmed, and
  // not as deletions from the middle.
  void trim_listed_entries(std::span<const StreamId> trimmed_ids);
  uint64_t count_below(StreamId id, uint64_t limit);
  void trim_oldest(uint64_t count);  // Removes the oldest entries. Requires: count <= size().
  void set_last_id(StreamId id);
  void save();
  // Call this instead of save() if only the progress of groups has changed. That aborts no WATCH, and wakes no client.
  void save_without_modification() {
    rows.may_keep_meta_row = true;
    save();
  }

  // How many entries had been added up to and with this one. None: deletions in the middle hide that.
  std::optional<uint64_t> entries_added_up_to(StreamId id) const;
  bool has_gaps_from(StreamId id) const { return size() > 0 && highest_deleted >= first_ && highest_deleted >= id; }

  Collection rows;
  StreamId highest_deleted;
  uint64_t added = 0;
  uint64_t groups = 0;
  uint64_t groups_made = 0;

 private:
  std::string entry_prefix() const;
  Interval entry_row_interval(StreamId low, StreamId high) const;
  void set_first_id_from_row(const std::optional<std::string>& row);

  StreamId first_, last_;    // Rows below `first_` are trimmed entries, and are ignored.
  uint64_t generation_ = 0;  // Rises when ids start lower again, so that no trimmed row reappears.
};

}  // namespace cairn::server
