// Accounts for a node's memory, and enforces the setting memory.budget (docs/operating/hardware.md).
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
  kOther,  // The rest of the process: code, stacks, replica objects and allocator fragmentation.
};
// The names that metrics and errors use, in the order of MemoryConsumer.
inline constexpr std::array<std::string_view, 13> kMemoryConsumerNames{
    "memtables", "block_cache", "key_caches",   "table_indexes", "compactions", "log_entries", "commands",
    "queries",   "scripts",     "transactions", "backups",       "connections", "other"};

class MemoryBudget;

// Holds bytes of a MemoryBudget, and returns them in its destructor. Any thread may use it, but only one at a time.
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
  bool admitted_ = false;  // True if MemoryBudget::admit() created this reservation.
  // True if this is the working memory of a command. See MemoryBudget::grow_command_reservation().
  bool is_turn_ = false;
  uint64_t bytes_ = 0;
};

// Knows how much memory each consumer holds. Consumers that the node bounds by other means are measured. Work whose
// size a client decides makes a reservation, and waits or is refused if the budget has no room.
//
// The block cache gets what the others leave, and gives it back when they need it. So it never counts against them.
//
// Invariant: each consumer may always reserve an eighth of the budget, so that no other consumer can starve it.
// Invariant: the bytes of all turns (see grow_command_reservation()) are a part of what MemoryConsumer::kCommands has
// reserved. Ownership: shared. Thread safety: any thread, unless a function says otherwise.
class MemoryBudget : public std::enable_shared_from_this<MemoryBudget> {
 public:
  static constexpr uint64_t kUnlimited = uint64_t{1} << 62;
  static constexpr uint64_t kSmallBytes = 1U << 20;  // A reservation up to this size is never refused.

  // A command that competes with no other gets this much even if the budget is exhausted. Otherwise a small node could
  // never read or write a string of the maximum size.
  static constexpr uint64_t kLoneTurnBytes = 100U << 20;
  // If no waiting command has been granted memory for this long, all waiting commands fail.
  static constexpr Duration kTurnWaitMax = 10 * kSecond;

  // `cache_yields` is false if the block cache has a fixed size. It then counts like any other consumer.
  explicit MemoryBudget(uint64_t total, bool cache_yields = true, uint64_t lone_turn_bytes = kLoneTurnBytes)
      : total_(total), lone_turn_bytes_(lone_turn_bytes), cache_yields_(cache_yields) {}
  // Returns `budget`, or an unlimited one if it is null, as in tools and tests that run without a node.
  static MemoryBudget& or_unlimited(MemoryBudget* budget);

  uint64_t total() const { return total_; }
  uint64_t used(MemoryConsumer consumer) const;
  uint64_t total_used_bytes() const;  // The memory of all consumers.
  // Like total_used_bytes(), but excludes the block cache if that shrinks on demand.
  uint64_t unreclaimable_bytes() const;
  // Returns the bytes that are not committed, which the block cache may use. A sixteenth of the budget is held back,
  // because consumers grow between two measurements.
  uint64_t left() const;
  bool exhausted() const { return unreclaimable_bytes() >= total_; }
  uint64_t waits(MemoryConsumer consumer) const { return account(consumer).waits; }
  uint64_t refusals(MemoryConsumer consumer) const { return account(consumer).refusals; }

  void set_measured(MemoryConsumer consumer, uint64_t bytes) { account(consumer).measured = bytes; }
  // Records the resident set size of the process, which includes freed memory that the allocator still holds.
  void set_resident(uint64_t bytes);
  // Resizes `reservation` to `bytes`, even if that exceeds the budget.
  void reserve(MemoryReservation& reservation, MemoryConsumer consumer, uint64_t bytes);
  // Like reserve(), but returns false and changes nothing if the budget is too small. The caller must then fail with
  // the error from refuse(). A reservation of up to `granted_bytes` always succeeds.
  bool try_reserve(MemoryReservation& reservation, MemoryConsumer consumer, uint64_t bytes,
                   uint64_t granted_bytes = kSmallBytes);
  // Counts a refusal, and returns its error without the leading '-'.
  std::string refuse(MemoryConsumer consumer);

  // Queues work until memory is available, instead of refusing it. Only work that finishes without waiting for a client
  // may use this, such as a disk read. `start` runs at once if there is memory, or else in a later start_queued_work(),
  // in FIFO order. Admitted work is limited to a sixteenth of the budget, but two jobs may always run. Call these three
  // functions only on the event loop.
  using Start = std::move_only_function<void(MemoryReservation)>;
  void admit(MemoryConsumer consumer, uint64_t bytes, Start start);
  void start_queued_work();
  void drop_waiting() {
    waiting_.clear();
    turns_.clear();
    waiting_turns_ = 0;
  }

  // A "turn" is the working memory of one running command, which grows as the command builds its result (see
  // WorkMemory). Turns compete for the free budget with replies that clients have not read yet. A turn is "alone" if no
  // other turn exists and those replies take at most an eighth of the budget.
  enum class Growth : uint8_t {
    kGranted,
    kMustWait,  // The command must discard its partial result, call queue_for_command_memory(), and run again.
    kTooLarge,  // No other command holds memory, so waiting would not help.
  };
  Growth grow_command_reservation(MemoryReservation& reservation, uint64_t bytes);
  // Queues a command that waits for working memory. A later start_queued_work() calls `start`, in FIFO order, with a
  // reservation of about `bytes`. An empty reservation means that the wait timed out, and the command must fail with
  // refuse(). Call this only on the event loop.
  void queue_for_command_memory(uint64_t bytes, Start start);
  void resolve_stalled_memory_waits(Instant now);
  bool has_waiting_turns() const { return waiting_turns_ > 0; }
  // Reserves memory for a reply that arrives from another node. Returns false if it does not fit and other replies
  // already hold an eighth of the budget.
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
    return account(consumer).reserved + more <= guaranteed_bytes_per_consumer() || more <= left();
  }
  bool may_admit(MemoryConsumer consumer, uint64_t bytes) const;
  void reserve_and_start_work(Waiting work);
  uint64_t guaranteed_bytes_per_consumer()
      const;  // Returns the bytes that each consumer may reserve even if the budget is exhausted.
  uint64_t allocatable_bytes_now() const;
  uint64_t turns_and_replies() const { return turn_bytes_ + account(MemoryConsumer::kConnections).reserved; }
  bool is_only_command_holding_memory(const MemoryReservation& reservation) const;
  bool can_grow_command_reservation(const MemoryReservation& reservation, uint64_t bytes) const;
  void resize_command_reservation(MemoryReservation& reservation, uint64_t bytes);
  void start_waiting_commands();

  const uint64_t total_, lone_turn_bytes_;
  const bool cache_yields_;
  std::array<Account, kMemoryConsumerNames.size()> accounts_;
  std::atomic<uint64_t> admitted_ = 0;  // The number of reservations from admit() that have not been released.
  std::deque<Waiting> waiting_;
  std::atomic<uint64_t> turn_bytes_ = 0;     // The working memory of all running commands.
  std::atomic<uint64_t> waiting_turns_ = 0;  // The size of `turns_`, for other threads.
  // The limit for working memory plus unread replies, until the resident set size is measured again.
  std::atomic<uint64_t> turns_and_replies_max_ = kUnlimited;
  std::deque<Waiting> turns_;
  bool turns_moved_ = false;  // A waiting command was granted memory since the last resolve_stalled_memory_waits().
  Instant turns_moved_at_ = 0;
};

}  // namespace cairn
