// Writes the committed entries of a replica into its tablet. A small entry is applied at once. A larger one is applied
// when the replies and the log write of its event loop iteration have left. A very large one is applied in parts, a few
// thousand operations an iteration, so that other work continues in between.
#pragma once

#include "server/replica/commit/replica_state.h"

namespace cairn::server {

class ChangeLog;
class Leadership;

// Commands wait during the final flush of a split or merge. Up to this many earlier flushes make that one small.
inline constexpr uint32_t kPreparingFlushesMax = 3;
inline constexpr uint64_t kPreparedMemtableBytes = 256U << 10U;

// Invariant: entries are applied in the order of the log, and an entry that the tablet already has is skipped. So the
// applied index only rises.
// Thread safety: on the range loop.
class LogApplier {
 public:
  // Both arguments outlive the applier. It tells the current leadership, if there is one, how far it has come.
  LogApplier(ReplicaState& replica, const std::unique_ptr<Leadership>& leadership);

  void committed(const std::vector<consensus::Entry>& entries);
  void apply_later();  // Schedules the entries that wait, if there are any.
  void end_turn() {
    if (deferred_ > 0 && !changes_tablet()) apply_later();
  }
  bool idle() const { return unapplied_.empty(); }

  // True: the replica has joined its range late, has no data, and waits for a snapshot.
  bool blank() const { return blank_; }
  // True: the tablet is readable, and has missed no entry.
  bool sound() const { return !blank_ && !skipped_ && !replica_.core().damaged(); }
  // True: the tablet holds a prefix of the committed log and no entry in part, so it may serve follower reads.
  bool may_follow() const;
  // Returns the prepared writes of transactions. Null: they are not loaded yet, and the call begins to load them.
  const Intents* intents();
  // The receipts of the applied entries, which a split or a merge passes on.
  const WriteReceipts& write_receipts() const { return replica_.write_receipts; }
  const BlockingReceipts& blocking_receipts() const { return replica_.receipts; }

  // True: a snapshot at this position may replace the tablet. Between begin_install() and end_install() the replica
  // drops the messages for its consensus core.
  bool may_install_snapshot(const storage::AppliedPosition& position) const;
  void begin_install() { installing_ = true; }
  void end_install(bool ok, const storage::AppliedPosition& position, const std::string& configuration);
  bool installing() const { return installing_; }

  // A split or a merge changes the tablet between begin_reshape() and end_reshape(). Nothing is applied meanwhile.
  void begin_reshape() { reshaping_ = true; }
  void end_reshape();
  bool changes_tablet() const { return installing_ || reshaping_; }
  // True: the newest change of the range's descriptor that this object has applied is flushed to disk.
  bool shape_flushed() const;
  void flush_for_split();  // Flushes the tablet ahead of time if the next entry is a split.
  // While the range prepares a merge, this begins the next flush if one is due.
  void prepare_merge();
  bool is_prepared_for_merge() const { return merge_flushes_ == kPreparingFlushesMax && shape_flushed(); }

  // From the next entry on, the changes of the keys that a key move copies go into `log`. Null ends that.
  void set_change_log(std::shared_ptr<ChangeLog> log);
  const ChangeLog* change_log() const { return change_log_.get(); }

 private:
  void apply_deferred_entries();
  void apply_next_slice();
  bool apply_next_part_of_entry(const consensus::Entry& entry, size_t& operations_left);
  bool apply_descriptor_change(const consensus::Entry& entry, const storage::AppliedPosition& position);
  bool skip_entry_and_fail_replica(const Error& error);
  void load_descriptor_from_tablet();
  void load_receipts_from_tablet();

  ReplicaState& replica_;
  const std::unique_ptr<Leadership>& leadership_;
  LazyQueue<consensus::Entry> unapplied_;  // The committed entries that wait, the oldest first.
  // This many entries at the front of unapplied_ wait only for the end of an event loop iteration.
  size_t deferred_ = 0;
  size_t parts_applied_ = 0;  // How many operations of the first waiting entry are applied.
  size_t part_place_ = 0;     // How many bytes of that entry's operations are applied.
  std::shared_ptr<ChangeLog> change_log_;
  bool applying_later_ = false;
  bool blank_, installing_ = false, reshaping_ = false;
  bool skipped_ = false;  // An entry could not be applied.
  // The newest entry that changes the range's descriptor, among those that this object has applied. A flush for a merge
  // moves it on to the last entry of that flush.
  LogIndex shape_index_;
  uint32_t merge_flushes_ = 0;  // How many of the flushes that prepare a merge were started or skipped.
  Instant reshape_at_ = 0;      // A split that has failed is not tried again before this time.
};

}  // namespace cairn::server
