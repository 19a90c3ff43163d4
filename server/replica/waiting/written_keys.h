// Remembers which keys of a range were written while commands ran on pinned rows, so that each run can be validated at
// its end. Pure.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <set>
#include <string_view>

namespace cairn::server {

// Invariant: a key that was written after a run began counts as written for that run. Another key counts only if its
// 64-bit hash is the same, or if more than half of `keys_max` keys were written during runs that are still open.
class WrittenKeys {
 public:
  using Run = uint64_t;  // The number rises with each run, and is never 0.

  explicit WrittenKeys(size_t keys_max = 1U << 20U) : keys_max_(keys_max) {}

  Run begin_tracking_writes();
  void end_tracking_writes(Run run);
  bool has_runs() const { return !runs_.empty(); }

  // `key_prefix` is what all rows of the key begin with. Keys of one name count as one, whatever their databases are.
  void record_write(std::string_view key_prefix);
  // Notes staged rows of the key, which are not visible yet. They invalidate a run that used the key, but not one that
  // only listed keys.
  void record_staged_write(std::string_view key_prefix);
  bool was_written_since(std::string_view key_prefix, Run run) const;
  bool any_was_written(Run run) const { return last_write_ >= run; }

 private:
  void prune_old_writes();

  const size_t keys_max_;
  std::set<Run> runs_;
  Run newest_ = 0;
  // For the hash of each key, the newest run that had begun before its last write.
  boost::unordered_flat_map<uint64_t, Run> written_;
  Run last_write_ = 0;  // The newest run that had begun before the last write of any key.
  Run forgotten_ = 0;   // For the runs up to this one, every key counts as written.
};

}  // namespace cairn::server
