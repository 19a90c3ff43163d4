// Decides when a link is slow: its answers keep being delayed, and clearly more than is usual in this cluster.
// A *delay* is the part of a round trip that the distance does not explain.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "base/types.h"

namespace cairn::server {

// Returns the largest delay that more than half of `count` subjects reach. Those without an entry have no delay.
Duration delay_of_most(std::vector<Duration> delays, size_t count);

// The recent delays of one link. Time is cut into slots, and only the longest delay of each slot is kept. So one pause
// counts as two slots at most, however long it was and however many answers it has held up.
class LateAnswers {
 public:
  static constexpr Duration kHarmless = 100 * kMillisecond;  // Such a delay is never worth a change of leaders.

  void note(Instant now, Duration delay);  // Records the delay of an answer that has just arrived.
  void note_overdue_probe(Instant now);

  // Forgets old slots, and compares the last four seconds with the cluster's UsualDelay.
  void judge(Instant now, Duration usual);
  // These are the results of the last judge().
  bool slow() const { return slow_; }
  Duration expected() const { return expected_; }  // The longest delay that is either recent or recurring.

 private:
  struct Slot {
    uint64_t number = 0;
    Duration delay = 0;
  };
  void record_delay_in_time_slot(uint64_t number, Duration delay);

  std::vector<Slot> slots_;  // The longest delay comes first. A healthy link has no slots.
  Duration expected_ = 0;
  bool slow_ = false;
};

// The delay that most nodes suffer, and that a change of leaders therefore cannot avoid.
//
// Trouble that comes from the load follows the leader, and the links that it has left look healthy again. So a delay
// that most nodes have reported remains usual while any node reports it. The fault may also be a new one, so this ends
// after twice the time for which the trouble has been shared, and after ten minutes at most.
class UsualDelay {
 public:
  // `reported` has the Findings::delay of those among the cluster's `nodes` that have one.
  void update(Instant now, const std::vector<Duration>& reported, size_t nodes);
  Duration get() const { return usual_; }
  // Like get(), but ignores a delay that a single pause can explain. Only this value is remembered after the delay
  // ends, and only it can make a slow link count as normal again.
  Duration lasting() const { return lasting_; }

 private:
  Duration usual_ = 0, lasting_ = 0;
  Instant shared_since_ = 0;    // Since when most nodes have reported a delay; 0 if they do not now.
  Duration shared_for_ = 0;     // The length of that period, or 0 while a single pause can explain it.
  Duration shared_before_ = 0;  // The sum of the earlier periods of the present trouble.
  Instant holds_until_ = 0;
};

}  // namespace cairn::server
