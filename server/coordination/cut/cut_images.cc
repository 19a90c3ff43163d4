#include "server/coordination/cut/cut_images.h"

#include <fmt/format.h>

#include "base/plant.h"
#include "server/cluster/state/node_state.h"
#include "server/ranges/convergent/convergent_ranges.h"
#include "server/ranges/ranges.h"
#include "server/replica/replica.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
constexpr Duration kImageAwaited = 5 * kSecond;
}

void CutImages::snapshot_replica_at_marker(Replica& replica, uint64_t cut) {
  if (!CAIRN_PLANTED("late-checkpoint") || replica.range() == kSystemRange)
    return capture_image(replica, cut, replica.applied());
  loop_.run_after(10 * kMillisecond, [this, range = replica.range(), cut, mark = replica.applied()] {
    if (Replica* later = ranges_.find(range)) capture_image(*later, cut, mark);
  });
}

void CutImages::capture_image(Replica& replica, uint64_t cut, LogIndex mark) {
  Held& held = held_[cut];
  held.lease_end = loop_.now() + kCutLease;
  const std::shared_ptr<Part> part = held.parts[{replica.range(), mark}] = std::make_shared<Part>();
  if (replica.range() == kSystemRange && node_.directory_loaded)
    part->directory = std::make_shared<const Directory>(node_.directory);
  replica.tablet().image([part](Result<Image> image) { part->image = std::move(image); });
}

// Waits until the replica has applied everything, because a large write is acknowledged before that. A node with a full
// disk would soon drop its snapshot, so it offers none.
void CutImages::capture_convergent_image(uint64_t cut, RangeId convergent, LogIndex fence_index, Opened done) {
  if (fence_index.value != 0 && !CAIRN_PLANTED("fence-only-at-coordinator")) {
    return convergent_.store_fence_index(
        convergent, fence_index, [this, cut, convergent, done = std::move(done)](bool ok) {
          loop_.run_later([this, cut, convergent, done, ok] {
            if (ok) return capture_convergent_image(cut, convergent, {}, done);
            done(Error{ErrorCode::kUnavailable, fmt::format("range {} cannot store its fence", convergent.value)});
          });
        });
  }
  const auto ready = [this, convergent] {
    const Replica* replica = ranges_.find(convergent);
    return replica != nullptr && convergent_.can_coordinate(convergent) && replica->leads() &&
           replica->applier().idle() && replica->applier().sound();
  };
  loop_.poll_until(loop_.now() + kSecond, ready, [this, cut, convergent, ready, done = std::move(done)] {
    if (ready() && !node_.full.own) capture_image(*ranges_.find(convergent), cut, {});
    await_image(cut, convergent, {}, done);
  });
}

void CutImages::renew_lease(uint64_t cut) {
  if (const auto found = held_.find(cut); found != held_.end()) found->second.lease_end = loop_.now() + kCutLease;
}

void CutImages::drop_images_if_expired_or_full(bool has_free_space) {
  if (!held_.empty() && (!has_free_space || node_.full.own)) {
    loop_.note(LogLevel::kWarn, "the disk is full, so this node drops its snapshots for exports and backups");
    held_.clear();
  }
  std::erase_if(held_, [&](const auto& cut) { return loop_.now() >= cut.second.lease_end; });
}

const CutImages::Part* CutImages::find_range_snapshot(uint64_t cut, RangeId range, LogIndex mark) const {
  const auto held = held_.find(cut);
  if (held == held_.end()) return nullptr;
  const auto part = held->second.parts.find({range, mark});
  return part != held->second.parts.end() ? part->second.get() : nullptr;
}

void CutImages::await_image(uint64_t cut, RangeId range, LogIndex mark, Opened done) {
  const auto settled = [=, this] {
    const Part* part = find_range_snapshot(cut, range, mark);
    const Replica* replica = ranges_.find(range);
    return part != nullptr ? part->image.has_value()
                           : replica == nullptr || node_.full.own || replica->applied() >= mark;
  };
  loop_.run_later([=, this, done = std::move(done)] {
    loop_.poll_until(loop_.now() + kImageAwaited, settled, [=, this] {
      const Part* part = find_range_snapshot(cut, range, mark);
      if (part != nullptr && part->image) return done(*part->image);
      if (part == nullptr && node_.full.own)
        return done(Error{ErrorCode::kNotFound, fmt::format("the disk of node {} is full", node_.identity.node.value)});
      done(Error{part != nullptr ? ErrorCode::kUnavailable : ErrorCode::kNotFound,
                 fmt::format("node {} {} range {} as of that moment", node_.identity.node.value,
                             part != nullptr ? "has not yet written out" : "does not have", range.value)});
    });
  });
}

std::shared_ptr<const Directory> CutImages::directory_at_snapshot(uint64_t cut, LogIndex mark) const {
  const Part* part = find_range_snapshot(cut, kSystemRange, mark);
  return part != nullptr ? part->directory : nullptr;
}

}  // namespace cairn::server
