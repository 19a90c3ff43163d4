// The ledger of a node's memory (docs/operating/hardware.md).
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "base/types.h"

namespace cairn {

enum class MemoryConsumer : uint8_t {
  kMemtables,
  kBlockCache,
  kKeyCaches,
  kTableIndexes,
  kCompactions,
  kLogEntries,
  kCommands,
  kQueries,
  kScripts,
  kTransactions,
  kBackups,
  kConnections,
  kOther,  // What the process holds beside all of the above: code, stacks, replicas, and gaps between allocations.
};
// The names that metrics and errors use, in the order of MemoryConsumer.
inline constexpr std::array<std::string_view, 13> kMemoryConsumerNames{
    "memtables", "block_cache", "key_caches",   "table_indexes", "compactions", "log_entries", "commands",
    "queries",   "scripts",     "transactions", "backups",       "connections", "other"};

class MemoryBudget;

// Memory that one piece of work has taken from a MemoryBudget, until this object ends. Thread safety: one thread at a
// time, any.
class MemoryReservation {
 public:
  MemoryReservation() = default;
  MemoryReservation(MemoryReservation&& other) noexcept { *this = std::move(other); }
  MemoryReservation& operator=(MemoryReservation&& other) noexcept;
  ~MemoryReservation() { release(); }
  uint64_t bytes() const { return bytes_; }

 private:
  friend class MemoryBudget;
  void release();

  std::shared_ptr<MemoryBudget> budget_;
  MemoryConsumer consumer_ = MemoryConsumer::kOther;
  bool admitted_ = false;  // MemoryBudget::admit() has made it.
  bool is_turn_ = false;   // MemoryBudget::grow_turn() or await_turn() has made it.
  uint64_t bytes_ = 0;
};

// Knows how much memory each consumer holds. Consumers that the node bounds by other means are measured. Work whose
// size a client decides makes a reservation, and waits or is refused if the budget has no room.
//
// The block cache gets what the others leave, and gives it back when they need it. So it never counts against them.
//
// Invariant: each consumer may always reserve an eighth of the budget, so that no other consumer can starve it.
// Invariant: the bytes of all turns (see grow_turn()) are a part of what MemoryConsumer::kCommands has reserved.
// Ownership: shared. Thread safety: any thread, unless a function says otherwise.
class MemoryBudget : public std::enable_shared_from_this<MemoryBudget> {
 public:
  static constexpr uint64_t kUnlimited = uint64_t{1} << 62;
  static constexpr uint64_t kSmallBytes = 1U << 20;  // A reservation up to this size is never refused.

  // A turn that is alone gets so much whatever the budget has left, so that the longest string can be read and written.
  static constexpr uint64_t kLoneTurnBytes = 100U << 20;
  static constexpr Duration kTurnWaitMax = 10 * kSecond;  // When no turn has begun for so long, all waiting ones fail.

  // `cache_yields` is false if the block cache has a fixed size. It then counts like any other consumer.
  explicit MemoryBudget(uint64_t total, bool cache_yields = true, uint64_t lone_turn_bytes = kLoneTurnBytes)
      : total_(total), lone_turn_bytes_(lone_turn_bytes), cache_yields_(cache_yields) {}
  static MemoryBudget& or_unlimited(MemoryBudget* budget);  // `budget` is null where a part runs without a node.

  uint64_t total() const { return total_; }
  uint64_t used(MemoryConsumer consumer) const;
  uint64_t used() const;       // The memory of all consumers.
  uint64_t committed() const;  // The same without a block cache that yields.
  // What the block cache may hold. A sixteenth of the budget stays free for what grows between two measurements.
  uint64_t left() const;
  bool exhausted() const { return committed() >= total_; }
  uint64_t waits(MemoryConsumer consumer) const { return account(consumer).waits; }
  uint64_t refusals(MemoryConsumer consumer) const { return account(consumer).refusals; }

  void set_measured(MemoryConsumer consumer, uint64_t bytes) { account(consumer).measured = bytes; }
  // Tells the resident memory of the process, with what is freed and not yet given back to the system.
  void set_resident(uint64_t bytes);
  // Makes `reservation` hold `bytes`, whether or not the budget has room.
  void reserve(MemoryReservation& reservation, MemoryConsumer consumer, uint64_t bytes);
  // The same if there is room. False: the reservation is unchanged, and the work has to end with refuse().
  // Up to `granted_bytes` are never refused.
  bool try_reserve(MemoryReservation& reservation, MemoryConsumer consumer, uint64_t bytes,
                   uint64_t granted_bytes = kSmallBytes);
  // Counts a refusal, and returns its error without the leading '-'.
  std::string refuse(MemoryConsumer consumer);

  // Work that needs only a thread to end may wait for memory instead. `start` runs inside this call if there is room,
  // and else inside a later admit_waiting(), in the order of arrival. Such work holds a sixteenth of the budget at
  // most, but two pieces may always run. These three are for the node's event loop only.
  using Start = std::move_only_function<void(MemoryReservation)>;
  void admit(MemoryConsumer consumer, uint64_t bytes, Start start);
  void admit_waiting();
  void drop_waiting() {
    waiting_.clear();
    turns_.clear();
    waiting_turns_ = 0;
  }

  // A turn is the reservation of a command whose size shows only while it runs (WorkMemory). Turns share what is left
  // with the replies that clients have not read yet. A turn is alone if there is no other, and those replies take at
  // most an eighth of the budget.
  enum class Growth : uint8_t {
    kGranted,
    kMustWait,  // The command has to give up what it has built, and to call await_turn().
    kTooLarge,  // The turn is alone, so waiting cannot help.
  };
  Growth grow_turn(MemoryReservation& turn, uint64_t bytes);
  // `start` runs inside a later admit_waiting(), in the order of arrival, and gets a turn of about so many bytes. If it
  // gets an empty one, from fail_stalled_turns(), the command has to end with refuse(). For the event loop only.
  void await_turn(uint64_t bytes, Start start);
  void fail_stalled_turns(Instant now);
  bool has_waiting_turns() const { return waiting_turns_ > 0; }
  // Reserves for a reply that another node has built. False: there is no room, and other replies hold an eighth.
  bool try_reserve_reply(MemoryReservation& reservation, uint64_t bytes);

  // Returns a description of a violated invariant, or null if all hold. The simulator calls this after every iteration
  // of the event loop. No other thread may use the budget during the call.
  [[nodiscard]] const char* check_invariants() const;

 private:
  friend class MemoryReservation;
  struct Account {
    std::atomic<uint64_t> measured = 0, reserved = 0, waits = 0, refusals = 0;
  };
  struct Waiting {
    MemoryConsumer consumer;
    uint64_t bytes;
    Start start;
  };
  Account& account(MemoryConsumer consumer) { return accounts_.at(static_cast<size_t>(consumer)); }
  const Account& account(MemoryConsumer consumer) const { return accounts_.at(static_cast<size_t>(consumer)); }
  bool may_reserve(MemoryConsumer consumer, uint64_t more) const {
    return account(consumer).reserved + more <= share() || more <= left();
  }
  bool has_room_for(MemoryConsumer consumer, uint64_t bytes) const;
  void begin(Waiting work);
  uint64_t share() const;  // What a consumer may always reserve.
  uint64_t left_at_once() const;
  uint64_t turns_and_replies() const { return turn_bytes_ + account(MemoryConsumer::kConnections).reserved; }
  bool is_alone(const MemoryReservation& turn) const;
  bool fits_beside_others(const MemoryReservation& turn, uint64_t bytes) const;
  void resize_turn(MemoryReservation& turn, uint64_t bytes);
  void admit_turns();

  const uint64_t total_, lone_turn_bytes_;
  const bool cache_yields_;
  std::array<Account, kMemoryConsumerNames.size()> accounts_;
  std::atomic<uint64_t> admitted_ = 0;  // The number of living reservations that admit() has made.
  std::deque<Waiting> waiting_;
  std::atomic<uint64_t> turn_bytes_ = 0;     // The sum of all turns.
  std::atomic<uint64_t> waiting_turns_ = 0;  // The size of `turns_`, for other threads.
  // Turns and replies may grow to so much before the resident memory is measured again.
  std::atomic<uint64_t> turns_and_replies_max_ = kUnlimited;
  std::deque<Waiting> turns_;
  bool turns_moved_ = false;  // A waiting turn has begun since the last call of fail_stalled_turns().
  Instant turns_moved_at_ = 0;
};

}  // namespace cairn
