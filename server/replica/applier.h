// Committed entries on their way into the tablet. A small one is applied at once. Others are applied when the replies
// and the log write of their turn have left. A large one is applied in parts, a few thousand operations a turn, so that
// others have their turn in between.
#pragma once

#include "server/replica/commit/replica_state.h"

namespace cairn::server {

class Leadership;

// Thread safety: on the range loop.
class Applier {
 public:
  // Both outlive the applier. It tells the present leadership, if there is one, how far it has come.
  Applier(ReplicaState& replica, const std::unique_ptr<Leadership>& leadership);

  void committed(const std::vector<consensus::Entry>& entries);
  void apply_later();  // the entries that wait, if there are any
  void end_turn() {
    if (deferred_ > 0 && !changes_tablet()) apply_later();
  }
  bool idle() const { return unapplied_.empty(); }

  // The replica has come late to its range, and waits for a snapshot. Its shape is the row that it was made from.
  bool blank() const { return blank_; }
  bool sound() const { return !blank_ && !skipped_ && !replica_.core().damaged(); }  // it has missed no entry
  // What the tablet holds is a prefix of what is committed, and whole: it may be shown to whoever knows that it is new
  // enough.
  bool may_follow() const;
  const Intents* intents();  // null: they are being read from the disk

  // Snapshot installation: between begin and end the core hears nothing.
  bool may_install(const storage::AppliedPosition& position) const;
  void begin_install() { installing_ = true; }
  void end_install(bool ok, const storage::AppliedPosition& position, const std::string& configuration);
  bool installing() const { return installing_; }

  // Between the two it applies nothing. The tablet may have another state afterwards.
  void begin_reshape() { reshaping_ = true; }
  void end_reshape();
  bool changes_tablet() const { return installing_ || reshaping_; }
  bool shape_flushed() const;  // the newest shape entry of this life is
  void flush_for_split();

 private:
  void apply_deferred();
  void apply_some();
  bool apply_part(const consensus::Entry& entry, size_t& operations_left);
  bool apply_shape(const consensus::Entry& entry, const storage::AppliedPosition& position);
  bool skip(const Error& error);
  void follow_state();

  ReplicaState& replica_;
  const std::unique_ptr<Leadership>& leadership_;
  LazyQueue<consensus::Entry> unapplied_;  // a large one is applied in parts, and others wait behind it
  size_t deferred_ = 0;                    // So many first ones wait only for the end of a turn.
  size_t parts_applied_ = 0;               // operations of the first one
  size_t part_place_ = 0;                  // bytes of its payload that they take
  bool applying_later_ = false;
  bool blank_, installing_ = false, reshaping_ = false;
  bool skipped_ = false;    // an entry could not be applied
  LogIndex shape_index_;    // of the newest shape entry that was applied in this life
  Instant reshape_at_ = 0;  // not before, after a failure
};

}  // namespace cairn::server
