// Chooses how to read a block that is not in the block cache: from the page cache, buffered or direct. Internal to
// storage/.
#pragma once

#include <functional>
#include <memory>
#include <utility>

#include "storage/cache/page_cache_policy.h"
#include "storage/io/async_reader.h"
#include "storage/io/io_tokens.h"
#include "storage/tablet/reads/block_read_ahead.h"
#include "storage/tablet/tablet_store.h"
#include "storage/version/version.h"

namespace cairn::storage {

// Thread safety: event loop only.
class BlockReads {
 public:
  // How the device is read for one block.
  struct ReadPlan {
    std::shared_ptr<const File> file;  // Null: the file is closed, and only a background thread may open it.
    AsyncReader* reader = nullptr;
    size_t alignment = 1;
    size_t begin = 0, bytes = 0;  // The block's offset within the aligned read, and the length of that read.
    std::span<char> aligned_in(std::string& buffer) const;  // Returns where to read to. It enlarges the buffer.
  };

  BlockReads(StoreImpl& store, const TabletStore::Environment& env, const TabletStoreOptions& options,
             const std::shared_ptr<IoTokens>& tokens, std::function<uint64_t()> data_bytes)
      : page_cache_(env.cached_reader != nullptr ? *env.cached_reader : plain_page_cache_),
        policy_({env.reader != nullptr, env.direct_reader != nullptr, options.machine_memory_bytes},
                std::move(data_bytes)),
        threads_(*env.background, *env.loop),
        buffered_(env.reader != nullptr ? *env.reader : threads_, *env.clock, tokens),
        direct_(env.direct_reader != nullptr ? *env.direct_reader : threads_, *env.clock, tokens),
        ahead_(store) {}

  // Returns a source of the blocks that can be had without waiting.
  CachedSource source(BlockCache& cache, TabletStoreMetrics& metrics) {
    return {cache, page_cache_, point_reader_, metrics, &policy_, fetched_, lent_ahead_};
  }
  // Makes `blocks`, which may be null, visible to lookups until the next call. Returns the previous value.
  const FetchedBlocks* lend(const FetchedBlocks* blocks) { return std::exchange(fetched_, blocks); }

  BlocksAhead* lend(BlocksAhead* blocks) { return std::exchange(lent_ahead_, blocks); }

  // Pass `probed` if a page cache probe has already started reading the block. Direct I/O would then read it twice.
  ReadPlan plan_read(const Sstable& table, const BlockHandle& block, TabletStoreMetrics& metrics, bool probed = false);
  BlockReadAhead& ahead() { return ahead_; }

 private:
  PlainCachedReader plain_page_cache_;
  CachedReader& page_cache_;
  PointReader point_reader_;
  PageCachePolicy policy_;
  BackgroundReader threads_;
  MeasuredReader buffered_, direct_;
  const FetchedBlocks* fetched_ = nullptr;
  BlocksAhead* lent_ahead_ = nullptr;
  BlockReadAhead ahead_;
};

}  // namespace cairn::storage
