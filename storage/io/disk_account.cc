#include "storage/io/disk_account.h"

#include <algorithm>
#include <bit>

#include "base/plant.h"

namespace cairn::storage {
namespace {
constexpr uint64_t kCountedMax = uint64_t{1} << 60;  // Sums of a few such numbers fit an int64_t.
constexpr uint64_t kResumeShare = 50, kResumeRoomMax = uint64_t{1} << 30;
// A file whose write has failed is deleted, so some free space after a refusal is no sign of a quota.
constexpr uint64_t kFreeAfterRefusalMax = 64U << 20;
constexpr uint64_t kProbeBeyondQuota = 64U << 20;
constexpr uint64_t kProbedFreeMax = uint64_t{2} << 30;  // A probe allocates all free space, and the loop waits for it.
constexpr uint64_t kReserveSteps = 8;  // The reserve file grows in this many steps between two powers of two.

int64_t to_capped_signed_bytes(uint64_t bytes) { return static_cast<int64_t>(std::min(bytes, kCountedMax)); }
uint64_t clamp_negative_to_zero(int64_t bytes) { return static_cast<uint64_t>(std::max<int64_t>(bytes, 0)); }
}  // namespace

void DiskAccount::recompute_free_space(const Facts& facts) {
  facts_ = facts;
  reported_free_ = facts_.free = std::min(facts.free, kCountedMax);
  const uint64_t own = facts_.used + facts_.reserve;
  if (quota_) facts_.free = std::min(facts_.free, *quota_ - std::min(*quota_, own));
  room_ = free_bytes_including_reserve() - to_capped_signed_bytes(required_headroom_bytes()) -
          to_capped_signed_bytes(facts_.claimed);
  if (CAIRN_PLANTED("disk-account-forgets-claims")) room_ += to_capped_signed_bytes(facts_.claimed);
  // A share of the whole volume could be more than other programs have ever left free, and writes would never resume.
  const uint64_t usable = std::min(effective_capacity_bytes(), own + facts_.free);
  full_ = room_ < (full_ ? to_capped_signed_bytes(std::min(usable / kResumeShare, kResumeRoomMax)) : 0);
}

void DiskAccount::infer_quota_from_refused_write() {
  if (reported_free_ <= kFreeAfterRefusalMax + facts_.claimed + facts_.drawn) return;
  quota_ = facts_.used + facts_.reserve;
}

std::optional<uint64_t> DiskAccount::reserve_size_to_probe_quota() const {
  const bool budget_binds = quota_ && limits_.budget != 0 && *quota_ >= limits_.budget;
  if (!quota_ || budget_binds || facts_.free > kProbedFreeMax) return std::nullopt;
  return facts_.reserve + facts_.free + kProbeBeyondQuota;
}

uint64_t DiskAccount::effective_capacity_bytes() const {
  const uint64_t usable = facts_.free + facts_.reserve + facts_.used;
  const uint64_t volume = std::max(quota_.value_or(limits_.volume), usable);  // It may have grown.
  return limits_.budget != 0 ? std::min(limits_.budget, volume) : volume;
}

int64_t DiskAccount::free_bytes_including_reserve() const {
  const int64_t on_disk = to_capped_signed_bytes(facts_.free + facts_.reserve);
  return limits_.budget != 0
             ? std::min(on_disk, to_capped_signed_bytes(limits_.budget) - to_capped_signed_bytes(facts_.used))
             : on_disk;
}

int64_t DiskAccount::unclaimed_free_bytes() const {
  return free_bytes_including_reserve() - to_capped_signed_bytes(facts_.claimed + facts_.drawn + limits_.slack);
}

uint64_t DiskAccount::required_headroom_bytes() const {
  const Debts& debts = facts_.debts;
  return debts.start + debts.writes + debts.deletions + debts.merge + limits_.slack;
}

// A compaction that frees space may exceed the budget. Otherwise a node whose budget was lowered could never shrink.
bool DiskAccount::has_space_for(uint64_t bytes, DiskUse use) const {
  const uint64_t kept = facts_.claimed + facts_.drawn + limits_.slack + facts_.debts.start;
  switch (use) {
    case DiskUse::kOwed: return true;
    case DiskUse::kFreeing:
      return to_capped_signed_bytes(bytes) <=
             to_capped_signed_bytes(facts_.free + facts_.reserve) - to_capped_signed_bytes(kept);
    case DiskUse::kCompaction: return !full_ && bytes <= room() / 2;
    case DiskUse::kIncoming: return to_capped_signed_bytes(bytes) <= room_;
  }
  return false;
}

uint64_t DiskAccount::target_reserve_file_bytes() const {
  const uint64_t debts = required_headroom_bytes(), step = std::max<uint64_t>(std::bit_floor(debts) / kReserveSteps, 1);
  const uint64_t ahead = std::min((debts / step + 1) * step, limits_.reserve_max);
  if (facts_.reserve >= ahead)
    return facts_.reserve > std::min(2 * ahead, limits_.reserve_max) ? ahead : facts_.reserve;
  // The space for a restart is reserved even if that takes the slack or exceeds the budget.
  const uint64_t for_start = std::min(facts_.debts.start, facts_.free + facts_.reserve);
  return std::clamp(std::max(clamp_negative_to_zero(unclaimed_free_bytes()), for_start), facts_.reserve, ahead);
}

uint64_t DiskAccount::max_reserve_bytes_given_claims(uint64_t more) const {
  return std::min(
      facts_.reserve,
      std::max(clamp_negative_to_zero(unclaimed_free_bytes() - to_capped_signed_bytes(more)), facts_.debts.start));
}

const char* DiskAccount::check_invariants() const {
  if (room() > 0 && room_ + to_capped_signed_bytes(required_headroom_bytes()) + to_capped_signed_bytes(facts_.claimed) >
                        free_bytes_including_reserve())
    return "disk space that is owed or claimed is offered to new writes";
  if (room_ < 0 && !full_) return "writes are admitted although the disk cannot cover its debts";
  if (quota_ && facts_.free > 0 && facts_.used + facts_.reserve + facts_.free > *quota_)
    return "the free disk space exceeds the quota";

  const uint64_t for_start = std::min({facts_.debts.start, facts_.reserve, limits_.reserve_max});
  if (target_reserve_file_bytes() < for_start || max_reserve_bytes_given_claims(kCountedMax) < for_start)
    return "the reserve file would shrink below what a restart needs";
  const uint64_t spendable =
      clamp_negative_to_zero(to_capped_signed_bytes(facts_.free + facts_.reserve) - to_capped_signed_bytes(for_start));
  if (for_start > 0 && has_space_for(spendable + 1, DiskUse::kFreeing))
    return "a compaction could claim the disk space that a restart needs";
  return nullptr;
}

}  // namespace cairn::storage
