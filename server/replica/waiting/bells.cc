#include "server/replica/waiting/bells.h"

#include "server/call/transaction_steps.h"
#include "sharding/key_encoding.h"
#include "sharding/slot.h"
#include "sharding/token_keys.h"
#include "storage/rows/write_batch.h"

namespace cairn::server {

void Bells::add(const CommandCall& call, Instant until) {
  const TransactionStep step = TransactionStep::of(call.argv);
  const std::string client(step.id);
  ring(client);
  Bell& bell = bells_[client] = {OwnedCommand(call), {}, until};
  for (Decoder in(step.body); !in.at_end(); in.bytes()) {
    const std::string_view key = in.bytes();
    sharding::append_key_prefix(bell.prefixes.emplace_back(), call.place.keyspace, sharding::key_slot(key), key);
    by_keys_.emplace(bell.prefixes.back(), client);
  }
}

void Bells::changed(std::string_view operations) {
  storage::BatchReader reader(operations);
  for (storage::Op op{}; !empty() && reader.next(op);) {
    if (op.kind == storage::OpKind::kClear) expire(kNever);
    const std::pair<std::string, std::string> first{sharding::changed_key_of(op.key), ""};
    for (auto at = by_keys_.lower_bound(first); at != by_keys_.end() && at->first == first.first;
         at = by_keys_.lower_bound(first))
      ring(std::string(at->second));
  }
}

void Bells::expire(Instant now) {
  for (auto next = bells_.begin(); next != bells_.end();) {
    if (const auto at = next++; now >= at->second.until) ring(at->first);
  }
}

void Bells::ring(const std::string& client) {
  auto bell = bells_.extract(client);
  if (!bell) return;
  for (const std::string& prefix : bell.mapped().prefixes) by_keys_.erase({prefix, bell.key()});
  rung_.push_back(std::move(bell.mapped().command));
}

}  // namespace cairn::server
