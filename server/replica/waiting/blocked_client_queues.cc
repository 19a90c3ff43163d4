#include "server/replica/waiting/blocked_client_queues.h"

#include <algorithm>
#include <ranges>

#include "base/assert.h"
#include "base/plant.h"
#include "server/commands/databases.h"
#include "server/commands/rows/row_class.h"
#include "sharding/key_encoding.h"
#include "sharding/slot.h"
#include "storage/rows/write_batch.h"

namespace cairn::server {
namespace {
// Returns the name of the queue (line) in which a client waits for a key. It includes the database, because keys of the
// same name share one table of lines.
size_t waiter_memory_bytes(const Waiter& waiter) {
  return waiter.command.size() + (1 + waiter.keys.size()) * sizeof(Waiter);
}
}  // namespace

Waiter* BlockedClientQueues::find(const ClientId& client) {
  const auto found = waiters_.find(client);
  return found == waiters_.end() ? nullptr : &found->second;
}

bool BlockedClientQueues::is_awaited(KeyspaceId keyspace, std::string_view key) const {
  return lines_.contains(meta_key_of(keyspace, key));
}

bool BlockedClientQueues::record_attempt_if_latest(const BlockingTicket& ticket) {
  for (const auto* attempts : {&attempts_, &earlier_attempts_}) {
    const auto latest = attempts->find(ticket.client);
    if (latest != attempts->end() && latest->second > ticket.attempt) return false;
  }
  attempts_[ticket.client] = ticket.attempt;
  return true;
}

bool BlockedClientQueues::has_woken_competitor(KeyPlace place, const Wait& wait) const {
  return !empty() && wait.takes() && std::ranges::any_of(wait.keys, [&](std::string_view key) {
    const auto lines = lines_.find(meta_key_of(place.keyspace, key));
    if (lines == lines_.end()) return false;
    const auto line = lines->second.by_name.find(wait.line(place.database));
    return line != lines->second.by_name.end() &&
           waiters_.at(line->second.begin()->second).keys.find(key)->second.woken;
  });
}

// Whether all keys of the waiter are known to be empty. Of the clients that pop, only the first in a line is woken.
// Clients that only read are woken individually.
bool BlockedClientQueues::has_only_known_empty_keys(const Waiter& waiter) const {
  if (!waiter.unchecked || CAIRN_PLANTED("timeout-without-a-look")) return true;
  return std::ranges::none_of(waiter.keys, [&](const auto& key) {
    if (waiter.line.empty()) return key.second.woken;
    const Line& line = lines_.at(key.second.meta_key).by_name.at(waiter.line);
    return waiters_.at(line.begin()->second).keys.at(key.first).woken;
  });
}

void BlockedClientQueues::add(const CommandCall& call, const Attempt& attempt, Keys keys, Instant now) {
  const BlockingTicket& ticket = attempt.ticket;
  CAIRN_ASSERT(!waiters_.contains(ticket.client));
  Waiter& waiter = waiters_[ticket.client] = {
      ticket, OwnedCommand(call), attempt.wait.line(call.place.database), {}, now + kWaiterLease};
  waiter.unchecked = keys == Keys::kUnchecked;
  // In reverse order, because each woken key goes to the front and the first key must be checked first.
  for (size_t index = attempt.wait.keys.size(); index-- > 0;) {
    const std::string name(attempt.wait.keys[index]);
    const Waiter::Key& key = waiter.keys[name] = {meta_key_of(call.place.keyspace, name), index};
    Lines& lines = lines_[key.meta_key];
    lines.key = name;
    Line& line = lines.by_name[waiter.line];
    line.emplace(ticket.arrival_us, ticket.client);
    if (keys != Keys::kEmpty) wake_client(waiter.line.empty() ? ticket.client : line.begin()->second, name, true);
  }
  bytes_ += waiter_memory_bytes(waiter);
}

OwnedCommand BlockedClientQueues::remove(Waiter& waiter) {
  const ClientId client = waiter.ticket.client;
  for (const auto& [name, key] : waiter.keys) {
    auto& lines = lines_.at(key.meta_key).by_name;
    Line& line = lines.at(waiter.line);
    line.erase({waiter.ticket.arrival_us, client});
    if (line.empty()) {
      lines.erase(waiter.line);
    } else if (key.woken && !waiter.line.empty()) {
      wake_client(line.begin()->second, name, true);
    }
    if (lines.empty()) lines_.erase(key.meta_key);
  }
  CAIRN_ASSERT(bytes_ >= waiter_memory_bytes(waiter));
  bytes_ -= waiter_memory_bytes(waiter);
  return std::move(waiters_.extract(client).mapped().command);
}

void BlockedClientQueues::changed(std::string_view operations) {
  storage::BatchReader reader(operations);
  for (storage::Op op; !empty() && reader.next(op);) {
    if (op.kind == storage::OpKind::kClear || op.key == kDatabasesRow) {
      for (const Lines& lines : lines_ | std::views::values) wake_queues_of_key(lines);
      continue;
    }
    const auto lines =
        op.key.starts_with('\0') ? lines_.find(op.key) : lines_.find(sharding::in_first_database(op.key));
    if (lines != lines_.end()) wake_queues_of_key(lines->second);
  }
}

void BlockedClientQueues::wake_queues_of_key(const Lines& queues) {
  for (const auto& [name, line] : queues.by_name) {
    for (const auto& [arrival, client] : line) {
      wake_client(client, queues.key, false);
      if (!name.empty()) break;
    }
  }
}

void BlockedClientQueues::wake_client(const ClientId& client, const std::string& key, bool at_front) {
  if (!std::exchange(waiters_.at(client).keys.at(key).woken, true))
    woken_.emplace(at_front ? woken_.begin() : woken_.end(), client, key);
}

std::pair<Waiter*, size_t> BlockedClientQueues::pop_woken_waiter() {
  while (!woken_.empty()) {
    const auto [client, name] = std::move(woken_.front());
    woken_.pop_front();
    Waiter* waiter = find(client);
    if (waiter != nullptr && waiter->keys.contains(name)) return {waiter, waiter->keys.at(name).index};
  }
  return {};
}

void BlockedClientQueues::remove_with_retry_reply(Waiter& waiter, LogIndex applied) {
  std::string reply = verdict_text(Verdict::kAgain);
  // The client's node takes a returned queue position as proof that the keys were empty.
  if (waiter.ticket.waited || has_only_known_empty_keys(waiter)) {
    put_varint(reply, applied.value);
    put_varint(reply, waiter.ticket.arrival_us);
  }
  dismissed_.emplace_back(remove(waiter).target(), std::move(reply));
}

// Dismisses the waiters in their order of arrival, so that their retries arrive in the same order.
void BlockedClientQueues::remove_all_with_retry_reply(LogIndex applied, std::optional<NodeId> of_node) {
  Line leaving;
  for (const auto& [client, waiter] : waiters_) {
    if (client.node == of_node.value_or(client.node)) leaving.emplace(waiter.ticket.arrival_us, client);
  }
  for (const auto& [arrival, client] : leaving) remove_with_retry_reply(waiters_.at(client), applied);
  if (empty()) woken_.clear();
}

void BlockedClientQueues::expire_waiters_and_attempts(Instant now, LogIndex applied) {
  if (now < next_expiry_) return;
  next_expiry_ = now + kSecond;
  for (auto next = waiters_.begin(); next != waiters_.end();) {
    if (Waiter& waiter = (next++)->second; now >= waiter.lease_end) remove_with_retry_reply(waiter, applied);
  }
  if (now < next_minute_) return;
  next_minute_ = now + 60 * kSecond;
  earlier_attempts_ = std::exchange(attempts_, {});
}

}  // namespace cairn::server
