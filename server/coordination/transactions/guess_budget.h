// Decides how long a run of a transaction across ranges waits for missing rows, and how long it then guesses. Pure.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

namespace cairn::server {

// Both limits grow from run to run, so that all runs together cost a few times as much as the last one.
class GuessBudget {
 public:
  // What the current run has done.
  struct Run {
    uint64_t waits = 0, commands = 0;
    uint64_t guesses = 0;  // The steps that scripts have taken since they first needed a row that was not fetched yet.
  } run;

  // False: the run takes unfetched keys for absent from now on, in order to find out what else it needs.
  bool may_wait() const { return run.waits < patience_; }
  // Guessing pays off if it discovers many rows compared with the cost of another run. Otherwise the next run waits for
  // more rows before it guesses. Key names derived from the time are never guessed right.
  void adapt_wait_limit(size_t misses, bool read_time) {
    const bool guesses_paid = misses > run.waits && misses * kCommandsLikeTrip >= run.commands;
    if (!guesses_paid || read_time) patience_ = std::min(patience_ * kPatienceGrowth, kPatienceMax);
  }
  // A script that runs on with keys that only seem absent may never end. The limits grow with the keys that are known,
  // but wrong guesses never use up the `keys_max` keys that a transaction may have.
  bool is_spent(size_t misses, size_t keys, size_t keys_max) const {
    const size_t known = std::min(keys - std::min(misses, keys), keys_max);
    const size_t guessed_max = kGuessedKeysMax + std::min(kGuessedPerKnownKey * known, (keys_max - known) / 2);
    return misses > guessed_max || run.guesses * kGuessedKeysMax > kGuessesMax * guessed_max;
  }

 private:
  static constexpr size_t kGuessedKeysMax = 4096, kGuessedPerKnownKey = 3;
  static constexpr uint64_t kGuessesMax = 50'000;
  static constexpr uint64_t kFirstPatience = 8, kPatienceGrowth = 4, kPatienceMax = uint64_t{1} << 32;
  static constexpr uint64_t kCommandsLikeTrip = 16;  // So many commands of a script cost about as much as one trip.

  uint64_t patience_ = kFirstPatience;  // A run pauses for missing rows at most this often.
};

}  // namespace cairn::server
