// Chooses one in every kEvery events as a sample. Pure.
#pragma once

#include <cstdint>

namespace cairn {

// Clients repeat themselves. If exactly every kEvery-th event were taken, a repeated batch whose length shares a factor
// with kEvery would always show the same few of its events, and never the others. So each run of kEvery events has its
// sample at a random place. The number of samples is then still exact.
//
// The places come from a fixed seed, which keeps simulations repeatable. Not thread safe.
template <uint32_t kEvery>
class Sampler {
 public:
  // Counts an event. True: it is a sample.
  bool count() {
    if (--countdown_ != 0) return false;
    const uint32_t place = random_below(kEvery);
    countdown_ = events_behind_sample_ + place + 1;
    events_behind_sample_ = kEvery - 1 - place;
    return true;
  }
  // For further choices within a sample. It uses the high bits of Knuth's linear congruential generator of MMIX.
  uint32_t random_below(uint32_t bound) {
    state_ = state_ * 6364136223846793005U + 1442695040888963407U;
    return static_cast<uint32_t>((state_ >> 32U) * bound >> 32U);
  }

 private:
  uint32_t countdown_ = kEvery;
  uint32_t events_behind_sample_ = 0;  // So many events of its run follow the next sample.
  uint64_t state_ = 0;
};

}  // namespace cairn
