// Decides when the parts of an eventually consistent key expire (docs/using/convergent.md#expiry). Merging ignores time
// and keeps both values and expiries. These rules interpret the merged state:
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
// Older formats lack some fields. An expiry without Part::written_ms removes every string, and every other value that
// also lacks that field. An expiry without Part::expires applies to every type.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "consensus/convergent/versioned.h"

namespace cairn::consensus {

// Applies the rules above to the expiries of one key.
class Expiries {
 public:
  explicit Expiries(const Versioned& state);

  uint64_t earliest_deadline_ms(const Part& value) const;  // Returns when the value expires, or 0 if it never does.
  // Returns when the last of these values expires, or 0 for never.
  uint64_t last_value_deadline_ms(std::span<const Part> parts) const;
  bool has_expired(const Part& value, uint64_t now_ms) const;
  // Removes expired values and finished expiries. Rule 4 also covers parts that have not arrived yet.
  void remove_expired(Versioned& state, uint64_t now_ms) const;

 private:
  struct Expiry {
    Stamp dot;
    uint64_t deadline_ms = 0;
    bool timed = false;
    bool of_set = false;
    // False once a newer expiry has cancelled this one for strings, or for other values.
    bool holds_for_texts = true, holds_for_others = true;
    std::optional<KeyType> type;
    bool concerns(std::optional<KeyType> other) const { return !type || !other || type == other; }
    bool applies_to(const Part& value) const;
  };
  std::vector<Expiry> expiries_;  // oldest first
};

}  // namespace cairn::consensus
