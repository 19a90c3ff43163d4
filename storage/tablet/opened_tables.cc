#include "storage/tablet/opened_tables.h"

#include <algorithm>
#include <utility>

namespace cairn::storage {
namespace {

// A damaged or missing file is the end of its tablet only. Any other error is returned.
Result<void> note_failure(OpenedTables& opened, Error error) {
  if (error.code != ErrorCode::kCorruption && error.code != ErrorCode::kNotFound) return error;
  opened.damage = std::move(error);
  opened.damage->code = ErrorCode::kCorruption;
  return {};
}

// All filters together may exceed the memory, so read_chosen_filters() reads only those that fit.
Result<std::vector<OpenedTables>> open_without_filters(const StoreShared& shared, const ManifestState& state,
                                                       const RowFamilies& families) {
  std::vector<OpenedTables> tablets;
  for (const auto& [life, tablet] : state.tablets) {
    OpenedTables& opened = tablets.emplace_back();
    for (const auto& [id, info] : tablet.tables) {
      if (is_block_run(info.run) && families.is_block == nullptr)
        return Error{ErrorCode::kUnsupported, "a tablet has runs of block rows, and nobody tells the families apart"};
      auto table =
          open_table(*shared.fs, sstable_path(shared.sst_dir, id), info, shared.tables, FilterAtOpen::kLeftOnDisk);
      if (table && (*table)->info().entries != info.entries)
        table = corrupt((*table)->path(), "is not the table of the manifest");
      if (table) {
        opened.tables.emplace_back(info, std::move(*table));
      } else {
        CAIRN_TRY_VOID(note_failure(opened, std::move(table).error()));
      }
    }
  }
  return tablets;
}

Result<void> read_chosen_filters(std::vector<OpenedTables>& tablets, const RowFamilies& families,
                                 FilterKeeper& keeper) {
  std::vector<std::shared_ptr<const Version>> versions;
  for (const OpenedTables& opened : tablets) versions.push_back(make_version(opened.tables, families));
  std::vector<const Sstable*> chosen = keeper.choose_at_start(versions);
  std::ranges::sort(chosen);
  for (OpenedTables& opened : tablets) {
    for (const auto& [info, table] : opened.tables) {
      if (!std::ranges::binary_search(chosen, table.get())) continue;
      if (auto filter = table->read_filter()) {
        table->set_filter(std::move(*filter));
      } else {
        CAIRN_TRY_VOID(note_failure(opened, std::move(filter).error()));
      }
    }
  }
  return {};
}

}  // namespace

Result<std::vector<OpenedTables>> open_all_tables(const StoreShared& shared, const ManifestState& state,
                                                  const RowFamilies& families, FilterKeeper& keeper) {
  CAIRN_TRY(auto tablets, open_without_filters(shared, state, families));
  CAIRN_TRY_VOID(read_chosen_filters(tablets, families, keeper));
  return tablets;
}

}  // namespace cairn::storage
