// The ways by which the event loop gets a block that the block cache lacks. Internal to storage/.
#pragma once

#include <functional>
#include <memory>
#include <utility>

#include "storage/cache/page_cache_policy.h"
#include "storage/io/async_reader.h"
#include "storage/io/io_tokens.h"
#include "storage/tablet/tablet_store.h"
#include "storage/version/version.h"

namespace cairn::storage {

// Thread safety: the loop.
class BlockReads {
 public:
  BlockReads(const TabletStore::Environment& env, const TabletStoreOptions& options,
             const std::shared_ptr<IoTokens>& tokens, std::function<uint64_t()> data_bytes)
      : page_cache_(env.cached_reader != nullptr ? *env.cached_reader : plain_page_cache_),
        policy_({env.reader != nullptr, env.direct_reader != nullptr, options.machine_memory_bytes},
                std::move(data_bytes)),
        threads_(*env.background, *env.loop),
        buffered_(env.reader != nullptr ? *env.reader : threads_, *env.clock, tokens),
        direct_(env.direct_reader != nullptr ? *env.direct_reader : threads_, *env.clock, tokens) {}

  // Returns a source of the blocks that can be had without waiting.
  CachedSource source(BlockCache& cache, TabletStoreMetrics& metrics) {
    return {cache, page_cache_, point_reader_, metrics, &policy_, fetched_};
  }
  // Until the next call, sources also find these blocks, which may be null. Returns those of the call before.
  const FetchedBlocks* lend(const FetchedBlocks* blocks) { return std::exchange(fetched_, blocks); }

  PageCachePolicy& policy() { return policy_; }
  AsyncReader& reader(bool direct) { return direct ? direct_ : buffered_; }

 private:
  PlainCachedReader plain_page_cache_;
  CachedReader& page_cache_;
  PointReader point_reader_;
  PageCachePolicy policy_;
  BackgroundReader threads_;
  MeasuredReader buffered_, direct_;
  const FetchedBlocks* fetched_ = nullptr;
};

}  // namespace cairn::storage
