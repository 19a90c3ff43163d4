#include "base/memory_budget.h"

#include <algorithm>
#include <vector>

#include "base/assert.h"

namespace cairn {
namespace {
void subtract_saturating(std::atomic<uint64_t>& limit, uint64_t by) {
  for (uint64_t old = limit; !limit.compare_exchange_weak(old, old - std::min(old, by));) {
  }
}
}  // namespace

MemoryReservation& MemoryReservation::operator=(MemoryReservation&& other) noexcept {
  release();
  budget_ = std::move(other.budget_);
  consumer_ = other.consumer_;
  admitted_ = std::exchange(other.admitted_, false);
  is_turn_ = std::exchange(other.is_turn_, false);
  bytes_ = std::exchange(other.bytes_, 0);
  return *this;
}

void MemoryReservation::release() {
  if (std::exchange(admitted_, false)) --budget_->admitted_;
  if (bytes_ != 0 && (is_turn_ || consumer_ == MemoryConsumer::kConnections))
    subtract_saturating(budget_->turns_and_replies_max_, bytes_);
  if (std::exchange(is_turn_, false)) budget_->turn_bytes_ -= bytes_;
  if (bytes_ != 0) budget_->account(consumer_).reserved -= std::exchange(bytes_, 0);
}

MemoryBudget& MemoryBudget::or_unlimited(MemoryBudget* budget) {
  if (budget != nullptr) return *budget;
  static const auto unlimited = std::make_shared<MemoryBudget>(kUnlimited);
  return *unlimited;
}

uint64_t MemoryBudget::used(MemoryConsumer consumer) const {
  return account(consumer).measured + account(consumer).reserved;
}

uint64_t MemoryBudget::total_used_bytes() const {
  return unreclaimable_bytes() + (cache_yields_ ? used(MemoryConsumer::kBlockCache) : 0);
}

uint64_t MemoryBudget::unreclaimable_bytes() const {
  uint64_t bytes = 0;
  for (const Account& one : accounts_) {
    if (!cache_yields_ || &one != &account(MemoryConsumer::kBlockCache)) bytes += one.measured + one.reserved;
  }
  return bytes;
}

uint64_t MemoryBudget::left() const { return total_ - std::min(total_, unreclaimable_bytes() + total_ / 16); }

void MemoryBudget::reserve(MemoryReservation& reservation, MemoryConsumer consumer, uint64_t bytes) {
  if (!reservation.budget_) {
    reservation.budget_ = shared_from_this();
    reservation.consumer_ = consumer;
  }
  CAIRN_ASSERT(reservation.budget_.get() == this && reservation.consumer_ == consumer);
  if (consumer == MemoryConsumer::kConnections && bytes < reservation.bytes_)
    subtract_saturating(turns_and_replies_max_, reservation.bytes_ - bytes);
  account(consumer).reserved += bytes - std::exchange(reservation.bytes_, bytes);  // modulo 2^64
}

uint64_t MemoryBudget::guaranteed_bytes_per_consumer() const { return std::max(total_ / 8, kSmallBytes); }

bool MemoryBudget::try_reserve(MemoryReservation& reservation, MemoryConsumer consumer, uint64_t bytes,
                               uint64_t granted_bytes) {
  if (bytes > std::max(reservation.bytes(), granted_bytes) && !may_reserve(consumer, bytes - reservation.bytes()))
    return false;
  reserve(reservation, consumer, bytes);
  return true;
}

std::string MemoryBudget::refuse(MemoryConsumer consumer) {
  ++account(consumer).refusals;
  return "OOM the node's memory.budget of " + std::to_string(total_) + " bytes has no more room for " +
         std::string(kMemoryConsumerNames.at(static_cast<size_t>(consumer))) + "; nothing was changed";
}

bool MemoryBudget::may_admit(MemoryConsumer consumer, uint64_t bytes) const {
  if (total_ == kUnlimited || admitted_ < 2) return true;
  const uint64_t reserved = account(consumer).reserved, of_turns = turn_bytes_;
  return reserved - std::min(reserved, of_turns) + bytes <= total_ / 16 && !exhausted();
}

void MemoryBudget::admit(MemoryConsumer consumer, uint64_t bytes, Start start) {
  if (waiting_.empty() && may_admit(consumer, bytes))
    return reserve_and_start_work({consumer, bytes, std::move(start)});
  ++account(consumer).waits;
  waiting_.push_back({consumer, bytes, std::move(start)});
}

void MemoryBudget::start_queued_work() {
  while (!waiting_.empty() && may_admit(waiting_.front().consumer, waiting_.front().bytes)) {
    Waiting next = std::move(waiting_.front());
    waiting_.pop_front();
    reserve_and_start_work(std::move(next));
  }
  if (!turns_.empty()) start_waiting_commands();
}

void MemoryBudget::reserve_and_start_work(Waiting work) {
  MemoryReservation reservation;
  reserve(reservation, work.consumer, work.bytes);
  reservation.admitted_ = true;
  ++admitted_;
  work.start(std::move(reservation));
}

// Unread replies are already included in `bytes`, so they are added back to the limit. The working memory of commands
// is not, because they may not have touched their pages yet.
void MemoryBudget::set_resident(uint64_t bytes) {
  const uint64_t most = total_ + total_ / 16;
  turns_and_replies_max_ = account(MemoryConsumer::kConnections).reserved + most - std::min(most, bytes);
}

// Returns the bytes that can be allocated right now. Memory that the block cache or a command has freed stays resident
// for a while, so it counts as available only after the next measurement.
uint64_t MemoryBudget::allocatable_bytes_now() const {
  const uint64_t most = turns_and_replies_max_;
  return std::min(left(), most - std::min(most, turns_and_replies()));
}

bool MemoryBudget::is_only_command_holding_memory(const MemoryReservation& reservation) const {
  return turn_bytes_ == reservation.bytes() &&
         account(MemoryConsumer::kConnections).reserved <= guaranteed_bytes_per_consumer();
}

bool MemoryBudget::can_grow_command_reservation(const MemoryReservation& reservation, uint64_t bytes) const {
  const uint64_t more = bytes - reservation.bytes();
  return turns_and_replies() + more <= guaranteed_bytes_per_consumer() || more <= allocatable_bytes_now();
}

void MemoryBudget::resize_command_reservation(MemoryReservation& reservation, uint64_t bytes) {
  turn_bytes_ += bytes - reservation.bytes();
  reserve(reservation, MemoryConsumer::kCommands, bytes);
  reservation.is_turn_ = true;
}

MemoryBudget::Growth MemoryBudget::grow_command_reservation(MemoryReservation& reservation, uint64_t bytes) {
  if (bytes <= reservation.bytes()) return Growth::kGranted;
  const bool overtakes = reservation.bytes() == 0 && has_waiting_turns();
  if (overtakes && bytes > total_ / 64) return Growth::kMustWait;
  if (!can_grow_command_reservation(reservation, bytes)) {
    if (overtakes || !is_only_command_holding_memory(reservation)) return Growth::kMustWait;
    if (bytes > lone_turn_bytes_ && bytes - reservation.bytes() > left()) return Growth::kTooLarge;
  }
  resize_command_reservation(reservation, bytes);
  return Growth::kGranted;
}

void MemoryBudget::queue_for_command_memory(uint64_t bytes, Start start) {
  CAIRN_ASSERT(bytes > 0);
  ++account(MemoryConsumer::kCommands).waits;
  turns_.push_back({MemoryConsumer::kCommands, bytes, std::move(start)});
  waiting_turns_ = turns_.size();
}

// Visits each waiting command at most once, so that a command that queues itself again cannot cause an endless loop.
void MemoryBudget::start_waiting_commands() {
  for (size_t waited = turns_.size(); waited > 0 && !turns_.empty(); --waited) {
    MemoryReservation turn;
    const uint64_t bytes = turns_.front().bytes;
    const bool fits = can_grow_command_reservation(turn, bytes);
    if (!fits && !is_only_command_holding_memory(turn)) return;
    resize_command_reservation(turn, fits ? bytes : std::min(bytes, std::max(lone_turn_bytes_, left())));
    Start start = std::move(turns_.front().start);
    turns_.pop_front();
    waiting_turns_ = turns_.size();
    turns_moved_ = true;
    start(std::move(turn));
  }
}

void MemoryBudget::resolve_stalled_memory_waits(Instant now) {
  if (std::exchange(turns_moved_, false) || turns_.empty()) turns_moved_at_ = now;
  // The head of the queue may be a huge command that needs all others to finish. After a second without progress,
  // smaller commands that fit may overtake it, so that they do not time out with it.
  constexpr Duration kPassedAfter = kSecond;
  if (now < turns_moved_at_ + kPassedAfter) return;
  std::vector<std::pair<Start, MemoryReservation>> passing;
  for (Waiting& next : std::exchange(turns_, {})) {
    MemoryReservation turn;
    if (can_grow_command_reservation(turn, next.bytes)) {
      resize_command_reservation(turn, next.bytes);
      passing.emplace_back(std::move(next.start), std::move(turn));
    } else {
      turns_.push_back(std::move(next));
    }
  }
  waiting_turns_ = turns_.size();
  if (now >= turns_moved_at_ + kTurnWaitMax) {
    turns_moved_at_ = now;
    waiting_turns_ = 0;
    for (Waiting& failed : std::exchange(turns_, {})) failed.start({});
  }
  for (auto& [start, turn] : passing) start(std::move(turn));
}

bool MemoryBudget::try_reserve_reply(MemoryReservation& reservation, uint64_t bytes) {
  if (account(MemoryConsumer::kConnections).reserved > guaranteed_bytes_per_consumer() &&
      bytes > allocatable_bytes_now())
    return false;
  reserve(reservation, MemoryConsumer::kConnections, bytes);
  return true;
}

const char* MemoryBudget::check_invariants() const {
  const auto has_underflowed = [](uint64_t counter) { return static_cast<int64_t>(counter) < 0; };
  for (size_t i = 0; i < accounts_.size(); ++i) {
    const auto consumer = static_cast<MemoryConsumer>(i);
    const uint64_t reserved = account(consumer).reserved;
    if (has_underflowed(reserved)) return "a consumer has released more memory than it had reserved";
    if (reserved < total_ / 8 && !may_reserve(consumer, total_ / 8 - reserved))
      return "a consumer cannot reserve its eighth of the memory budget";
  }
  if (has_underflowed(admitted_)) return "more work has ended than the memory budget had admitted";
  if (turn_bytes_ > account(MemoryConsumer::kCommands).reserved)
    return "running commands hold more memory than is reserved for commands";
  if (waiting_turns_ != turns_.size()) return "the count of commands that wait for memory differs from their queue";
  return nullptr;
}

}  // namespace cairn
