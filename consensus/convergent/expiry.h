// When the parts of a convergent key die (docs/using/convergent.md#expiry). Pure. A merge knows no time: it keeps
// values and expiries side by side, and this rule reads them.
//
//   1. An expiry is lifted by a newer one that was written before its deadline. PERSIST is an expiry without a
//   deadline.
//   2. One that is not lifted takes the values that are older than it, or that were written before its deadline.
//   3. But a SET brings its own expiry. So no expiry takes a newer text, and that of a SET takes no other text.
//   4. Whoever writes to a key settles it first. From then on the state itself voids what an expiry has taken, also
//      parts that arrive later.
//   5. An expiry belongs to the type that it was set for. It takes no value of another type, and lifts no expiry of
//      another type.
//
// An expiry without Part::written_ms takes every text, and every other value without one. One without Part::expires
// belongs to every type.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "consensus/convergent/versioned.h"

namespace cairn::consensus {

// The expiries of one state.
class Expiries {
 public:
  explicit Expiries(const Versioned& state);

  uint64_t deadline_of(const Part& value) const;            // 0: never
  uint64_t deadline_of(std::span<const Part> parts) const;  // of the last of their values; 0: never
  bool has_taken(const Part& value, uint64_t now_ms) const;
  // Removes the values that have expired, and the expiries that are over. `closes`: rule 4 holds for parts that the
  // state lacks too, which needs the second stored form.
  void settle(Versioned& state, uint64_t now_ms, bool closes) const;

 private:
  struct Expiry {
    Stamp dot;
    uint64_t deadline_ms = 0;
    bool timed = false;
    bool of_set = false;
    bool holds_for_texts = true, holds_for_others = true;  // it is not lifted
    std::optional<KeyType> type;
    bool concerns(std::optional<KeyType> other) const { return !type || !other || type == other; }
    bool takes(const Part& value) const;
  };
  std::vector<Expiry> expiries_;  // oldest first
};

}  // namespace cairn::consensus
