#include "server/coordination/moves/key_copy_check.h"

#include "server/cluster/state/node_state.h"
#include "server/coordination/cut/consistent_cut_coordinator.h"

namespace cairn::server {
namespace {
// Keys that expire about now are left out, because the clocks of the two keyspaces differ a little.
constexpr uint64_t kExpiresSoonMs = 60'000;
}  // namespace

KeyCopyCheck::KeyCopyCheck(const DataPlanePart& part, ConsistentCutCoordinator& cuts, KeyCopy& copy,
                           const KeyMove& move, std::function<void()> changed)
    : DataPlanePart(part),
      cuts_(cuts),
      copy_(copy),
      prefixes_(move.prefixes),
      changed_(std::move(changed)),
      source_{move.source},
      target_{move.target} {
  copy_.hold();
}

KeyCopyCheck::~KeyCopyCheck() {
  for (const Side* side : {&source_, &target_}) {
    if (side->cut && !loop_.stopped()) cuts_.release(side->cut->id);
  }
}

void KeyCopyCheck::advance() {
  if (result_) return;
  if (source_.cut && loop_.now() >= keep_at_) {
    keep_at_ = loop_.now() + kCutLease / 6;
    cuts_.keep(source_.cut->id);
    if (target_.cut) cuts_.keep(target_.cut->id);
  }
  if (is_busy_) return;
  if (!source_.cut) return copy_.is_idle() ? take_snapshot(source_) : void();
  if (!target_.cut) return copy_.has_caught_up() ? take_snapshot(target_) : void();
  const uint64_t now_ms = source_.cut->wall_ms + kExpiresSoonMs;
  if (!source_.census) return count_keys(source_, now_ms);
  if (!target_.census) return count_keys(target_, now_ms);
  result_ = compare();
}

void KeyCopyCheck::take_snapshot(Side& side) {
  is_busy_ = true;
  const auto taken = [this, &side, &cuts = cuts_, life = life_.watch()](Result<Cut> cut) {
    if (life.expired()) return cut ? cuts.release(cut->id) : void();
    if (!cut) return fail(cut.error());
    std::erase_if(cut->parts, [](const CutPart& part) { return part.range.id == kSystemRange; });
    side.cut = *cut;
    if (cut->parts.empty()) return fail({ErrorCode::kUnavailable, "the keyspace has no ranges"});
    std::map<RangeId, LogIndex> marks;
    for (const CutPart& part : cut->parts) marks[part.range.id] = part.mark;
    &side == &source_ ? copy_.copy_up_to(marks) : copy_.follow();
    is_busy_ = false;
    changed_();
  };
  cuts_.take_cluster_snapshot(taken, {.of_key_move = side.keyspace});
}

void KeyCopyCheck::count_keys(Side& side, uint64_t now_ms) {
  is_busy_ = true;
  const auto counted = [this, &side](Result<Census> census) {
    if (!census) return fail(census.error());
    side.census = census->select_and_renumber_databases({{node_.directory.keyspace(side.keyspace).number, 0}});
    side.census->unreadable = census->unreadable;
    side.census->unreadable_names = census->unreadable_names;
    is_busy_ = false;
    changed_();
  };
  cuts_.count_and_digest_snapshot_keys(side.cut.value_or(Cut()), now_ms, life_.guard(counted), prefixes_);
}

// With a retention or time windows, a keyspace drops samples or expired keys without an entry in its log.
KeyCopyCheck::Verdict KeyCopyCheck::compare() const {
  Census expected = source_.census.value_or(Census()), found = target_.census.value_or(Census());
  Verdict verdict{expected.total_keys(), expected.describe_unreadable_keys()};
  for (const Side* side : {&source_, &target_}) {
    const KeyspaceRecord& record = node_.directory.keyspace(side->keyspace);
    for (Census* census : {&expected, &found}) {
      if (record.retention_ms != 0) census->tallies.erase({0, Census::KeyClass::kSeries});
      if (record.strategy == storage::StrategyKind::kTwcs) census->tallies.erase({0, Census::KeyClass::kExpiring});
    }
  }
  if (verdict.difference.empty()) verdict.difference = found.describe_difference_from(expected);
  return verdict;
}

void KeyCopyCheck::fail(const Error& error) {
  result_ = error;
  copy_.follow();
  changed_();
}

}  // namespace cairn::server
