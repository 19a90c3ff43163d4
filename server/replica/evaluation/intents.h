// An index in memory of the intents (prepared writes of transactions) and commit decisions among the applied rows of a
// replica. A new leader rebuilds its locks from it, and a follower learns from it which keys it must not serve
// (docs/design/transactions.md). Pure.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/types.h"

namespace cairn::server {

// It follows the applied entries from begin_load() on, and end_load() adds the rows from before.
// Invariant: a record that was removed during a load does not come back with the rows of that load.
class Intents {
 public:
  struct Record {
    // True: the record is the commit decision of a transaction. False: it is an intent, which holds prepared writes.
    bool decides = false;
    std::vector<std::string> keys, others;  // PrepareRequest::keys and PrepareRequest::others, decoded.
    std::string receipts;
    bool has_listed = false;  // As in PrepareRequest.
  };
  using Records = std::map<std::string, Record, std::less<>>;  // The map's key is the id of the transaction.

  explicit Intents(KeyspaceId keyspace) : keyspace_(keyspace) {}

  bool known() const { return state_ == State::kKnown; }
  bool loading() const { return state_ == State::kLoading; }
  uint64_t begin_load();  // Returns the number that end_load() takes. Requires: neither known() nor loading().
  void end_load(uint64_t load, const std::vector<std::pair<std::string, std::string>>& rows);
  void reset_to_unloaded();  // Drops all records, as when a snapshot has replaced the rows.

  void update_from_applied_writes(std::string_view operations);

  const Records& records() const { return records_; }
  // True: a prepared transaction may change this row, or a row with this prefix.
  bool concern(std::string_view row_key) const { return !prefixes_.empty() && has_intent_on_row(row_key); }

 private:
  enum class State : uint8_t { kUnknown, kLoading, kKnown };
  bool has_intent_on_row(std::string_view row_key) const;
  void add_transaction_record(std::string_view id, std::string_view row);
  void remove_transaction_record(std::string_view id);

  KeyspaceId keyspace_;
  State state_ = State::kUnknown;
  uint64_t load_ = 0;
  Records records_;
  std::multiset<std::string, std::less<>> prefixes_;  // The row prefixes of the keys of all intents.
  std::set<std::string, std::less<>> removed_;        // The ids of the records that were removed during the load.
};

}  // namespace cairn::server
