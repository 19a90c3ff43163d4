// Looking up rows and short pages whose blocks are not in memory. Internal to storage/.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "storage/tablet/reads/tablet_reads.h"
#include "storage/tablet/store_impl.h"
#include "storage/version/page_reads.h"

namespace cairn::storage {

// Looks all rows up, reads the blocks that were missing, all of them at once, and looks again, until none is missing:
// the answer is as of the moment it is given, whatever was applied, flushed or compacted meanwhile. Keeps itself alive
// while reads are under way. Thread safety: the loop.
class RowFetch : public std::enable_shared_from_this<RowFetch> {
 public:
  static constexpr size_t kRowsMax = 256;  // of a request; the blocks of all of them are held until the answer
  // It takes rows, and a few pages that each lie within a group. If these turn out long, it hands them to the
  // background.
  static bool takes(const FetchRequest& request, const RowFamilies& families);
  RowFetch(const std::shared_ptr<TabletReads>& tablet, FetchRequest request,
           std::move_only_function<void(Result<FetchResult>)> done);
  void start();  // `done` never runs inside this call.

 private:
  // Memory, and what was read.
  class Source final : public BlockSource {
   public:
    Source(BlockCache& cache, RowFetch& fetch, const RowPage* page = nullptr)
        : cache_(cache), fetch_(fetch), page_(page) {}
    Result<const Block*> load(const Sstable& table, uint32_t ordinal, BlockUse use) override;
    bool counts_as_read() const override { return false; }

   private:
    BlockCache& cache_;
    RowFetch& fetch_;
    const RowPage* page_;
  };
  using Place = BlockPlace;
  struct Missing {
    const Sstable* table;
    BlockExtent extent;
    bool for_page;
  };

  void look(bool may_answer);
  // False: the pages are too long for the event loop.
  bool look_at_pages(TabletReads& tablet, FetchResult& result);
  void read(TabletReads& tablet, const Missing& missing);
  void was_read(const Missing& missing, const Result<std::string_view>& bytes);
  void end_read();
  void read_again(const Place& place);
  // `stored`: what it was unpacked from, if that is at hand.
  void take(const Place& place, Result<std::shared_ptr<const Block>> block,
            const std::optional<StoredBlock>& stored = {});
  void fail(const Error& error);

  std::weak_ptr<TabletReads> tablet_;
  std::weak_ptr<StoreImpl*> store_;
  FetchRequest request_;
  std::move_only_function<void(Result<FetchResult>)> done_;
  FetchedBlocks held_;
  std::map<Place, std::shared_ptr<const Block>> unpacked_;  // by the look under way, of what the cache has packed
  std::vector<Missing> missing_;                            // found so by the look under way
  uint64_t page_bytes_ = 0;                                 // The stored bytes that pages have asked for.
  size_t reading_ = 0;
  int looks_ = 0;
  bool failed_ = false, has_long_page_ = false;
};

}  // namespace cairn::storage
