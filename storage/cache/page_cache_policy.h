// Decides how much use point lookups make of the kernel's page cache (docs/internals/decisions/cold-reads.md).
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
// So reads become direct only when the page cache has had its chance: it was offered a quarter of the data, or as much
// as there is memory, and still nearly all probes miss. The samples go on filling it, and end direct reads if they hit.
//
// Pure. Not thread safe.
class PageCachePolicy {
 public:
  static constexpr uint32_t kWindow = 256;      // The policy decides anew after so many probes.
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
    hits_ += hit ? 1 : 0;
    if (++probes_ < kWindow) return;
    if (hits_ >= kWindow / 8) {
      const uint64_t taken_back = kWindowsTakenBack * std::max(window_bytes_, kWindow * kPageBytes);
      offered_bytes_ = direct_ ? 0 : offered_bytes_ - std::min(offered_bytes_, taken_back);
      direct_ = false;
    } else if (options_.has_direct_reads && !direct_) {
      direct_ = offered_bytes_ >= std::min(data_bytes_() / 4, options_.memory_bytes);
    }
    samples_ = direct_ || (options_.batches_reads && hits_ < kWindow / 2);
    probes_ = hits_ = 0;
    window_bytes_ = 0;
  }
  // Reports that a block was read through the page cache.
  void note_offered(uint64_t bytes) {
    bytes = std::max(bytes, kPageBytes);
    offered_bytes_ += bytes;
    window_bytes_ += bytes;
  }

 private:
  static constexpr uint64_t kPageBytes = 4096;
  // Much data takes thousands of windows to offer, and some of them hit by chance. So a window in which the page cache
  // was of use does not begin its trial anew, but takes back what so many windows offer.
  static constexpr uint64_t kWindowsTakenBack = 4;

  const Options options_;
  const std::function<uint64_t()> data_bytes_;
  uint32_t probes_ = 0, hits_ = 0, lookups_ = 0;
  uint64_t offered_bytes_ = 0;  // The page cache was offered so much in vain.
  uint64_t window_bytes_ = 0;   // The page cache was offered so much in the present window.
  bool samples_ = false, direct_ = false;
};

}  // namespace cairn::storage
