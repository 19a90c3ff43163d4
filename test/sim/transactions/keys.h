// The keys of the workload. One request takes all its keys from one group.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "test/sim/protocol_choice.h"

namespace cairn::sim::transactions {

class Keys {
 public:
  explicit Keys(const ProtocolChoice& choice)
      : tagged_(choice.tagged),
        ordered_(choice.keyspace.sharding == server::Sharding::kRange),
        spread_(choice.spans_keyspaces()) {}

  // It contains `kind`. The keys of a group lie anywhere, unless the life has tags.
  std::string in_group(uint64_t group, std::string_view kind, uint64_t number);
  std::vector<std::string> first_of_group(uint64_t group, std::string_view kind, uint64_t count);
  void note_lasting(const std::string& key) { lasting_.insert(key); }

  const std::set<std::string>& named() const { return named_; }                 // no other key can exist
  int64_t count_max() const { return std::ssize(named_) + (spread_ ? 1 : 0); }  // A fault writes a key into database 0.
  const std::set<std::string>& lasting() const { return lasting_; }             // they exist, and nobody deletes them

 private:
  bool tagged_, ordered_, spread_;
  std::set<std::string> named_, lasting_;
};

}  // namespace cairn::sim::transactions
