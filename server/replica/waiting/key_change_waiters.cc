#include "server/replica/waiting/key_change_waiters.h"

#include "server/call/transaction_steps.h"
#include "server/commands/rows/row_class.h"
#include "sharding/key_encoding.h"
#include "sharding/token_keys.h"
#include "storage/rows/write_batch.h"

namespace cairn::server {

bool KeyChangeWaiters::register_or_replace_waiter(const CommandCall& call, Instant until) {
  const TransactionStep step = TransactionStep::of(call.argv);
  const std::string client(step.id);
  std::erase_if(reservations_, [&](const auto& one) { return one.second.client == client; });
  if (step.body.empty()) return false;
  wake(client);
  ChangeWaiter& change_waiter = change_waiters_[client] = {OwnedCommand(call), {}, until};
  for (Decoder in(step.body); !in.at_end(); in.bytes()) {
    const std::string_view key = in.bytes();
    std::string prefix = prefix_of_key(call.place.keyspace, key);
    by_keys_.emplace(prefix, client);
    change_waiter.keys.emplace(std::move(prefix), key);
  }
  return true;
}

void KeyChangeWaiters::wake_waiters_of_written_keys(std::string_view operations, Instant reserved_until) {
  storage::BatchReader reader(operations);
  for (storage::Op op{}; !change_waiters_.empty() && reader.next(op);) {
    if (op.kind == storage::OpKind::kClear) expire_waiters_and_reservations(kNever);
    const std::pair<std::string, std::string> first{sharding::in_first_database(sharding::changed_key_of(op.key)), ""};
    for (auto at = by_keys_.lower_bound(first); at != by_keys_.end() && at->first == first.first;
         at = by_keys_.lower_bound(first)) {
      const std::string client = at->second;
      if (reserved_until != 0)
        reservations_.emplace(change_waiters_.at(client).keys.at(first.first), Reservation{client, reserved_until});
      wake(client, reserved_until != 0);
    }
  }
}

bool KeyChangeWaiters::is_awaited(KeyspaceId keyspace, std::string_view key) const {
  const std::pair<std::string, std::string> first{prefix_of_key(keyspace, key), ""};
  const auto found = by_keys_.lower_bound(first);
  return found != by_keys_.end() && found->first == first.first;
}

void KeyChangeWaiters::expire_waiters_and_reservations(Instant now) {
  for (auto next = change_waiters_.begin(); next != change_waiters_.end();) {
    if (const auto at = next++; now >= at->second.until) wake(at->first);
  }
  std::erase_if(reservations_, [now](const auto& one) { return now >= one.second.until; });
}

// Ends all reservations of the key for clients of `node`, because that node queues their attempts behind the first.
bool KeyChangeWaiters::end_reservations(std::string_view key, NodeId node) {
  const size_t before = reservations_.size();
  for (auto [at, end] = reservations_.equal_range(key); at != end;)
    at = Decoder(at->second.client).varint() == node.value ? reservations_.erase(at) : std::next(at);
  return reservations_.size() != before;
}

void KeyChangeWaiters::wake(const std::string& client, bool reserved) {
  auto change_waiter = change_waiters_.extract(client);
  if (!change_waiter) return;
  for (const auto& [prefix, key] : change_waiter.mapped().keys) by_keys_.erase({prefix, change_waiter.key()});
  woken_.push_back({std::move(change_waiter.mapped().command), reserved});
}

}  // namespace cairn::server
