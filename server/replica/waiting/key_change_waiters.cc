#include "server/replica/waiting/key_change_waiters.h"

#include <algorithm>

#include "base/codec.h"
#include "server/call/transaction_steps.h"
#include "server/commands/rows/row_class.h"
#include "sharding/key_encoding.h"
#include "sharding/token_keys.h"
#include "storage/rows/write_batch.h"

namespace cairn::server {
namespace {
constexpr Duration kChangeWaitTime = 4 * kSecond;
// A key stays reserved for a woken client for at most this long, in case its node has failed.
constexpr Duration kReservationTime = 100 * kMillisecond;
}  // namespace

std::string PlaceInLine::encode() const {
  std::string token;
  put_varint(token, arrival_us);
  put_u8(token, ignores_deletion ? 1 : 0);
  return token += line;
}

PlaceInLine PlaceInLine::decode(std::string_view token) {
  Decoder in(token);
  const PlaceInLine place{in.varint(), in.u8() != 0, std::string(in.rest())};
  return in.ok() ? place : PlaceInLine();
}

void KeyChangeWaiters::pass_turns_on(const auto& is_over, Instant now) {
  std::vector<LineId> passed;
  for (const auto& [id, turn] : turns_) {
    if (is_over(turn)) passed.push_back(id);
  }
  for (LineId& id : passed) wake_line(std::move(id), now);
}

bool KeyChangeWaiters::register_or_replace_waiter(const CommandCall& call, Instant now) {
  const TransactionStep step = TransactionStep::of(call.argv);
  const std::string client(step.id);
  std::erase_if(reservations_, [&](const auto& one) { return one.second.client == client; });
  if (step.body.empty()) {
    pass_turns_on([&](const Turn& turn) { return turn.client == client; }, now);
    return false;
  }
  wake(client);
  ChangeWaiter& waiter =
      change_waiters_[client] = {OwnedCommand(call), {}, PlaceInLine::decode(step.token), now + kChangeWaitTime};
  for (Decoder in(step.body); !in.at_end(); in.bytes()) {
    const std::string_view key = in.bytes();
    LineId id{prefix_of_key(call.place.keyspace, key), waiter.place.line};
    turns_.erase(id);
    lines_[id].emplace(waiter.place.arrival_us, client);
    waiter.keys.emplace(std::move(id.first), key);
  }
  return true;
}

void KeyChangeWaiters::wake_waiters_of_written_keys(std::string_view operations, bool has_databases, Instant now) {
  std::map<LineId, bool> changed;  // Says for each line whether its key is deleted in the end.
  storage::BatchReader reader(operations);
  for (storage::Op op{}; !change_waiters_.empty() && reader.next(op);) {
    if (op.kind == storage::OpKind::kClear) expire_waiters_and_reservations(kNever);
    const LineId first{sharding::in_first_database(sharding::changed_key_of(op.key)), ""};
    for (auto at = lines_.lower_bound(first); at != lines_.end() && at->first.first == first.first; ++at) {
      bool& is_deleted = changed[at->first];
      if (sharding::is_meta_row(op.key)) is_deleted = op.kind == storage::OpKind::kDelete && !has_databases;
    }
  }
  for (const auto& [id, is_deleted] : changed) {
    const auto line = lines_.find(id);
    if (line == lines_.end()) continue;
    const bool is_ignored = is_deleted && change_waiters_.at(line->second.begin()->second).place.ignores_deletion;
    is_ignored ? void(turns_.erase(id)) : wake_line(id, now);
  }
}

// One client after another would serve a burst of elements slowly. So from the third wake-up in a row, their number
// doubles.
void KeyChangeWaiters::wake_line(LineId id, Instant now) {
  constexpr uint32_t kDoublingsMax = 16;
  Turn turn = turns_[id];
  const uint32_t doublings = std::clamp(turn.wakes++, 1U, kDoublingsMax) - 1;
  turn.until = now + kReservationTime;
  for (size_t left = id.second.empty() ? SIZE_MAX : size_t{1} << doublings; left > 0 && lines_.contains(id); --left) {
    turn.client = lines_.at(id).begin()->second;
    reservations_.emplace(change_waiters_.at(turn.client).keys.at(id.first), Reservation{turn.client, turn.until});
    wake(turn.client, true);
  }
  if (!lines_.contains(id)) return void(turns_.erase(id));
  turns_[std::move(id)] = std::move(turn);
}

bool KeyChangeWaiters::is_awaited(KeyspaceId keyspace, std::string_view key) const {
  const LineId first{prefix_of_key(keyspace, key), ""};
  const auto found = lines_.lower_bound(first);
  return found != lines_.end() && found->first.first == first.first;
}

void KeyChangeWaiters::expire_waiters_and_reservations(Instant now) {
  for (auto next = change_waiters_.begin(); next != change_waiters_.end();) {
    if (const auto at = next++; now >= at->second.until) wake(at->first);
  }
  std::erase_if(reservations_, [now](const auto& one) { return now >= one.second.until; });
  pass_turns_on([now](const Turn& turn) { return now >= turn.until; }, now);
}

void KeyChangeWaiters::wake(const std::string& client, bool reserved) {
  auto change_waiter = change_waiters_.extract(client);
  if (!change_waiter) return;
  const PlaceInLine& place = change_waiter.mapped().place;
  for (const auto& [prefix, key] : change_waiter.mapped().keys) {
    const auto line = lines_.find({prefix, place.line});
    line->second.erase({place.arrival_us, change_waiter.key()});
    if (!line->second.empty()) continue;
    turns_.erase(line->first);
    lines_.erase(line);
  }
  woken_.push_back({std::move(change_waiter.mapped().command), reserved});
}

}  // namespace cairn::server
