// Rows of a tablet as they were at one moment, for a thread that may wait for the disk.
#pragma once

#include <array>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "storage/rows/row_page.h"
#include "storage/tablet/reads/borrowed_blocks.h"
#include "storage/version/empty_stretches.h"
#include "storage/version/version.h"

namespace cairn::storage {

// A failed read finds nothing, and error() keeps the cause. Thread safety: any thread, but one at a time.
class PinnedRows final : private BlockSource {
 public:
  PinnedRows(ReadView sealed, EmptyStretches empty, uint64_t tablet_life, std::optional<Error> error,
             BorrowedBlocks borrowed = {})
      : view_(std::move(sealed)),
        borrowed_(std::move(borrowed)),
        empty_(std::move(empty)),
        life_(tablet_life),
        error_(std::move(error)) {}

  std::optional<std::string> get(std::string_view key);
  void scan(const RowPage& page, const std::function<bool(std::string_view key, std::string_view value)>& visit);

  const std::optional<Error>& error() const { return error_; }
  uint64_t life() const { return life_; }
  const Version& version() const { return *view_.version; }
  // Returns blocks that came from the disk, as far as the cache had room for them when the rows were pinned.
  std::vector<DiskSource::Loaded> take_loaded_blocks() { return std::exchange(loaded_, {}); }

 private:
  struct RecentBlock {
    const Sstable* table = nullptr;
    uint32_t ordinal = 0;
    std::shared_ptr<const Block> block;
  };
  Result<const Block*> load(const Sstable& table, uint32_t ordinal, BlockUse use) override;
  Result<const Block*> load_from_disk(const Sstable& table, uint32_t ordinal, BlockUse use);

  const ReadView view_;
  BorrowedBlocks borrowed_;
  EmptyStretches empty_;
  const uint64_t life_;
  std::optional<Error> error_;
  DiskSource disk_{0};
  std::vector<DiskSource::Loaded> loaded_;
  // A private cache of the blocks where searches began, newest first. The block cache is not thread safe.
  std::array<RecentBlock, 64> recent_;
};

}  // namespace cairn::storage
