// What the evaluation of a command may see and do. Each path on which commands run implements RowView. No duty has a
// default: a view defines every virtual function, and gives or declines every field of ViewFacts by name.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/lazy_queue.h"
#include "base/types.h"
#include "base/work_memory.h"
#include "server/commands/rows/level.h"
#include "server/commands/rows/notice.h"
#include "server/commands/rows/retention.h"
#include "server/commands/rows/row_limits.h"
#include "server/commands/rows/server_facts.h"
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
class VectorCache;
}  // namespace indexing

class SubscriberCounts;
class ConvergentRowSteps;
class LeaderDuties;
class BulkWriter;
class RemoteKeys;
class SpannedKeyspaces;
struct CommandSpec;
struct DatabaseZero;

using RowVisit = std::function<bool(std::string_view key, std::string_view value)>;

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
// A version that no rows have: they are still to be written, and the evaluation is run again then.
inline constexpr uint64_t kChunksToCome = 0;
// A range whose versions begin here has mark rows (RowView::has_marks()).
inline constexpr uint64_t kMarkedVersions = uint64_t{1} << 56;

using DatabaseSet = uint16_t;  // a bit for each number
constexpr DatabaseSet only_database(uint8_t number) { return static_cast<DatabaseSet>(1U << number); }

// What an evaluation has done with the databases of its range (databases.h).
struct DatabaseUse {
  DatabaseSet entered = 0;
  DatabaseSet changed = 0;  // their keys have other rows from now on
  bool mapped = false;      // it has written the row that maps them, or has deleted it
};

// No field has an initializer, so the compiler names every view that leaves one out.
struct ViewFacts {
  uint32_t level;                          // The cluster's level.
  const sharding::RangeDescriptor* range;  // Null: the rows belong to no range.
  const RowLimits& limits;
  const Retention& retention;
  const indexing::Catalog* catalog;  // Null: the keyspace has never had an index, or the view uses none.
  const SubscriberCounts* audience;  // Null: nobody listens.
  LeaderDuties* leader;              // Null: the view is not on the loop of a replica.
  BulkWriter* bulk;                  // Null: all effects must fit into one log entry.
  RemoteKeys* remote;                // Null: the view has the keys of one range only.
};

// Reads see, newest first: writes of this evaluation, effects proposed but not committed, committed rows.
class RowView : public RowLimits {
 public:
  explicit RowView(const ViewFacts& facts)
      : RowLimits(facts.limits),
        level(facts.level),
        range(facts.range),
        catalog(facts.catalog),
        audience(facts.audience),
        leader(facts.leader),
        bulk(facts.bulk),
        remote(facts.remote) {
    set_retention(facts.retention);
  }
  virtual ~RowView() = default;
  virtual RowResult get(std::string_view row_key) = 0;
  // Visits the rows with `prefix` in key order. kFound: visited (perhaps none). kNeedsRows: nothing useful
  // was visited.
  RowState scan(std::string_view prefix, const RowVisit& visit);

  // A page is a scan of a limited stretch of rows. After kFound, `end.complete` says that the prefix has no more rows;
  // otherwise they were looked at up to `end.reached`. Beyond the page's bounds, only rows that are not committed yet
  // may be visited.
  struct PageEnd {
    bool complete = false;
    std::string reached;
  };
  virtual RowState page(const storage::RowPage& page, const RowVisit& visit, PageEnd& end) = 0;
  struct PageKeys {
    std::vector<std::string> keys;
    PageEnd end;
  };
  // Reads the keys of the rows of several pages, one page after another. False: some rows are missing.
  bool keys_of_pages(const std::vector<storage::RowPage>& pages, std::vector<PageKeys>& found);
  // Reads as keys_of_pages() does, but the pages are as they all were at one moment since the command came.
  bool keys_of_one_moment(const std::vector<storage::RowPage>& pages, std::vector<PageKeys>& found);

  // False: the key of this meta row certainly has no element rows, so it may be overwritten without being
  // read.
  virtual bool may_be_exploded(std::string_view meta_key) = 0;
  // Every key of the range that has more rows also has a mark row. The filters of SSTables then tell without a read
  // that a key has none.
  virtual bool has_marks(std::string_view key_prefix) const = 0;

  // Effects. Visible to later reads of this evaluation and of later ones.
  virtual void put(std::string_view row_key, std::string_view value) = 0;
  virtual void remove(std::string_view row_key) = 0;
  virtual void remove_prefix(std::string_view prefix) = 0;
  virtual void clear_all() = 0;  // every row of the range

  // Strings and values of fields of more bytes are kept in chunk rows.
  virtual uint64_t whole_bytes_max() const = 0;
  // Writes chunk rows for the text `head` + `tail` of the key that `key_prefix` (append_key_prefix()) stands for,
  // under a fresh version, where nobody sees them before a meta row or element row names it. `owner`: 0, or the version
  // of the collection that it will be an element of. kChunksToCome: the effects of this evaluation are void, it is run
  // again when the rows are there.
  virtual ChunksWritten write_chunks(std::string_view key_prefix, uint64_t owner, std::string_view head,
                                     std::string_view tail) = 0;
  // A fresh version for a new collection of the key that is going to own chunk rows. When the evaluation is run again
  // because of these, it is given the same ones in the same order.
  virtual uint64_t next_owner(std::string_view key_prefix) = 0;
  // Keeps bytes until the evaluation ends.
  std::string_view keep(std::string bytes) { return kept_.emplace_back(std::move(bytes)); }

  // Written by this evaluation and by others of its log entry.
  struct Effects {
    size_t bytes = 0;
    size_t count = 0;

    bool within(Effects most) const { return bytes <= most.bytes && count <= most.count; }
    Effects since(Effects start) const { return {bytes - start.bytes, count - start.count}; }
  };
  virtual Effects written() const = 0;
  virtual size_t held_bytes() const = 0;  // The memory of the rows that the view buffers outside of a log entry.

  // This evaluation, among all of one leadership of one range.
  struct Moment {
    uint64_t range = 0;
    uint64_t term = 0;
    uint64_t leadership = 0;  // a term may have several
    uint64_t number = 0;      // grows
  };
  // From now on changed_since() can tell. `key_prefix`: what the rows of the key begin with (append_key_prefix()).
  virtual Moment watch(std::string_view key_prefix) = 0;
  // True: some row of the key was written after the evaluation that watched it, or this leader cannot tell.
  virtual bool changed_since(std::string_view key_prefix, const Moment& moment) = 0;

  // A fresh version for a collection, larger than any given before in the range of its key. Part of the
  // replicated state.
  virtual uint64_t next_version(std::string_view key_prefix) = 0;
  // The range of the key gives out only versions above `last` from now on.
  // Requires: has_marks(), or `last` lies below kMarkedVersions.
  virtual void skip_versions(std::string_view key_prefix, uint64_t last) = 0;
  // Milliseconds since 1970 by the leader, never before the newest applied entry. Expiry is judged and
  // stamped by it.
  virtual uint64_t now_ms() const = 0;
  // The time of a script across ranges rises while it runs. Yet a key that it has seen alive must stay alive.
  uint64_t expiry_clock_ms() const { return std::min(now_ms(), expiry_stops_at_ms); }
  // The source of an import says what expires.
  uint64_t expired_by_ms() const { return importing ? 0 : expiry_clock_ms(); }
  // A command that sets an expiry up to this time deletes at once. It is the clock of relative times, as in EXPIRE k 0.
  uint64_t deletes_by_ms() const { return importing ? 0 : now_ms(); }
  // A number drawn evenly from all. The same ones when the evaluation is run again; only effects are replicated.
  virtual uint64_t random() = 0;

  // Scripts, patterns of SORT and rules of time series call use_key() before they use a key that the command may not
  // have named. False: another command holds it, so they give up.
  virtual bool use_key(std::string_view key) = 0;
  virtual bool script_may_go_on() = 0;    // False: the script's time here is up, or nobody will ask for its result.
  virtual uint64_t script_time_us() = 0;  // The time rises with each call, because scripts make names of it.

  // A command calls this before it builds something of a size that a client decides. It counts until the command ends.
  // False: the command gives up as if rows were missing.
  bool take_memory(uint64_t bytes) const { return work_memory == nullptr || work_memory->add_elements(bytes); }

  // Only the range loop can collect the figures of INFO. Call this there, before a script moves to another thread.
  void capture_info_for_background();

  void drop_kept() {
    kept_.clear();
    if (work_memory != nullptr) work_memory->drop_elements();
  }
  // Where several commands make one evaluation, what the last one has read is no longer used.
  virtual void end_command() = 0;

  void set_retention(const Retention& retention) {
    retention_ms = retention.ms;
    import = retention.import;
    cache = retention.cache;
    block_period_ms = retention.block_period_ms();
  }

  // ViewFacts describes these fields.
  uint32_t level;
  const sharding::RangeDescriptor* range;
  const indexing::Catalog* catalog;
  const SubscriberCounts* audience;
  LeaderDuties* const leader;
  BulkWriter* const bulk;
  RemoteKeys* const remote;
  const bool across_ranges = remote != nullptr;  // The view has the keys of all ranges in the keyspace of `range`.
  const SpannedKeyspaces* spanned = nullptr;     // Not null: it has the keys of other keyspaces too.

  // set_retention() sets these fields.
  uint64_t retention_ms = 0;     // The samples of time series stay so long by the range's clock. 0: for ever.
  uint64_t block_period_ms = 0;  // A block is sealed when a sample lies in a later period.
  uint64_t import = 0;           // The import_number() of the import that the keyspace follows. 0: it follows none.
  CacheState cache;

  // The remaining fields belong to the present evaluation.
  WorkBudget work;
  WorkMemory* work_memory = nullptr;  // Null: the memory of this evaluation is bounded by other means.
  DatabaseUse databases;
  // `range` is the sole range of its keyspace, and this command may use any key there.
  bool has_all_keys = false;
  // An evaluation with `has_all_keys` sets this if it has used keys of several slots, or has listed keys.
  bool crossed_slots = false;
  bool listed_keys = false;                  // A script of this evaluation has listed keys.
  bool importing = false;                    // The keyspace follows an import, and this evaluation may write.
  uint64_t expiry_stops_at_ms = UINT64_MAX;  // see expiry_clock_ms()
  uint32_t events = 0;                       // see notify()
  InfoReport captured_info;                  // Empty: the evaluation runs on the range loop.
  Notices notices;  // The notices that this evaluation has made. They are sent when its reply may leave.

 private:
  LazyQueue<std::string, 16> kept_;
};

// What a view owes if it is on the loop of a replica, where other commands write between two evaluations of a command.
class LeaderDuties {
 public:
  virtual ~LeaderDuties() = default;
  // Does the work of RowView::keys_of_one_moment().
  virtual bool read_together(const std::vector<storage::RowPage>& pages, std::vector<RowView::PageKeys>& found) = 0;
  // Reads as RowView::page() does, but without the effects that are not applied yet. To merge those in, the leader
  // would have to keep all of them sorted, which slows down every write of the range.
  virtual RowState applied_page(const storage::RowPage& page, const RowVisit& visit, RowView::PageEnd& end) = 0;
  virtual uint32_t slots_end() const = 0;  // A walk through the slots need not look at this slot or a later one.
  // True: the leader deletes the due fields of this hash in steps, and then runs the evaluation again.
  virtual bool defer_expiry(std::string_view meta_key) = 0;
  // True: the database was flushed or swapped after that moment of this leadership.
  virtual bool database_changed_since(uint8_t database, const RowView::Moment& moment) = 0;
  // A script calls use_all_keys() before it first lists keys. False: this view may lack a write that the listing has to
  // see, so the script gives up and runs in the background.
  virtual bool use_all_keys() = 0;
  // Returns how the key has been used. Requires: tracks_uses(cache.policy).
  virtual std::optional<KeyUse> use_of(std::string_view key) = 0;
  virtual indexing::VectorCache* vectors() = 0;  // Null: searches read the vectors from their rows.
  virtual ConvergentRowSteps* steps() = 0;       // Only the leader of a convergent range has steps.
};

// What a view owes if its rows under fresh versions may fill many log entries.
class BulkWriter {
 public:
  virtual ~BulkWriter() = default;
  // `to`, the prefix of a fresh version, gets the rows under `from` as this evaluation has left them.
  virtual void copy_bulk(std::string_view from, std::string_view to) = 0;
  // Copies as copy_bulk() does, and deletes the rows under `from`.
  virtual void move_bulk(std::string_view from, std::string_view to) = 0;
  // True: the changes under this prefix of a version are too many for one entry, and should move to a fresh one.
  virtual bool outgrows_entry(std::string_view prefix) = 0;
  // The limit counts the last write of each row that is not under a fresh version.
  virtual bool leaves_at_most(RowView::Effects most) = 0;
};

// The rows under `from` are to be written under `to`, which is the prefix of a fresh version.
struct RowCopy {
  std::string from, to;
  // If set, it sees each row once, without the prefix, and leaves the row out by returning false.
  std::function<bool(std::string_view suffix, std::string_view value)> keeps = {};
};

// What a view owes if it fetches keys from the leaders of other ranges.
class RemoteKeys {
 public:
  virtual ~RemoteKeys() = default;
  // A page of meta rows, for a script that lists keys. The view may leave out the keys that do not match `pattern`.
  // The page may end before it is full; then `end.reached` need not be the key of a row. It may be of any keyspace
  // that the view spans.
  virtual RowState page_of_keys(const storage::RowPage& page, std::string_view pattern, const RowVisit& visit,
                                RowView::PageEnd& end) = 0;
  // A script has called use_key() for all keys of its next command. The view may fetch them together.
  virtual void await_used_keys() = 0;
  // True: the view makes these copies of one key's rows by itself, in this order and before the commit.
  virtual bool try_to_stream(std::span<const RowCopy> copies) = 0;
};

// What a view owes if it has all keys of database 0. Commands see them as if they were in the keyspace of the
// evaluation.
class SpannedKeyspaces {
 public:
  virtual ~SpannedKeyspaces() = default;
  virtual const DatabaseZero& database() const = 0;
  virtual KeyspaceId keyspace_of(std::string_view key) const = 0;      // The keyspace that stores the key.
  virtual const std::string& feed_of(std::string_view key) const = 0;  // The encoded feed of that keyspace.
  // Gives the view the size limit and the retention of the keyspaces that have the command's keys. Returns an error if
  // the command cannot run across keyspaces, and otherwise nothing.
  virtual std::string_view apply_settings(RowView& rows, const CommandSpec& spec,
                                          std::span<const std::string_view> argv) const = 0;
};

}  // namespace cairn::server
