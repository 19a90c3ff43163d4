#include "storage/log/log_recovery.h"

#include <algorithm>
#include <deque>

#include "base/plant.h"
#include "storage/log/log_format.h"
#include "storage/log/sector_stamps.h"

namespace cairn::storage {
namespace {

// A group while its records are replayed. Entries are dense.
struct Replay {
  RecoveredGroup result;
  std::deque<LogEntry> entries;
};

LogEntry make_entry(const Record& record) {
  return {record.index, record.ballot, record.type, record.time_ms, SharedBytes(std::string(record.bytes))};
}

class Replayer {
 public:
  void apply(const Record& record) {
    Replay& group = groups_[record.group];
    RecoveredGroup& result = group.result;
    result.group = record.group;
    switch (record.kind) {
      case RecordKind::kAppend: append(group, record); break;
      case RecordKind::kPutSlot:
        if (record.index > result.start.index) result.slots[record.index] = make_entry(record);
        break;
      case RecordKind::kTruncateFrom: truncate(group, record.index); break;
      case RecordKind::kHardState:
        result.hard_state = record.hard_state;
        result.suspect = false;
        break;
      case RecordKind::kSuspect:
        result.hard_state = {};
        result.suspect = true;
        break;
      case RecordKind::kSnapshotMark:
        if (record.index < result.start.index) break;
        // Entries behind the snapshot stay only if the log agrees with it at its last entry, as in raft
        // figure 13.
        if (!agrees(group, record)) group.entries.clear();
        set_start(group, record);
        break;
      case RecordKind::kCompactTo:
      case RecordKind::kStartRewritten:
        if (record.index >= result.start.index) set_start(group, record);
        break;
      case RecordKind::kGroupCreate:
        result.replica = record.replica;
        result.descriptor = record.bytes;
        break;
      case RecordKind::kGroupTombstone:
        if (record.replica >= result.replica) {
          const ReplicaId tombstone = result.tombstone;
          group = Replay{};
          result.group = record.group;
          result.tombstone = tombstone;
        }
        result.tombstone = std::max(result.tombstone, record.replica);
        break;
      default: break;
    }
  }

  void finish(LogRecovery& recovery) {
    for (auto& [id, group] : groups_) {
      RecoveredGroup& result = group.result;
      // Entries that do not touch the start are of no use: something between is missing (damage only).
      if (!group.entries.empty() && group.entries.front().index > result.start.index.next()) group.entries.clear();
      result.entries.assign(std::make_move_iterator(group.entries.begin()),
                            std::make_move_iterator(group.entries.end()));
      recovery.groups.emplace(id, std::move(result));
    }
  }

 private:
  static void append(Replay& group, const Record& record) {
    truncate_entries(group, record.index);
    if (record.index <= group.result.start.index) return;
    // A hole can only come from damage or from entries whose start mark follows later; the newer side is the
    // useful one.
    if (!group.entries.empty() && group.entries.back().index.next() != record.index) group.entries.clear();
    group.entries.push_back(make_entry(record));
  }
  static void truncate_entries(Replay& group, LogIndex from) {
    while (!group.entries.empty() && group.entries.back().index >= from) group.entries.pop_back();
  }
  static void truncate(Replay& group, LogIndex from) {
    truncate_entries(group, from);
    group.result.slots.erase(group.result.slots.lower_bound(from), group.result.slots.end());
  }
  static bool agrees(const Replay& group, const Record& mark) {
    if (group.entries.empty()) return false;
    const LogIndex first = group.entries.front().index;
    if (mark.index > group.entries.back().index) return false;
    // The mark itself has freed the segments up to its entry. Entries of a lower ballot cannot follow that one. Others
    // that disagree can win no election, because a majority has an entry of a still higher ballot.
    if (mark.index < first) return group.entries.front().ballot >= mark.ballot;
    return group.entries[mark.index.value - first.value].ballot == mark.ballot;
  }
  static void set_start(Replay& group, const Record& record) {
    group.result.start = {record.index, record.ballot, std::string(record.bytes)};
    if (record.kind != RecordKind::kCompactTo) group.result.snapshot_id = record.snapshot_id;
    while (!group.entries.empty() && group.entries.front().index <= record.index) group.entries.pop_front();
    group.result.slots.erase(group.result.slots.begin(), group.result.slots.upper_bound(record.index));
  }

  std::map<RangeId, Replay> groups_;
};

class Reader {
 public:
  Reader(FileSystem& fs, const std::string& dir, GroupTable& table, LogRecovery& recovery, const ExpectedLog& outside)
      : fs_(fs), dir_(dir), table_(table), recovery_(recovery), outside_(outside) {}

  Result<RecoveredStream> run() {
    CAIRN_TRY(const auto names, fs_.list(dir_));
    for (const auto& name : names) {
      if (const auto sequence = parse_segment_name(name)) {
        sequences_.push_back(*sequence);
      } else if (name.ends_with(".tmp")) {
        stream_.spares.push_back(name);
      } else if (name == kDamagedSegments) {
        has_set_aside_ = true;
      }
    }
    std::ranges::sort(sequences_);
    if (!sequences_.empty()) stream_.next_segment = sequences_.back() + 1;
    CAIRN_TRY(const uint64_t oldest, find_oldest());
    if (oldest != 0 && !std::ranges::binary_search(sequences_, oldest)) {
      damage(path(oldest) + " is missing");
    }
    for (const uint64_t sequence : sequences_) {
      if (sequence < oldest) {
        stream_.spares.push_back(segment_name(sequence));
      } else {
        CAIRN_TRY_VOID(replay(sequence));
      }
    }
    if (!CAIRN_PLANTED("lost-segments-unnoticed")) find_lost_segments(oldest);
    if (!damaged_end_.empty() && !CAIRN_PLANTED("damaged-tail-trusted")) {
      note(damaged_end_);
      recovery_.uncertain = true;
    }
    for (const auto& segment : empty_) stream_.spares.push_back(segment_name(segment.sequence));
    if (!stream_.segments.empty()) {
      CAIRN_TRY(auto tail, fs_.open(path(stream_.segments.back().sequence), OpenMode::kReadWrite));
      CAIRN_TRY_VOID(tail->sync());
    }
    replayer_.finish(recovery_);
    if (recovery_.suspect) {
      for (auto& [id, group] : recovery_.groups) {
        // Behind a truncation that is lost stands what no other log agrees with.
        group.entries.clear();
        group.slots.clear();
        group.hard_state = {};
        group.suspect = true;
      }
    }
    return std::move(stream_);
  }

 private:
  std::string path(uint64_t sequence) const { return join_path(dir_, segment_name(sequence)); }

  // The newest batch names the oldest segment that matters.
  Result<uint64_t> find_oldest() {
    for (auto it = sequences_.rbegin(); it != sequences_.rend(); ++it) {
      CAIRN_TRY(const std::string bytes, read_file(fs_, path(*it)));
      const SegmentScan scan = scan_segment(bytes, *it);
      if (is_spare(scan, *it) || scan.batches.empty()) continue;
      const BatchHeader& newest = scan.batches.back().header;
      return *it - static_cast<uint32_t>(newest.segment_low - newest.oldest_low);
    }
    return uint64_t{0};
  }

  // A lost segment that precedes a batch shows as a gap. Only the inventory can show the loss of the newest ones.
  void find_lost_segments(uint64_t oldest) {
    if (!outside_.inventory) {
      if (outside_.opened_before && sequences_.empty()) damage(join_path(dir_, "*.log") + " are all missing");
      return;
    }
    const SegmentInventory& inventory = *outside_.inventory;
    const uint64_t newest = std::max(inventory.current, inventory.next);
    // The number of a lost segment is not used again. After a crash, the new file would pass for the lost one.
    stream_.next_segment = std::max(stream_.next_segment, newest + 1);
    // An older build does not update the inventory, and removes the empty segments that it names.
    // A start of this build that found the loss, and then crashed, has set the damaged segments aside.
    const bool outdated =
        newest_with_batch() > newest || (!has_set_aside_ && !readable_.empty() && readable_.back() > newest);
    for (const uint64_t sequence : {inventory.current, inventory.next}) {
      if (sequence == 0 || sequence < oldest || outdated || std::ranges::binary_search(readable_, sequence)) continue;
      damage(path(sequence) + (std::ranges::binary_search(sequences_, sequence) ? " is unreadable" : " is missing"));
    }
    if (stream_.next_batch > inventory.durable_batch) return;
    damage(dir_ + ": batches " + std::to_string(stream_.next_batch) + " to " + std::to_string(inventory.durable_batch) +
           " are missing although they were synced" +
           (newest_with_batch() == 0 ? "" : ", after " + path(newest_with_batch())));
  }
  uint64_t newest_with_batch() const { return stream_.segments.empty() ? 0 : stream_.segments.back().sequence; }

  // A header of another sequence: the file was being recycled when the node stopped.
  static bool is_spare(const SegmentScan& scan, uint64_t sequence) {
    return scan.header && scan.header->sequence != sequence && !CAIRN_PLANTED("recycled-ghost");
  }

  // Files are as long as their headers say before anything is written to them. What a cut took is harmless only if
  // nothing was there: then nothing begins at the end of the batches that are left.
  static bool cut_short(std::string_view bytes, const SegmentScan& scan) {
    if (scan.header && bytes.size() >= scan.header->bytes) return false;
    if (!scan.header && bytes.size() >= kLogAlign) return false;
    return scan.torn_end || shortest_size(scan) > bytes.size();
  }

  // The batches, and one block in which no further batch begins.
  static uint64_t shortest_size(const SegmentScan& scan) {
    if (scan.batches.empty()) return 2 * kLogAlign;
    return scan.batches.back().offset + align_up(scan.batches.back().header.length) + kLogAlign;
  }

  // A power failure may undo the truncation of a segment, and leave zeros in its unused part.
  static bool has_stamps_behind(std::string_view bytes, uint64_t end, uint64_t sequence) {
    for (uint64_t at = end; at + kSectorBytes <= bytes.size(); at += kSectorBytes) {
      if (state_of_sector(bytes.substr(at), sequence) == SectorState::kDamaged) return false;
    }
    return true;
  }

  Result<void> replay(uint64_t sequence) {
    CAIRN_TRY(const std::string bytes, read_file(fs_, path(sequence)));
    const SegmentScan scan = scan_segment(bytes, sequence);
    if (scan.header &&
        (scan.header->version != kLogVersion || (scan.header->incompatible & ~kLogIncompatibleKnown) != 0)) {
      return Error{ErrorCode::kUnsupported, "log segment " + path(sequence) + " has version " +
                                                std::to_string(scan.header->version) + ", features " +
                                                std::to_string(scan.header->incompatible)};
    }
    if (is_spare(scan, sequence)) {
      stream_.spares.push_back(segment_name(sequence));
      return {};
    }
    recovery_.torn_tail = recovery_.torn_tail || scan.torn_end;
    if (cut_short(bytes, scan)) damage(path(sequence) + ": the file has lost its end");
    if (scan.header || !scan.batches.empty()) readable_.push_back(sequence);
    if (!scan.batches.empty()) damaged_end_.clear();  // If an earlier damaged end has cost a batch, a gap shows that.
    if (scan.damaged_end) damaged_end_ = path(sequence) + " is damaged from offset " + std::to_string(scan.end);
    // If a damaged segment were recycled, its damage would be found again.
    const bool has_stamps = scan.stamped && !scan.damaged_end && has_stamps_behind(bytes, scan.end, sequence);
    if (scan.batches.empty()) {
      empty_.push_back({sequence, bytes.size(), 0, bytes.size(), has_stamps});
      return {};
    }
    // Passed over because the first batch was too large for them. The newest header may name one of them as the oldest.
    stream_.segments.insert(stream_.segments.end(), empty_.begin(), empty_.end());
    empty_.clear();
    if (!scan.header) note(path(sequence) + ": corrupt file header");
    if (expected_ == 0 && scan.batches.front().offset != kLogAlign) {
      damage(path(sequence) + ": the batches before offset " + std::to_string(scan.batches.front().offset) +
             " are corrupt");
    }
    for (const auto& batch : scan.batches) {
      const uint64_t number = batch.header.sequence;
      if (expected_ != 0 && number < expected_ && !CAIRN_PLANTED("recycled-ghost")) continue;
      if (expected_ != 0 && number > expected_) {
        damage(path(sequence) + ": batches " + std::to_string(expected_) + " to " + std::to_string(number - 1) +
               " before offset " + std::to_string(batch.offset) + " are corrupt although they were synced");
      }
      expected_ = number + 1;
      replay_batch(records_of_batch(bytes, batch), batch.header, sequence);
    }
    // Only what follows the newest intact batch of the whole stream can be torn.
    if (!scan.torn_end) recovery_.torn_tail = false;
    stream_.next_batch = expected_;
    const uint64_t needed = scan.torn_end ? bytes.size() : std::min<uint64_t>(shortest_size(scan), bytes.size());
    stream_.segments.push_back({sequence, bytes.size(), scan.batches.back().offset, needed, has_stamps});
    return {};
  }

  void replay_batch(std::string_view records, const BatchHeader& header, uint64_t segment) {
    Decoder in(records);
    for (uint32_t i = 0; i < header.records; ++i) {
      Record record;
      if (!decode_record(in, record)) {
        damage(path(segment) + ": malformed record in batch " + std::to_string(header.sequence));
        return;
      }
      ++stream_.records;
      table_.note(record, segment);
      replayer_.apply(record);
    }
  }

  void note(const std::string& what) {
    if (!recovery_.damage.empty()) recovery_.damage += "; ";
    recovery_.damage += what;
  }
  void damage(const std::string& what) {
    note(what);
    recovery_.suspect = true;
  }

  FileSystem& fs_;
  const std::string& dir_;
  GroupTable& table_;
  LogRecovery& recovery_;
  const ExpectedLog& outside_;
  std::vector<uint64_t> sequences_;
  std::vector<uint64_t> readable_;  // The segments that have their own header or a batch.
  bool has_set_aside_ = false;
  std::string damaged_end_;  // Where damage follows the newest intact batch. Empty: nowhere.
  RecoveredStream stream_;
  std::vector<RecoveredSegment> empty_;  // without a batch, so far nothing behind them
  Replayer replayer_;
  uint64_t expected_ = 0;  // number of the next batch; 0 = none was seen yet
};

}  // namespace

Result<RecoveredStream> recover_log(FileSystem& fs, const std::string& dir, GroupTable& table, LogRecovery& recovery,
                                    const ExpectedLog& expected) {
  return Reader(fs, dir, table, recovery, expected).run();
}

}  // namespace cairn::storage
