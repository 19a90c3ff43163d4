// Runs a requested full compaction. It waits for the flush and for any running compaction, and then executes the steps
// of pick_full() as incremental compactions.
#include <algorithm>
#include <utility>

#include "storage/compaction/full.h"
#include "storage/tablet/tablet_impl.h"

namespace cairn::storage {
namespace {
// Returns the sorted table ids of the newer half of the plan's runs, or none if it has at most two runs.
std::vector<uint64_t> tables_of_newer_half(const Version& version, const CompactionPlan& plan) {
  std::vector<const Run*> runs;
  for (const Run& run : version.runs) {
    if (!run.infos.empty() && std::ranges::count(plan.inputs, run.infos.front().id) != 0) runs.push_back(&run);
  }
  runs.resize(runs.size() > 2 ? (runs.size() + 1) / 2 : 0);
  std::vector<uint64_t> ids;
  for (const Run* run : runs) {
    for (const SstableInfo& info : run->infos) ids.push_back(info.id);
  }
  std::ranges::sort(ids);
  return ids;
}
}  // namespace

void TabletImpl::compact(std::move_only_function<void(Result<void>)> done) {
  if (const auto error = unfit()) return answer_later(*store_.env().loop, std::move(done), *error);
  // Join the last queued request if that has not started yet.
  if (full_.empty() || full_.back().ids) full_.emplace_back();
  full_.back().target = applied_.index;
  full_.back().done.push_back(std::move(done));
  flush();
  maybe_compact();
}

// Starts the next step of a requested full compaction, and returns whether there was one.
bool TabletImpl::start_full() {
  while (!full_.empty() && flushed_.index >= full_.front().target) {
    Full& full = full_.front();
    const std::vector<SstableInfo> infos = tables();
    if (!full.ids) {
      full.ids.emplace();
      for (const SstableInfo& info : infos) full.ids->push_back(info.id);
      std::ranges::sort(*full.ids);
    }
    const auto pick = [&](std::span<const uint64_t> ids) {
      return pick_full({infos, {}, applied_.time_ms}, ids, choice_.kind(), store_.options().compaction,
                       choice_.windows());
    };
    auto plan = pick(*full.ids);
    // If the disk is too full, first merge fewer runs, which needs less space. The request then restarts with that
    // output.
    while (plan && plan->kind == CompactionPlan::Kind::kMerge &&
           !chain_fits(*this, *plan, store_.env().claim, std::min(plan->output_table_bytes_max, table_bytes()))) {
      const std::vector<uint64_t> fewer = tables_of_newer_half(*version_, *plan);
      auto smaller = fewer.empty() ? std::nullopt : pick(fewer);
      if (!smaller) break;
      plan = std::move(smaller);
      if (chain_fits(*this, *plan, store_.env().claim)) full.ids.reset();
    }
    if (plan) {
      start_compaction(std::move(*plan));
      return true;
    }
    end_full({});
  }
  return false;
}

void TabletImpl::end_full(const Result<void>& result) {
  if (full_.empty()) return;
  for (auto& done : full_.front().done) answer_later(*store_.env().loop, std::move(done), result);
  full_.erase(full_.begin());
}

}  // namespace cairn::storage
