// Compares the size of a keyspace with its limit, and says what follows for this node: how much it evicts, and whether
// writes run, wait or are refused (docs/design/storage.md#eviction). Pure.
#pragma once

#include <cstdint>
#include <span>

#include "server/cluster/wire/range_sizes.h"
#include "server/commands/rows/size_limit.h"

namespace cairn::server {

// Returns the number of the range's keys that the policy may evict.
uint64_t evictable_keys(const RangeSize& size, EvictionPolicy policy);

// Invariant: only measured sizes cause evictions. A write that has not been measured yet may just have replaced a
// value, so it can only make other writes wait.
class SizeBalance {
 public:
  struct Range {
    enum class Leader : uint8_t { kThisNode, kPeer, kSilent };
    RangeSize size;
    Leader leader = Leader::kThisNode;
  };

  // The fractions of the evictable bytes, on this node and on the others, that are among the coldest of the keyspace.
  // The excess is divided in proportion to these cold bytes.
  struct ColdFractions {
    double own = 1, of_peers = 1;
  };

  void set_cold_fractions(ColdFractions fractions) {
    fractions_ = fractions;
  }  // Takes effect at the next recompute_size_and_excess().
  // `ranges` has all ranges of the keyspace; one of unknown size is empty. `unmeasured` is what this node's leaders
  // have written and not measured since. A limit of 0 admits everything.
  void recompute_size_and_excess(const SizeLimit& limit, std::span<const Range> ranges, uint64_t unmeasured);
  void record_written_bytes(uint64_t bytes);
  void evicting(uint64_t bytes) { evicted_since_report_ += bytes; }
  void note_peer_report() { evicted_since_report_ = 0; }  // Another node has reported its sizes.
  void let_one_write_pass();

  uint64_t size() const { return size_; }
  uint64_t keys() const { return keys_; }  // The keys of all ranges that the policy may evict.
  uint64_t own_evictable_bytes() const { return own_bytes_; }
  bool peers_can_evict() const { return peers_can_evict_; }
  bool is_near_limit() const { return size_ >= limit_ - limit_ / 8; }
  // The keyspace exceeds its limit, and no key can be evicted now.
  bool lacks_victims() const { return lacks_victims_; }
  bool full() const { return full_; }  // No key will become evictable either, so writes that add data are refused.
  uint64_t own_excess() const { return own_excess_; }  // The bytes that this node has to evict.
  // False: writes have to wait. Without evictable keys they wait only until earlier writes are measured, because those
  // may have freed space.
  bool can_admit_writes() const;
  // After this many written bytes, the ranges are measured without waiting for the next tick.
  uint64_t bytes_between_measurements() const;

 private:
  uint64_t limit_with_slack() const;

  uint64_t limit_ = 0, size_ = 0, own_excess_ = 0;
  uint64_t unmeasured_ = 0, keys_ = 0, own_bytes_ = 0;
  bool lacks_victims_ = false, full_ = false, peers_can_evict_ = false;
  ColdFractions fractions_;
  // The bytes evicted here since another node last reported. They count against this node's share, so that it does not
  // evict the shares of the others too.
  uint64_t evicted_since_report_ = 0;
  // Far above the limit, writes may add half as many bytes as eviction frees. So they do not stall after the limit was
  // lowered by a large amount.
  int64_t credit_ = 0;
};

}  // namespace cairn::server
