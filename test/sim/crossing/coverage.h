// The record of a run of the crossing test: which pairs of values were judged, and how often the test gave up.
#pragma once

#include <cstdint>
#include <cstdio>
#include <string>
#include <vector>

#include "test/sim/aim.h"
#include "test/sim/crossing/choices.h"

namespace cairn::sim::crossing {

// What is known of a command, of the data or of a listener when a trial is over. A later value says more.
enum class Verdict : uint8_t {
  kNone,
  kRefused,   // The command was refused as the documents say.
  kAnswered,  // The command got one reply, and the plain node has nothing to compare it with.
  kAgreed,    // The subject agreed with the plain node, but a difference would have been excused.
  kJudged,    // The subject agreed with the plain node, and a difference would have been a violation.
};

// Why something was left without a verdict. coverage.cc has a sentence for each reason.
enum class GiveUp : uint8_t {
  kNoEvent,
  kNoLoadingNode,
  kFailure,
  kPartsRefused,
  kLostWatch,
  kUnitRefused,
  kUnitFailed,
  kStaleRead,
  kLostReceivers,
  kOtherKeys,
  kLostStream,
  kWeakQuorums,
  kFlushOfStranger,
  kFlushOfEventKeys,
  kRefusedInPart,
  kUnknownEffect,
  kBlockedInDoubt,
  kListenerLost,
  kListenerInDoubt,
  kReasons
};

// Processes that are forked after it was made share it.
class Coverage {
 public:
  explicit Coverage(const Space& space);
  Coverage(const Coverage&) = delete;
  Coverage& operator=(const Coverage&) = delete;
  ~Coverage();

  void begin_life(uint64_t seed) { seed_ = seed; }
  // Gives each pair of the choices the verdict. The pairs with the listener get no more than `of_listener`.
  void note(const Choices& choices, Verdict verdict, Verdict of_listener);
  void count_trial(uint64_t commands_sent, uint64_t commands_judged);
  void count(GiveUp reason);

  // Returns an aim for each pair that has no verdict though it can meet.
  std::vector<Aim> missing_pairs() const;
  void print_give_ups(FILE* out) const;
  // Prints a line for each two dimensions, and with `each_pair` for each two values. Returns how many pairs have no
  // verdict though they can meet.
  size_t print_pairs(FILE* out, bool each_pair) const;

 private:
  struct Counts;
  struct Pair;
  struct Tally;
  size_t shared_bytes() const;
  void tally(Dimension one, Dimension other, FILE* each_pair, Tally& some, Tally& all) const;

  const Space& space_;
  Counts* counts_;
  Pair* pairs_;  // by Space::pair()
  uint64_t seed_ = 0;
};

}  // namespace cairn::sim::crossing
