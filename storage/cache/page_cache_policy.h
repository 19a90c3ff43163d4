// Decides how much use point lookups make of the kernel's page cache (docs/design/storage.md#cold-reads).
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <utility>

#include "base/sampler.h"

namespace cairn::storage {

// A lookup that misses the block cache first *probes* the page cache with a non-blocking read. A failed probe costs
// more CPU time than the disk read that follows, so while most probes fail, only a sample of lookups probe.
//
// A buffered read costs more CPU time than direct I/O, but only buffered reads fill the page cache. So direct I/O
// starts after a trial: a quarter of the data (at most the machine's memory) was read buffered, and nearly all probes
// still miss. Sampled probes continue, and switch direct I/O off when they hit.
//
// All decisions use one smoothed hit rate. It can rise by chance, so a period of hits does not restart the trial. It
// only subtracts the bytes that are read during that period.
//
// Pure. Not thread safe.
class PageCachePolicy {
 public:
  static constexpr uint32_t kWindow = 256;      // The hit rate is averaged over about this many probes.
  static constexpr uint32_t kSampleEvery = 32;  // While most probes miss, one of this many lookups probes.

  struct Options {
    bool batches_reads = false;  // Reads through the page cache are submitted together, so they need no probe to start.
    bool has_direct_reads = false;
    uint64_t memory_bytes = UINT64_MAX;  // The page cache can never hold more.
  };
  // `data_bytes` tells the size of all SSTables. It is called rarely.
  PageCachePolicy(const Options& options, std::function<uint64_t()> data_bytes)
      : options_(options), data_bytes_(std::move(data_bytes)) {}

  bool takes_probe() { return !samples_ || lookups_.count(); }
  bool reads_directly() const { return direct_; }

  void note_probe(bool hit) {
    hit_share_ += ((hit ? 1.0 : 0.0) - hit_share_) / kWindow;
    if (options_.has_direct_reads && is_useless() && useless_probes_++ % kWindow == 0)
      trial_bytes_ = std::min(data_bytes_() / 4, options_.memory_bytes);
    direct_ = is_useless() && offered_bytes_ >= trial_bytes_;
    samples_ = direct_ || (options_.batches_reads && hit_share_ < kSampledBelow);
  }
  // Reports that a block was read through the page cache.
  void note_offered(uint64_t bytes) {
    bytes = std::max(bytes, kPageBytes);
    offered_bytes_ = is_useless() ? offered_bytes_ + bytes : offered_bytes_ - std::min(offered_bytes_, bytes);
  }

 private:
  static constexpr uint64_t kPageBytes = 4096;
  static constexpr double kSampledBelow = 0.5, kUselessBelow = 0.125;  // Both are shares of hits.

  bool is_useless() const { return hit_share_ < kUselessBelow; }

  const Options options_;
  const std::function<uint64_t()> data_bytes_;
  double hit_share_ = 1;
  Sampler<kSampleEvery> lookups_;
  uint32_t useless_probes_ = 0;
  uint64_t offered_bytes_ = 0;  // The bytes read through the page cache while it hardly ever hit.
  // Direct I/O starts when offered_bytes_ reaches this. It stays unlimited if direct I/O is unavailable.
  uint64_t trial_bytes_ = UINT64_MAX;
  bool samples_ = false, direct_ = false;
};

}  // namespace cairn::storage
