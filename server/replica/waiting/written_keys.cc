#include "server/replica/waiting/written_keys.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "base/plant.h"
#include "sharding/key_encoding.h"

namespace cairn::server {
namespace {
uint64_t hash_key_ignoring_database(std::string_view key_prefix) {
  const uint64_t hash = hash64(sharding::in_first_database(key_prefix));
  return CAIRN_PLANTED("unrelated-writes-conflict") ? hash % 64 : hash;
}
}  // namespace

WrittenKeys::Run WrittenKeys::begin_tracking_writes() {
  runs_.insert(++newest_);
  return newest_;
}

void WrittenKeys::end_tracking_writes(Run run) {
  runs_.erase(run);
  if (runs_.empty()) written_ = decltype(written_)();
}

void WrittenKeys::record_write(std::string_view key_prefix) {
  record_staged_write(key_prefix);
  last_write_ = newest_;
}

void WrittenKeys::record_staged_write(std::string_view key_prefix) {
  CAIRN_ASSERT(has_runs());
  if (written_.size() >= keys_max_) prune_old_writes();
  written_[hash_key_ignoring_database(key_prefix)] = newest_;
}

bool WrittenKeys::was_written_since(std::string_view key_prefix, Run run) const {
  if (run <= forgotten_) return true;
  const auto found = written_.find(hash_key_ignoring_database(key_prefix));
  return found != written_.end() && found->second >= run;
}

// While runs overlap, the table is never cleared. So first drop the writes that precede the oldest active run.
void WrittenKeys::prune_old_writes() {
  boost::unordered::erase_if(written_, [oldest = *runs_.begin()](const auto& key) { return key.second < oldest; });
  if (2 * written_.size() <= keys_max_) return;
  written_.clear();
  forgotten_ = newest_;
}

}  // namespace cairn::server
