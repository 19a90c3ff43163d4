// The intents and decisions among the applied rows of a replica (docs/internals/decisions/across-ranges.md). Pure.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/types.h"

namespace cairn::server {

// It follows the log from begin_load() on. The rows from before come with end_load().
class Intents {
 public:
  struct Record {
    bool decides = false;
    std::vector<std::string> keys, others;  // as in its PrepareRequest
  };
  using Records = std::map<std::string, Record, std::less<>>;  // by the id of the transaction

  explicit Intents(KeyspaceId keyspace) : keyspace_(keyspace) {}

  bool known() const { return state_ == State::kKnown; }
  bool loading() const { return state_ == State::kLoading; }
  uint64_t begin_load();  // the result names this load
  void end_load(uint64_t load, const std::vector<std::pair<std::string, std::string>>& rows);
  void forget();  // the tablet has other rows now

  void applied(std::string_view operations);

  const Records& records() const { return records_; }
  // An intent may change this row, or a row with this prefix.
  bool concern(std::string_view row_key) const { return !prefixes_.empty() && has_key_of(row_key); }

 private:
  enum class State : uint8_t { kUnknown, kLoading, kKnown };
  bool has_key_of(std::string_view row_key) const;
  std::string prefix_of(std::string_view key) const;
  void add(std::string_view id, std::string_view row);
  void remove(std::string_view id);

  KeyspaceId keyspace_;
  State state_ = State::kUnknown;
  uint64_t load_ = 0;
  Records records_;
  std::multiset<std::string, std::less<>> prefixes_;  // of the keys of intents
  std::set<std::string, std::less<>> removed_;        // during the load
};

}  // namespace cairn::server
