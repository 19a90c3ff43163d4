// Which rows expire next: an index by time, of limited size.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::storage {

// Entries are not removed when a row is overwritten, so the caller must check that a returned row has really expired.
//
// What does not fit is forgotten, the latest first. Then the index is complete only up to complete_until_ms(), and has
// to be filled again before that time comes. Rows of one time that do not fit are taken in several fills. Thread
// safety: none.
// Invariant: bytes() is the sum over the slots, so it is 0 exactly if the index is empty.
class DueRows {
 public:
  static constexpr uint64_t kForEver = ~0ull;
  static constexpr uint64_t kPreciseMs = 128;  // take_expired_keys() returns a row at most this long after it expires.

  // Pass 0 as `complete_until_ms` if the tablet already has rows that are not in the index.
  explicit DueRows(size_t bytes_max, uint64_t complete_until_ms = kForEver)
      : bytes_max_(bytes_max), complete_until_ms_(complete_until_ms) {}

  // `now_ms` only selects the granularity: distant expiry times go into wider buckets.
  void add_if_within_horizon(std::string_view key, uint64_t expiry_ms, uint64_t now_ms);
  // Moves keys whose time has come to the end of `keys`. Looks at about `rows_max` rows; true: there may be more.
  bool take_expired_keys(uint64_t now_ms, size_t rows_max, std::vector<std::string>& keys);
  void clear();  // Call this when the tablet has become empty.
  // Drops entries that expired before `ms`, a bounded number per call.
  void drop_entries_expired_before(uint64_t ms);

  // Returns a lower bound for the expiry of all rows that take_expired_keys() has yet to return, including those not in
  // the index.
  uint64_t earliest_unprocessed_expiry_ms() const;

  // Call this when a refill scan starts. The scan collects the rows that expire from complete_until_ms() on in a second
  // index, while this one records new writes. merge_from() merges the two.
  void fill_begun() {
    complete_until_ms_ = kForEver;
    fill_at_ms_ = 0;
  }
  void merge_from(DueRows&& other);
  // Postpones the next refill until `ms`, although the index is incomplete before then. New rows that expire earlier
  // are kept if they fit. The delay ends early after `rows` such rows, or if the clock goes back before `now_ms`.
  void postpone_refill_scan(uint64_t now_ms, uint64_t ms, uint64_t rows);
  bool defers_fill(uint64_t now_ms) const { return deferred_at_ms_ <= now_ms && now_ms < fill_at_ms_; }

  bool needs_refill_scan(uint64_t by_ms) const;  // Whether a refill is needed to find all rows that expire by `by_ms`.
  uint64_t complete_until_ms() const { return complete_until_ms_; }
  size_t bytes() const { return bytes_; }
  void evict_latest_until_within(size_t bytes);  // If the index is larger, it forgets its latest rows.
  bool empty() const { return slots_.empty(); }

 private:
  struct Slot {
    // The entries, in chunks of bounded size. Each is a u64 expiry, a u32 length and the key.
    std::vector<std::string> pieces;
    size_t piece = 0;  // With `at`, the position of the first entry that is not consumed yet.
    size_t at = 0;
  };
  // Time buckets, keyed by when to process them. At that time a narrow bucket has only expired rows, and a wide one is
  // redistributed into narrower buckets.
  using Slots = std::map<uint64_t, Slot>;
  static uint64_t bucket_processing_time_ms(uint64_t expiry_ms, uint64_t now_ms);
  void append_to_bucket(std::string_view key, uint64_t expiry_ms, uint64_t now_ms);
  // Processes at most `rows_max` entries of the buckets up to `now_ms`, and appends expired keys to `due` unless it is
  // null. Returns true if more remain.
  bool drain_due_buckets(uint64_t now_ms, size_t rows_max, std::vector<std::string>* due);
  void erase_bucket(Slots::iterator slot);

  size_t bytes_max_;
  uint64_t complete_until_ms_;
  uint64_t deferred_at_ms_ = 0, fill_at_ms_ = 0, rows_until_fill_ = 0;  // See postpone_refill_scan().
  Slots slots_;
  size_t bytes_ = 0;
};

}  // namespace cairn::storage
