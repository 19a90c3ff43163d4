#include "server/replica/evaluation/intents.h"

#include "base/assert.h"
#include "server/call/transaction_steps.h"
#include "server/commands/rows/row_class.h"
#include "sharding/key_encoding.h"
#include "storage/rows/write_batch.h"

namespace cairn::server {

uint64_t Intents::begin_load() {
  CAIRN_ASSERT(state_ == State::kUnknown && records_.empty());
  state_ = State::kLoading;
  return ++load_;
}

void Intents::end_load(uint64_t load, const std::vector<std::pair<std::string, std::string>>& rows) {
  if (load != load_ || !loading()) return;
  for (const auto& [row_key, row] : rows) {
    const std::string_view id = std::string_view(row_key).substr(kTransactionRows.size());
    if (!removed_.contains(id)) add_transaction_record(id, row);
  }
  removed_.clear();
  state_ = State::kKnown;
}

void Intents::reset_to_unloaded() {
  state_ = State::kUnknown;
  records_.clear();
  prefixes_.clear();
  removed_.clear();
}

void Intents::update_from_applied_writes(std::string_view operations) {
  if (state_ == State::kUnknown || (records_.empty() && !operations.contains(kTransactionRows))) return;
  storage::BatchReader reader(operations);
  for (storage::Op op{}; reader.next(op);) {
    while (op.kind == storage::OpKind::kClear && !records_.empty())
      remove_transaction_record(std::string(records_.begin()->first));
    if (!op.key.starts_with(kTransactionRows)) continue;
    const std::string_view id = op.key.substr(kTransactionRows.size());
    op.kind == storage::OpKind::kPut ? add_transaction_record(id, op.value) : remove_transaction_record(id);
  }
}

bool Intents::has_intent_on_row(std::string_view row_key) const {
  const std::string_view prefix = sharding::key_prefix_of(row_key);
  return prefix.empty() || prefixes_.contains(sharding::in_first_database(prefix));
}

void Intents::add_transaction_record(std::string_view id, std::string_view row) {
  const auto request = PrepareRequest::decode(row);
  if (!request || records_.contains(id)) return;
  Record& record = records_[std::string(id)];
  record.decides = request->decides;
  record.receipts = request->receipts;
  record.has_listed = request->has_listed;
  for (Decoder in(request->keys); !in.at_end();) record.keys.emplace_back(in.bytes());
  for (Decoder in(request->others); !in.at_end();) record.others.emplace_back(in.bytes());
  if (record.decides) return;
  for (const std::string& key : record.keys) prefixes_.insert(prefix_of_key(keyspace_, key));
}

void Intents::remove_transaction_record(std::string_view id) {
  if (loading()) removed_.emplace(id);
  const auto found = records_.find(id);
  if (found == records_.end()) return;
  if (!found->second.decides) {
    for (const std::string& key : found->second.keys) prefixes_.erase(prefixes_.find(prefix_of_key(keyspace_, key)));
  }
  records_.erase(found);
}

}  // namespace cairn::server
