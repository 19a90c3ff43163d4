// The shared log's working parts. Internal to storage/log.
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <string>

#include "base/clock.h"
#include "storage/log/batch_buffer.h"
#include "storage/log/group_table.h"
#include "storage/log/log_recovery.h"
#include "storage/log/segment_maker.h"
#include "storage/log/shared_log.h"

namespace cairn::storage {

// Two halves: the stream of batches (shared_log.cc) and the care of segments (segment_care.cc).
class SharedLogImpl final : public SharedLog {
 public:
  SharedLogImpl(Environment env, std::string dir, SharedLogOptions options);
  // Writes a last mark that vouches for the newest batch, if nothing is under way. Records not flushed are
  // lost.
  ~SharedLogImpl() override;
  Result<void> start(LogRecovery& recovery);

  void append(RangeId group, const LogEntry& entry) override;
  void put_slot(RangeId group, const LogEntry& entry) override;
  void truncate_from(RangeId group, LogIndex index) override;
  void hard_state(RangeId group, const HardStateRecord& state) override;
  void suspect(RangeId group) override;
  void compact_to(RangeId group, const LogStart& start) override;
  void snapshot_mark(RangeId group, const SnapshotMarkRecord& mark) override;
  void create_group(RangeId group, ReplicaId replica, std::string_view descriptor) override;
  void tombstone_group(RangeId group, ReplicaId replica) override;

  LogPosition end() const override { return end_; }
  LogPosition durable() const override { return durable_; }
  void flush() override;
  void begin_atomic_records() override;
  void end_atomic_records() override;
  bool has_open_atomic_records() const override { return flush_.is_held; }
  bool writing() const override { return in_flight_ != nullptr; }
  bool has_room() const override;
  uint64_t room_bytes() const override {
    const uint64_t used = write_at_ + waiting_bytes(), total = segments_.back().file_bytes;
    return used < total ? total - used : 0;
  }
  void give_back() override;
  std::vector<RangeId> pinning_groups(uint64_t budget_bytes) const override;
  uint64_t live_bytes() const override;
  const SharedLogMetrics& metrics() const override;
  bool rewrite_tail(RangeId group, std::span<const LogEntry> tail, EntryOrder order) override;

 private:
  struct Segment {
    uint64_t sequence = 0;
    uint64_t file_bytes = 0;
    uint64_t data_bytes = 0;
    std::optional<LogPosition> doomed_at;  // nothing in it counts once this is durable
    bool stamped = false;
  };
  struct Dead {
    uint64_t sequence;
    uint64_t file_bytes;
    uint64_t named_by;  // the first batch that no longer names this segment as needed
    bool stamped;
  };

  // Batches.
  void add(const Record& record);
  void begin_records(uint64_t bytes);  // So many bytes of records then go into one batch.
  void add_to_batch(const Record& record);
  void seal();
  void pump();
  void write_front();
  size_t finish_batch(BatchBuffer& batch, uint64_t number);  // Writes its header, and returns its size on the disk.
  void write_batch(uint64_t batch, size_t bytes);            // what is in flight, at the end of the current segment
  void written(uint64_t batch, LogPosition end, size_t bytes, uint64_t begun, Result<void> result);
  void fail(const Error& error);

  // Segments.
  Result<void> set_aside();
  Result<void> remember_damaged_tail(LogRecovery& recovery);
  Result<void> save_inventory_at_start();
  Result<void> begin_anew(const LogRecovery& recovery);
  Result<void> create_first(uint64_t least_bytes, std::span<const RecoveredSegment> recovered);
  Result<void> create_now(uint64_t bytes);
  void trim(std::span<const RecoveredSegment> recovered);
  void declare_suspects();        // in the header of the current segment
  bool room_for(uint64_t bytes);  // switches to the prepared segment if it must; false: wait
  void use(PreparedSegment segment);
  bool make_room_for_rewrite(uint64_t bytes);
  void collect();
  void work_ahead();  // starts the next background job if one is due
  void prepare(uint64_t bytes);
  void prepared(Result<PreparedSegment> result);
  void remove_dead();
  bool wants_stamps() const;
  bool fits_again(uint64_t file_bytes, uint64_t wanted) const;  // a dead segment, as the next one
  void watch();
  void shorten();
  void vouch();
  uint64_t current() const { return segments_.back().sequence; }
  uint64_t waiting_bytes() const;
  uint64_t free_bytes_for_segments() const;

  Environment env_;
  std::string dir_;
  SharedLogOptions options_;
  mutable SharedLogMetrics metrics_;  // its gauges are set when somebody asks
  GroupTable groups_;
  // Callbacks of unfinished jobs and writes hold a weak reference: after the log's death they do nothing.
  std::shared_ptr<SharedLogImpl*> self_ = std::make_shared<SharedLogImpl*>(this);

  LogPosition end_, durable_;
  uint64_t next_batch_ = 1;
  uint64_t durable_batch_ = 0;
  std::unique_ptr<BatchBuffer> filling_;
  std::deque<std::unique_ptr<BatchBuffer>> sealed_;
  std::vector<std::unique_ptr<BatchBuffer>> spare_buffers_;
  std::shared_ptr<BatchBuffer> in_flight_;
  // When `filling_` is to be sealed. A flush waits for the write under way, and for the end of atomic records.
  struct {
    bool is_requested = false, is_held = false;
  } flush_;
  bool pumping_ = false;
  bool unvouched_ = false;  // the newest durable batch is named by no later header
  bool failed_ = false;

  std::deque<Segment> segments_;  // oldest first; the last one is being written
  std::deque<Dead> dead_;
  std::shared_ptr<File> file_;  // of the last segment
  uint64_t write_at_ = 0;
  bool declared_ = false;    // the current segment's header says that it has kSuspect records
  LogPosition suspect_end_;  // position after the newest of them
  std::optional<PreparedSegment> prepared_;
  uint64_t next_segment_ = 1;
  uint64_t usual_bytes_ = 0;                              // of the last segment that was made, by what the log held
  uint32_t spares_max_ = options_.recycled_segments_max;  // dead segments that are kept to be used again
  bool watching_ = false;
  uint64_t shortened_in_ = 0;  // segment in which on_quiet was last called
  struct {
    Instant at = 0;
    Duration pause = 0;
  } ask_again_;  // give_back() calls on_quiet again in the same segment, ever more seldom
  struct {
    bool runs = false;
    std::weak_ptr<SegmentMaker> maker;  // It is set if the job prepares a segment.
  } job_;                               // One background job at a time prepares or removes a segment.
  bool no_space_ = false;
  uint64_t wanted_bytes_ = 0;  // a batch waits for a segment of at least this size; 0 = none waits

  struct Rewrite {
    LogPosition end;
    TempBytes claim;  // It lasts until `end` is durable, and the log has room to go on.
  };
  Rewrite newest_rewrite_;
};

}  // namespace cairn::storage
