// Decides how much use point lookups make of the kernel's page cache (docs/design/storage.md#cold-reads).
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <utility>

namespace cairn::storage {

// A lookup that misses the block cache first *probes* the page cache, with a read that may not wait. A probe that
// misses costs more than the read from the device that follows. So while most probes miss, only a sample is made.
//
// A read through the page cache costs twice the processor time of a direct read, but only it can fill the page cache.
// So reads are direct only when the page cache has had its chance: it was offered a quarter of the data, or as much as
// there is memory, and still nearly all probes miss. The samples go on filling it, and end direct reads if they hit.
//
// All decisions follow from one smoothed share of hits. That share also rises by chance, so a useful spell does not
// begin the trial of the page cache anew: it takes back only as many bytes as it offers.
//
// Pure. Not thread safe.
class PageCachePolicy {
 public:
  static constexpr uint32_t kWindow = 256;      // The share of hits is smoothed over about so many probes.
  static constexpr uint32_t kSampleEvery = 32;  // While most probes miss, one of so many lookups probes.

  struct Options {
    bool batches_reads = false;  // Reads through the page cache are submitted together, so they need no probe to start.
    bool has_direct_reads = false;
    uint64_t memory_bytes = UINT64_MAX;  // The page cache can never hold more.
  };
  // `data_bytes` tells the size of all SSTables. It is called rarely.
  PageCachePolicy(const Options& options, std::function<uint64_t()> data_bytes)
      : options_(options), data_bytes_(std::move(data_bytes)) {}

  bool takes_probe() { return !samples_ || ++lookups_ % kSampleEvery == 0; }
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
  uint32_t lookups_ = 0, useless_probes_ = 0;
  uint64_t offered_bytes_ = 0;         // The page cache was offered so much in vain.
  uint64_t trial_bytes_ = UINT64_MAX;  // So much ends its trial. It never ends where direct reads are impossible.
  bool samples_ = false, direct_ = false;
};

}  // namespace cairn::storage
