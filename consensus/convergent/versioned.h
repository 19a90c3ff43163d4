// All that the replicas of a convergent range know of one key: a state-based CRDT (docs/using/convergent.md). merge()
// is commutative, associative and idempotent. Pure.
//
// A key is a set of parts, each named by the stamp of the write that made it, and a record of the stamps that were
// seen. A part that one state has seen and does not hold was removed there.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::consensus {

// An actor is one replica for as long as it forgets none of its own writes. Its number is odd, and its times in a key
// rise. A time is milliseconds since 1970 << 16, plus a count.
struct Stamp {
  uint64_t time = 0;
  uint64_t actor = 0;

  static uint64_t time_at(uint64_t ms) { return ms << 16; }
  static uint64_t ms_of(uint64_t time) { return time >> 16; }
  // Of the expiry that a SET brings. No stamp lies between the two, so they win and lose together.
  Stamp twin() const { return {time, actor + 1}; }
  bool is_twin() const { return actor % 2 == 0; }
  friend auto operator<=>(const Stamp&, const Stamp&) = default;
};

// A hybrid logical clock: never behind the wall clock, and above every time that it was shown.
class StampClock {
 public:
  uint64_t next(uint64_t wall_ms) { return last_ = std::max(last_ + 1, Stamp::time_at(wall_ms)); }
  void observe(uint64_t time) { last_ = std::max(last_, time); }
  uint64_t last() const { return last_; }

 private:
  uint64_t last_ = 0;
};

// The type of key that a value belongs to. The numbers are stored.
enum class KeyType : uint8_t { kString, kHash, kSet };
inline constexpr size_t kKeyTypes = 3;

struct Part {
  enum class Kind : uint8_t { kText, kCount, kField, kFieldCount, kMember, kExpiry };
  Stamp dot;
  Kind kind = Kind::kText;
  std::string name = {};   // of a field or member
  std::string value = {};  // kText, kField
  // kExpiry: milliseconds since 1970, or 0. A count: the sum of its actor's increments, modulo 2^64.
  uint64_t number = 0;
  uint64_t increments = 0;  // of a count: the copy with more of them is the newer one
  // By the clock of its writer, which its stamp may be ahead of. 0: a text, or a part from below level 6.
  uint64_t written_ms = 0;
  // Of an expiry: the only type whose values it takes. None: it is from below level 14, and takes all types.
  std::optional<KeyType> expires = {};

  // Returns the type of key that a value belongs to, or that an expiry was set for.
  std::optional<KeyType> type() const;
  bool is_value() const { return kind != Kind::kExpiry; }
  bool is_count() const { return kind == Kind::kCount || kind == Kind::kFieldCount; }
  friend bool operator==(const Part&, const Part&) = default;
};

struct Versioned {
  Stamp replaced;           // the last writer wins: all parts before it are void
  Stamp deleted;            // texts before it are void, and expiries without `written_ms`
  std::vector<Stamp> seen;  // the newest dot of each actor, if it lies behind `replaced`; sorted by actor
  std::vector<Part> parts;  // sorted by dot
  Stamp expired = {};       // values before it are void, but for texts (expiry.h)
  std::array<Stamp, kKeyTypes> expired_by_type = {};  // as `expired`, for the values of one KeyType each

  bool voids(const Part& part) const;  // by `deleted`, `expired` or `expired_by_type`
  bool has_seen(const Part& part) const;
  uint64_t newest() const;  // time
  // These require a stamp behind newest().
  void add(Part part);
  void replace(Stamp stamp, std::string text);
  void count(Stamp stamp, Part::Kind kind, std::string_view name, uint64_t increment, uint64_t written_ms = 0);
  // Requires: the last part is a new text. `expires`: see Part.
  void expire_with_text(uint64_t deadline_ms, uint64_t written_ms, std::optional<KeyType> expires);

  void encode(std::string& out) const;  // equal states have equal bytes
  static std::optional<Versioned> decode(std::string_view bytes);
  static std::optional<Versioned> decode_stamps(std::string_view bytes);  // without the parts, which it does not read
  // A text that has replaced all else, without a Versioned: most keys are such.
  static void encode_replaced(std::string& out, Stamp stamp, std::string_view text);
  static bool decode_replaced(std::string_view bytes, Stamp& stamp, std::string_view& text);
  friend bool operator==(const Versioned&, const Versioned&) = default;
};

Versioned merge(const Versioned& a, const Versioned& b);

}  // namespace cairn::consensus
