// What the evaluation of a command may see and do. Implemented by the replica (pending overlay over tablet)
// and, in tests, by an in-memory view.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/lazy_queue.h"
#include "server/commands/rows/level.h"
#include "server/commands/rows/notice.h"
#include "server/commands/rows/row_limits.h"
#include "server/commands/rows/work_budget.h"

namespace cairn::storage {
struct RowPage;
}  // namespace cairn::storage

namespace cairn::sharding {
struct RangeDescriptor;
}  // namespace cairn::sharding

namespace cairn::server {

namespace indexing {
struct Catalog;
}  // namespace indexing

class SubscriberCounts;
class ConvergentRowSteps;

enum class RowState : uint8_t {
  kFound,
  kAbsent,
  kNeedsRows,  // not in memory; the view has noted it. Evaluation returns EvalStatus::kNeedsRows and is run
               // again later.
};

struct RowResult {
  RowState state = RowState::kAbsent;
  std::string_view
      value;  // valid until this evaluation ends; unaffected by writes of the same evaluation to other rows
};

// Chunk rows that hold a string.
struct ChunksWritten {
  uint64_t version = 0;
  uint32_t chunk_bytes = 0;
};
// The version that write_chunks() returns while the chunk rows are still to be written. The evaluation is run again
// once they are.
inline constexpr uint64_t kChunksToCome = 0;
// A range whose versions begin at this number keeps a marker row for each key that has rows besides its meta row
// (RowView::has_marks()).
inline constexpr uint64_t kMarkedVersions = uint64_t{1} << 56;

using DatabaseSet = uint16_t;  // a bit for each number
constexpr DatabaseSet only_database(uint8_t number) { return static_cast<DatabaseSet>(1U << number); }

// What an evaluation has done with the databases of its range (databases.h).
struct DatabaseUse {
  DatabaseSet entered = 0;
  DatabaseSet changed = 0;  // The databases whose keys were replaced, by a flush or a swap.
  bool mapped = false;      // The evaluation has written or deleted kDatabasesRow.
};

// Reads see, newest first: writes of this evaluation, effects proposed but not committed, committed rows.
class RowView : public RowLimits {
 public:
  virtual ~RowView() = default;
  virtual RowResult get(std::string_view row_key) = 0;
  // Visits the rows with `prefix` in key order. kFound: visited (perhaps none). kNeedsRows: nothing useful
  // was visited.
  virtual RowState scan(std::string_view prefix,
                        const std::function<bool(std::string_view key, std::string_view value)>& visit) = 0;

  // Tells where a page, a scan of a limited number of rows, has ended. After kFound, `complete` says that the prefix
  // has no more rows; otherwise rows were looked at up to `reached`. Beyond the page's bounds, only rows that are not
  // committed yet may be visited.
  struct PageEnd {
    bool complete = false;
    std::string reached;
  };
  virtual RowState page(const storage::RowPage& page,
                        const std::function<bool(std::string_view key, std::string_view value)>& visit,
                        PageEnd& end) = 0;
  // The row keys of one page. keys_of_one_moment() reads several pages as they all were at one instant since the
  // command arrived, and returns false if rows must be fetched first.
  struct PageKeys {
    std::vector<std::string> keys;
    PageEnd end;
  };
  virtual bool keys_of_one_moment(const std::vector<storage::RowPage>& pages, std::vector<PageKeys>& found);
  // A page of meta rows, for a script that lists keys. The view may leave out the keys that do not match `pattern`.
  // The page may end before it is full; then `end.reached` need not be the key of a row.
  virtual RowState page_of_keys(const storage::RowPage& rows, std::string_view /*pattern*/,
                                const std::function<bool(std::string_view key, std::string_view value)>& visit,
                                PageEnd& end) {
    return page(rows, visit, end);
  }
  // One more than the last slot of the range.
  virtual uint32_t slots_end() const { return 16384; }

  // False: the key of this meta row certainly has no element rows, so it may be overwritten without being
  // read.
  virtual bool may_be_exploded(std::string_view /*meta_key*/) { return true; }
  // Whether the range keeps a marker row for every key that has rows besides its meta row. The filters of SSTables then
  // tell without a read that a key has none.
  virtual bool has_marks(std::string_view /*key_prefix*/) const { return false; }
  // True: the leader deletes the due fields of this hash in steps, and then runs the evaluation again.
  virtual bool defer_expiry(std::string_view /*meta_key*/) { return false; }

  // Effects. Visible to later reads of this evaluation and of later ones.
  virtual void put(std::string_view row_key, std::string_view value) = 0;
  virtual void remove(std::string_view row_key) = 0;
  virtual void remove_prefix(std::string_view prefix) = 0;
  virtual void clear_all() = 0;  // every row of the range

  // Whether rows under a new version, which no reader sees yet, may be spread over many log entries. Only then may
  // copy_bulk() and move_bulk() be called.
  virtual bool writes_bulk() const { return false; }
  // `to`, the prefix of a fresh version, gets the rows under `from` as this evaluation has left them.
  virtual void copy_bulk(std::string_view /*from*/, std::string_view /*to*/) {}
  // Copies as copy_bulk() does, and deletes the rows under `from`.
  virtual void move_bulk(std::string_view /*from*/, std::string_view /*to*/) {}
  // True: the changes under this prefix of a version are too many for one entry, and should move to a fresh one.
  virtual bool outgrows_entry(std::string_view /*prefix*/) { return false; }

  // Strings and values of fields of more bytes are kept in chunk rows.
  virtual uint64_t whole_bytes_max() const { return ~0ull; }
  // Writes chunk rows for the text `head` + `tail` of the key that `key_prefix` (append_key_prefix()) stands for,
  // under a fresh version, where nobody sees them before a meta row or element row names it. `owner`: 0, or the version
  // of the collection that it will be an element of. kChunksToCome: the effects of this evaluation are void, it is run
  // again when the rows are there.
  virtual ChunksWritten write_chunks(std::string_view key_prefix, uint64_t owner, std::string_view head,
                                     std::string_view tail) = 0;
  // Returns a new version for a collection of this key that is going to own chunk rows. When the evaluation is run
  // again because of those chunks, it gets the same versions in the same order.
  virtual uint64_t next_owner(std::string_view key_prefix) = 0;
  // Keeps bytes until the evaluation ends.
  std::string_view keep(std::string bytes) { return kept_.emplace_back(std::move(bytes)); }

  // The bytes and rows written by this evaluation, and by the others that share its log entry.
  struct Effects {
    size_t bytes = 0;
    size_t count = 0;

    bool within(Effects most) const { return bytes <= most.bytes && count <= most.count; }
    Effects since(Effects start) const { return {bytes - start.bytes, count - start.count}; }
  };
  virtual Effects written() const = 0;
  // Whether the writes for the final log entry stay within `most`, in a view with writes_bulk(). It counts the last
  // write of each row that is not under a new version.
  virtual bool leaves_at_most(Effects /*most*/) { return true; }
  virtual size_t held_bytes() const { return 0; }  // The memory that all rows of this view take.

  // Identifies one evaluation in the sequence of those that a range's leader runs. WATCH uses it as a point in time.
  struct Moment {
    uint64_t range = 0;
    uint64_t term = 0;
    uint64_t leadership = 0;  // Tells apart the periods of leading within one term.
    uint64_t number = 0;      // Grows with later evaluations.
  };
  // Starts tracking writes to a key for changed_since(), and returns the present point in time. `key_prefix` is what
  // the rows of the key begin with (append_key_prefix()).
  virtual Moment watch(std::string_view key_prefix) = 0;
  // True: some row of the key was written after the evaluation that watched it, or this leader cannot tell.
  virtual bool changed_since(std::string_view key_prefix, const Moment& moment) = 0;
  // Whether the database was flushed or swapped after `moment`, a result of watch() on this leader.
  virtual bool database_changed_since(uint8_t /*database*/, const Moment& /*moment*/) { return false; }

  // A fresh version for a collection, larger than any given before in the range of its key. Part of the
  // replicated state.
  virtual uint64_t next_version(std::string_view key_prefix) = 0;
  // The range of the key gives out only versions above `last` from now on.
  // Requires: has_marks(), or `last` lies below kMarkedVersions.
  virtual void skip_versions(std::string_view /*key_prefix*/, uint64_t /*last*/) {}
  // Milliseconds since 1970 by the leader, never before the newest applied entry. Expiry is judged and
  // stamped by it.
  virtual uint64_t now_ms() const = 0;
  // The time of a script across ranges rises while it runs. Yet a key that it has seen alive must stay alive.
  uint64_t expiry_clock_ms() const { return std::min(now_ms(), expiry_stops_at_ms); }
  // Keys count as expired up to this time. During an import it is 0, because the import's source decides what expires.
  uint64_t expired_by_ms() const { return importing ? 0 : expiry_clock_ms(); }
  // Returns a uniform random number. A repeated evaluation gets the same numbers. Only the resulting writes are
  // replicated.
  virtual uint64_t random() = 0;

  // Scripts and rules of time series call use_key() before they use a key that the command may not have named. False:
  // another command holds it, so they give up.
  virtual bool use_key(std::string_view /*key*/) { return true; }
  // A script has called use_key() for all keys of its next command. The view may fetch them together.
  virtual void await_used_keys() {}
  virtual bool script_may_go_on() { return true; }  // false: its time here is up, or nobody will ask for the result
  virtual uint64_t script_time_us() { return now_ms() * 1000; }  // rises with each call: scripts make names of it

  void drop_kept() { kept_.clear(); }
  // Ends one command of a transaction or script. What that command has read may be freed.
  virtual void end_command() { drop_kept(); }

  WorkBudget work;
  DatabaseUse databases;
  const sharding::RangeDescriptor* range = nullptr;  // null: the rows of no range, in tests
  bool across_ranges = false;                        // The view has the keys of all ranges in the keyspace of `range`.
  // `range` is the only range of its keyspace, and this command may use any key there.
  bool has_all_keys = false;
  // An evaluation with `has_all_keys` sets this if it has used keys of several slots, or has listed keys.
  bool crossed_slots = false;
  uint32_t level = kBuildLevel;                // The cluster's feature level (level.h).
  const indexing::Catalog* catalog = nullptr;  // null: the keyspace has never had an index
  ConvergentRowSteps* steps = nullptr;         // Set only in a convergent (eventually consistent) range.

  uint64_t expiry_stops_at_ms = UINT64_MAX;  // see expiry_clock_ms()

  uint64_t import = 0;     // The import_number() of the import that the keyspace receives, or 0.
  bool importing = false;  // The keyspace receives an import, and this evaluation may write.

  // The keyspace says how time series are kept.
  uint64_t retention_ms = 0;                      // by the range's clock; 0: for ever
  uint64_t block_period_ms = 2 * 60 * 60 * 1000;  // A block is sealed when a sample lies in a later period.

  const SubscriberCounts* audience = nullptr;  // null: nobody listens
  uint32_t events = 0;                         // see notify()
  // Messages that this evaluation has made, such as keyspace notifications. They are sent when its reply may be sent.
  Notices notices;

 private:
  LazyQueue<std::string, 16> kept_;
};

}  // namespace cairn::server
