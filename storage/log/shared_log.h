// The one write-ahead log of a shard: records of all its groups in one stream, one durable write in flight
// while the next batch fills. It is the only WAL; the tablets have none. (docs/internals/formats/log.md;
// docs/design/storage.md#wal-writes and replication.md#lagging-followers for the reasons.)
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/executor.h"
#include "base/metrics.h"
#include "base/result.h"
#include "base/types.h"
#include "storage/io/disk_claim.h"
#include "storage/io/file_system.h"
#include "storage/log/durable_writer.h"
#include "storage/log/options.h"

namespace cairn::storage {

// One log entry as stored. `type` is opaque here (consensus::EntryType); `ballot` is the term in Raft.
struct LogEntry {
  LogIndex index;
  Term ballot;
  uint8_t type = 0;
  uint64_t time_ms = 0;
  SharedBytes payload;
};

// How a group writes its entries: by SharedLog::append(), or by SharedLog::put_slot().
enum class EntryOrder : uint8_t { kAppended, kSlots };

struct HardStateRecord {
  Term term;
  NodeId voted_for;               // 0 = nobody
  Incarnation voted_incarnation;  // of voted_for
  LogIndex commit;                // lazily written: a lower bound
};

// The log of the group starts after `index`. `configuration` is the membership in force there (opaque bytes).
struct LogStart {
  LogIndex index;
  Term ballot;
  std::string configuration;
};

// A snapshot was received into DATA/snap/<snapshot_id>; recovery installs it if the tablet's flushed index is
// below.
struct SnapshotMarkRecord {
  LogStart start;
  uint64_t snapshot_id = 0;  // unique per node; 0 = none
};

struct RecoveredGroup {
  RangeId group;
  ReplicaId replica;       // of the newest create record
  std::string descriptor;  // opaque bytes of the newest create record; empty = never created
  ReplicaId tombstone;     // highest replica id that was destroyed here; 0 = none
  HardStateRecord hard_state;
  LogStart start;                      // of the newest compaction or snapshot mark
  uint64_t snapshot_id = 0;            // of the newest snapshot mark; 0 = none
  std::vector<LogEntry> entries;       // start.index + 1 .. last, dense
  std::map<LogIndex, LogEntry> slots;  // ballot-per-slot entries (Multi-Paxos window)
  bool suspect = false;                // acknowledged records are lost, the hard state among them
};

struct LogRecovery {
  std::map<RangeId, RecoveredGroup> groups;
  // Damage at or below the synced mark: every group of the stream is suspect, and its entries are given up. The log has
  // begun anew, and what it was lies in DIR/damaged.
  bool suspect = false;
  bool set_aside = false;  // DIR/damaged is there, of this start or an earlier one
  std::string damage;      // what and where, for people; empty = none
  bool torn_tail = false;  // an unsynced tail was cut off
  // The last batches were damaged, at this start or an earlier one, and may have been acknowledged. What precedes them
  // is intact. This holds until the owner removes DIR/damaged-tail.
  bool uncertain = false;
  bool inventory_missing = false;  // The inventory was missing or corrupt, so deleted segments may have gone unnoticed.
};

struct SharedLogMetrics {
  Counter syncs;  // durable writes (cairn_log_syncs_total)
  Counter bytes_written;
  Counter segments_created;
  Counter segments_recycled;
  DurationHistogram sync_duration;
  Counter file_bytes;  // gauge: of all segments on the disk, spare ones among them
  Counter live_bytes;  // gauge: of these, written and still needed
};

// Thread safety: everything on the loop of the owner. Segments are prepared on the background executor.
// Errors: a failed durable write or sync of a segment is fatal and reported once through `on_fatal`; nothing
// is retried. Except where a full disk refuses room to overwrite a file, as copy-on-write file systems and thin volumes
// do: the whole batch is written again if `make_room` has made some.
class SharedLog {
 public:
  struct Environment {
    FileSystem* fs;
    DurableWriter* writer;
    BackgroundExecutor* background;
    Executor* loop;
    const Clock* clock;
    std::function<void(LogPosition)> on_durable;  // everything below this position is durable; never goes back
    std::function<void(const Error&)> on_fatal;
    std::function<bool()> make_room = {};  // on a full disk; true: there is more than before
    // Hardly anything was written for a minute, and these groups keep older segments alive: flush their tablets.
    std::function<void(const std::vector<RangeId>&)> on_quiet = {};
    ClaimDisk claim = {};  // It is asked for each new segment. May be empty.
    // The path of a file outside the log's directory that records which segments exist. Empty: there is no such file.
    std::string inventory = {};
    bool opened_before = false;  // If so, a directory without segments is a loss and not a new log.
    // Whether segments may have sector stamps, which older builds cannot read. Empty: they have none.
    std::function<bool()> may_stamp = {};
  };

  // Reads all segments of `dir`, fills `recovery`, and is ready to append. kCorruption only where nothing can
  // be read.
  static Result<std::unique_ptr<SharedLog>> open(Environment env, std::string dir, SharedLogOptions options,
                                                 LogRecovery* recovery);
  // Vouches for the newest batch by a small last write if none is under way; records never flushed are lost.
  virtual ~SharedLog() = default;

  // The calls below add one record to the batch that is filling. Records of one group are recovered in this
  // order. Appending at an index that exists drops that entry and everything after it.
  virtual void append(RangeId group, const LogEntry& entry) = 0;
  virtual void put_slot(RangeId group, const LogEntry& entry) = 0;
  virtual void truncate_from(RangeId group, LogIndex index) = 0;
  virtual void hard_state(RangeId group, const HardStateRecord& state) = 0;
  // The group's hard state is lost, and maybe entries; until the next hard_state().
  virtual void suspect(RangeId group) = 0;
  // Requires: the state machine has made everything up to start.index durable.
  virtual void compact_to(RangeId group, const LogStart& start) = 0;
  // Drops the group's entries up to start.index; later ones too, unless the log has start.index with the same
  // ballot.
  virtual void snapshot_mark(RangeId group, const SnapshotMarkRecord& mark) = 0;
  virtual void create_group(RangeId group, ReplicaId replica, std::string_view descriptor) = 0;
  virtual void tombstone_group(RangeId group, ReplicaId replica) = 0;

  // Position after the last record added. A record is durable once durable() >= the end() taken after adding
  // it.
  virtual LogPosition end() const = 0;
  virtual LogPosition durable() const = 0;
  // Starts the durable write of the filled batch unless one is under way (then it follows by itself).
  virtual void flush() = 0;
  // A crash leaves all or none of the records that are added between these calls, because they share one durable write,
  // which may exceed the usual size. The first call may be repeated. The second one flushes.
  virtual void begin_atomic_records() = 0;
  virtual void end_atomic_records() = 0;
  virtual bool has_open_atomic_records() const = 0;
  // A durable write is under way.
  virtual bool writing() const = 0;

  // False while no room is prepared (disk full): callers refuse new writes; what was appended still fits.
  // Asking also makes the log try again in the background.
  virtual bool has_room() const = 0;
  // So many bytes still fit where the log is written now.
  virtual uint64_t room_bytes() const = 0;
  // The disk is full: spare segments go, and on_quiet names the groups that keep older ones. Call it again and again.
  virtual void give_back() = 0;
  // Groups whose entries keep the oldest segment alive although the log has more than `budget_bytes`; flush
  // their tablets.
  virtual std::vector<RangeId> pinning_groups(uint64_t budget_bytes) const = 0;
  virtual uint64_t live_bytes() const = 0;
  virtual const SharedLogMetrics& metrics() const = 0;
  // Writes entries again at the end of the log, so that they keep no old segment alive. A crash leaves all or none of
  // the new records. False: nothing was written, because it would free too little or the disk has no room for it.
  // Requires: `tail` has all that the log holds of the group from tail.front().index on, ordered by index.
  virtual bool rewrite_tail(RangeId group, std::span<const LogEntry> tail, EntryOrder order) = 0;
};

// Where the segments of a damaged log are kept, in the log's directory, until somebody removes them.
inline constexpr const char* kDamagedSegments = "damaged";
// An empty file in the log's directory that keeps LogRecovery::uncertain set across restarts.
inline constexpr const char* kDamagedTail = "damaged-tail";

// For `cairnd dump log`: every record of one segment file as text lines, damage included.
Result<std::string> dump_log_segment(FileSystem& fs, const std::string& path);

}  // namespace cairn::storage
