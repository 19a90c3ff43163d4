#include "storage/cache/ghost_queue.h"

#include <algorithm>

#include "base/assert.h"
#include "base/checksum.h"

namespace cairn::storage {
namespace {
uint64_t ghost_hash(uint64_t block) { return hash64({reinterpret_cast<const char*>(&block), sizeof block}); }
uint32_t ghost_fingerprint(uint64_t hash) { return static_cast<uint32_t>(hash) | 1; }
}  // namespace

// The table has two to eight places for each ghost that still counts, so few are forgotten early.
// calloc() leaves the zeroing of a large table to the kernel, page by page, so the event loop does not wait for all.
void GhostQueue::fit(size_t blocks) {
  if (blocks <= 2 * size_ && size_ <= 2 * blocks) return;
  size_ = blocks;
  buckets_.reset(size_ == 0 ? nullptr : static_cast<Bucket*>(std::calloc(size_, sizeof(Bucket))));
  CAIRN_ASSERT_MSG(size_ == 0 || buckets_ != nullptr, "out of memory");
}

GhostQueue::Ghost* GhostQueue::find(uint64_t hash) const {
  if (size_ == 0) return nullptr;
  for (Ghost& ghost : bucket_of(hash)) {
    if (ghost.fingerprint == ghost_fingerprint(hash)) return &ghost;
  }
  return nullptr;
}

void GhostQueue::add(uint64_t block) {
  if (size_ == 0) return;
  const uint64_t hash = ghost_hash(block);
  const auto age = [this](const Ghost& ghost) { return ghost.fingerprint == 0 ? ~0U : passings_ - ghost.passing; };
  Ghost* place = find(hash);
  if (place == nullptr) place = std::ranges::max_element(bucket_of(hash), {}, age);
  *place = {ghost_fingerprint(hash), ++passings_};
}

void GhostQueue::remove(uint64_t block) {
  if (Ghost* ghost = find(ghost_hash(block))) *ghost = {};
}

bool GhostQueue::has(uint64_t block, size_t window) const {
  const Ghost* ghost = find(ghost_hash(block));
  return ghost != nullptr && passings_ - ghost->passing < window;
}

}  // namespace cairn::storage
