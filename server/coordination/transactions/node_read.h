// Carries out one ReadKeysRequest in the ranges that this node leads. All keys are read in one iteration of the event
// loop, so no write can come between them. If a key is cold or under an intent, the read waits, and then reads all keys
// again.
#pragma once

#include <memory>

#include "server/replica/read_keys.h"
#include "server/routing/range_router.h"

namespace cairn::server {

// Invariant: no pointer to a replica is used after a wait.
// Thread safety: on the range loop.
class NodeRead : public std::enable_shared_from_this<NodeRead> {
 public:
  // A read waits this long for intents, and reads its keys this often. Then it asks for locks.
  static constexpr Duration kWaitsForIntents = 250 * kMillisecond;
  static constexpr uint32_t kPassesMax = 8;
  static constexpr uint64_t kUncountedBytes = 64U << 10U;  // Larger values count in the memory budget.

  struct Host {
    const Loop& loop;
    Ranges& ranges;
    RangeRouter& router;
    MemoryBudget& memory;
    ReplicaMetrics& metrics;
  };
  using Done = std::move_only_function<void(ReadKeysAnswer answer)>;

  // `client` gives the keyspace, the database, the protocol, NO-TOUCH and the trace. The request's keys must be valid
  // until read_at_once() or start() returns.
  NodeRead(const Host& host, const CommandCall& client, ReadKeysRequest request);
  NodeRead(const NodeRead&) = delete;
  NodeRead& operator=(const NodeRead&) = delete;
  ~NodeRead();

  std::optional<ReadKeysAnswer> read_at_once();  // None: the read would have to wait, or needs locks.
  // `done` runs once, perhaps inside this call. Requires: a shared_ptr owns this object.
  void start(Done done);

 private:
  struct Range;
  struct ColdRange;
  struct Key {
    uint32_t range = 0;  // An index into ranges_.
    uint16_t slot = 0;
    uint64_t row_hash = 0;
  };
  enum class Progress : uint8_t { kRead, kBlocked, kCold, kFailed };

  bool locate_keys();
  const CommandCall& call_of_key(size_t index);  // It is valid until the next call.
  Progress make_pass();
  Progress read_keys();
  void prefetch_rows();
  Progress validate_keys();
  void drop_outdated_rows();
  bool reserve_memory();
  void run();
  void keep_keys_and_drop_values();
  void wait_until_unblocked();
  void fetch_missing_rows();
  void confirm_ranges();
  void end_wait(bool succeeded, void (NodeRead::*next)());
  void cancel_timer();
  void finish();
  void give_up();

  const Host host_;
  std::array<std::string_view, 2> argv_;
  CommandCall call_;
  ReadKeysRequest request_;
  ReadKeysAnswer answer_;
  Done done_;
  std::vector<std::string> copied_keys_;
  std::vector<Key> keys_;
  std::vector<Range> ranges_;
  std::vector<ColdRange> cold_ranges_;
  std::vector<size_t> cold_keys_;  // The keys for which rows were fetched.
  size_t blocked_key_ = 0;
  uint32_t passes_ = 0;
  size_t waits_ = 0;  // The number of fetches or confirmations that are under way.
  std::optional<TimerId> patience_;
  MemoryReservation memory_;
};

}  // namespace cairn::server
