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

// Identifies one write. `actor` is an odd number that identifies a replica, and changes if the replica may have lost
// its own writes. `time` is Unix milliseconds << 16 plus a counter, and increases per actor and key.
struct Stamp {
  uint64_t time = 0;
  uint64_t actor = 0;

  static uint64_t time_at(uint64_t ms) { return ms << 16; }
  static uint64_t ms_of(uint64_t time) { return time >> 16; }
  // Returns the stamp for the expiry of a SET with this stamp. No stamp sorts between the two, so the value and its
  // expiry win or lose a conflict together.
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
  std::string name = {};   // The name of the hash field or set member.
  std::string value = {};  // Used by kText and kField.
  // kExpiry: milliseconds since 1970, or 0. A count: the sum of its actor's increments, modulo 2^64.
  uint64_t number = 0;
  uint64_t increments = 0;  // How often a counter was incremented. In a merge, the higher number wins.
  // The writer's wall clock time, which may be behind the stamp. It is 0 for strings and below format level 6.
  uint64_t written_ms = 0;
  // For an expiry, the key type that it applies to. Expiries from below format level 14 have none, and apply to all
  // types.
  std::optional<KeyType> expires = {};

  // Returns the type of key that a value belongs to, or that an expiry was set for.
  std::optional<KeyType> key_type() const;
  bool is_value() const { return kind != Kind::kExpiry; }
  bool is_count() const { return kind == Kind::kCount || kind == Kind::kFieldCount; }
  friend bool operator==(const Part&, const Part&) = default;
};

struct Versioned {
  Stamp replaced;           // The last overwrite of the whole key. All older parts are obsolete.
  Stamp deleted;            // Older strings are obsolete, and so are older expiries without `written_ms`.
  std::vector<Stamp> seen;  // A version vector: each actor's latest stamp after `replaced`, sorted by actor.
  std::vector<Part> parts;  // sorted by dot
  Stamp expired = {};       // Older values other than strings have expired. See expiry.h.
  std::array<Stamp, kKeyTypes> expired_by_type = {};  // as `expired`, for the values of one KeyType each

  // Whether `deleted`, `expired` or `expired_by_type` makes the part obsolete.
  bool is_deleted_or_expired(const Part& part) const;
  bool has_seen(const Part& part) const;
  uint64_t newest_stamp_time() const;  // Returns the time of the latest stamp.
  // The next three functions require a stamp later than newest_stamp_time().
  void add_part(Part part);
  void replace_with_string(Stamp stamp, std::string text);
  void increment_counter(Stamp stamp, Part::Kind kind, std::string_view name, uint64_t increment,
                         uint64_t written_ms = 0);
  // Adds an expiry to the string that was just written, which must be the last part. See Part::expires.
  void add_expiry_to_last_string(uint64_t deadline_ms, uint64_t written_ms, std::optional<KeyType> expires);

  void encode(std::string& out) const;  // equal states have equal bytes
  static std::optional<Versioned> decode(std::string_view bytes);
  static std::optional<Versioned> decode_stamps(std::string_view bytes);  // Like decode(), but skips the parts.
  // Fast paths for the common key that holds only one string. They avoid building a Versioned.
  static void encode_single_string(std::string& out, Stamp stamp, std::string_view text);
  static bool decode_single_string(std::string_view bytes, Stamp& stamp, std::string_view& text);
  friend bool operator==(const Versioned&, const Versioned&) = default;
};

Versioned merge(const Versioned& a, const Versioned& b);

}  // namespace cairn::consensus
