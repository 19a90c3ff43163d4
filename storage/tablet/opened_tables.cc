#include "storage/tablet/opened_tables.h"

#include <algorithm>
#include <atomic>
#include <functional>
#include <latch>
#include <utility>

namespace cairn::storage {
namespace {

// A corrupt or missing file marks only its tablet as corrupt. Any other error fails the start of the store.
Result<void> mark_corrupt_or_fail(OpenedTables& opened, Error error) {
  if (error.code != ErrorCode::kCorruption && error.code != ErrorCode::kNotFound) return error;
  opened.damage = std::move(error);
  opened.damage->code = ErrorCode::kCorruption;
  return {};
}

// Calls `work` once for each number below `count`, on this thread and in the background, and returns when all are done.
// It waits only for calls that have begun, so it also ends if no background job runs meanwhile.
void run_in_parallel(BackgroundExecutor& background, size_t count, std::function<void(size_t)> work) {
  constexpr size_t kHelpersMax = 16, kCallsOfHelper = 32;
  struct Shared {
    Shared(size_t calls, std::function<void(size_t)> call)
        : left(static_cast<ptrdiff_t>(calls)), work(std::move(call)) {}
    std::atomic<size_t> next = 0;
    std::latch left;
    std::function<void(size_t)> work;
  };
  const auto shared = std::make_shared<Shared>(count, std::move(work));
  const auto do_next = [shared, count] {
    const size_t number = shared->next++;
    if (number >= count) return false;
    shared->work(number);
    shared->left.count_down();
    return true;
  };
  for (size_t i = 0; i < std::min(kHelpersMax, count / kCallsOfHelper); ++i)
    background.submit(JobPriority::kHigh, do_next);
  while (do_next()) {
  }
  shared->left.wait();
}

// All filters together may exceed the memory, so read_chosen_filters() reads only those that fit.
Result<std::vector<OpenedTables>> open_sstables_without_filters(const StoreShared& shared,
                                                                BackgroundExecutor& background,
                                                                const ManifestState& state,
                                                                const RowFamilies& families) {
  struct Opening {
    size_t tablet;
    const SstableInfo* info;
    Result<std::shared_ptr<Sstable>> table = nullptr;
  };
  std::vector<Opening> openings;
  for (size_t number = 0; const auto& [life, tablet] : state.tablets) {
    for (const auto& [id, info] : tablet.tables) {
      if (is_block_run(info.run) && families.is_block == nullptr)
        return Error{ErrorCode::kUnsupported, "a tablet has runs of block rows, but no row family classifier is set"};
      openings.push_back({number, &info});
    }
    ++number;
  }
  run_in_parallel(background, openings.size(), [&](size_t number) {
    auto& [tablet, info, table] = openings[number];
    table =
        open_table(*shared.fs, sstable_path(shared.sst_dir, info->id), *info, shared.tables, FilterAtOpen::kLeftOnDisk);
    if (table && (*table)->info().entries != info->entries)
      table = corrupt((*table)->path(), "is not the table of the manifest");
  });
  std::vector<OpenedTables> tablets(state.tablets.size());
  for (auto& [tablet, info, table] : openings) {
    if (table) {
      tablets[tablet].tables.emplace_back(*info, std::move(*table));
    } else {
      CAIRN_TRY_VOID(mark_corrupt_or_fail(tablets[tablet], std::move(table).error()));
    }
  }
  return tablets;
}

Result<void> read_chosen_filters(std::vector<OpenedTables>& tablets, BackgroundExecutor& background,
                                 const RowFamilies& families, FilterKeeper& keeper) {
  struct Reading {
    OpenedTables* tablet;
    Sstable* table;
    Result<std::shared_ptr<const Filter>> filter = nullptr;
  };
  std::vector<std::shared_ptr<const Version>> versions;
  for (const OpenedTables& opened : tablets) versions.push_back(make_version(opened.tables, families));
  std::vector<const Sstable*> chosen = keeper.choose_filters_to_load_at_start(versions);
  std::ranges::sort(chosen);
  std::vector<Reading> readings;
  for (OpenedTables& opened : tablets) {
    for (const auto& [info, table] : opened.tables) {
      if (std::ranges::binary_search(chosen, table.get())) readings.push_back({&opened, table.get()});
    }
  }
  run_in_parallel(background, readings.size(),
                  [&](size_t number) { readings[number].filter = readings[number].table->read_filter(); });
  for (auto& [tablet, table, filter] : readings) {
    if (filter) {
      table->set_filter(std::move(*filter));
    } else {
      CAIRN_TRY_VOID(mark_corrupt_or_fail(*tablet, std::move(filter).error()));
    }
  }
  return {};
}

}  // namespace

Result<std::vector<OpenedTables>> open_all_tables(const StoreShared& shared, BackgroundExecutor& background,
                                                  const ManifestState& state, const RowFamilies& families,
                                                  FilterKeeper& keeper) {
  CAIRN_TRY(auto tablets, open_sstables_without_filters(shared, background, state, families));
  CAIRN_TRY_VOID(read_chosen_filters(tablets, background, families, keeper));
  return tablets;
}

}  // namespace cairn::storage
