// The keys that transactions across ranges hold in the leader of one range. Pure.
#pragma once

#include <map>
#include <string>
#include <unordered_map>
#include <vector>

#include "server/call/transaction_steps.h"

namespace cairn::server {

// It keeps no line. Commands and transactions wait for a key in the KeyQueues, and the first one asks here.
class LockTable {
 public:
  struct Holder {
    std::string id, token;
    LockMode mode = LockMode::kShared;
    Instant lease_end = 0;
    std::vector<std::string> keys = {};
    uint64_t seen_batch = 0;  // the newest one whose pending effects it has read
    bool runs_script = false, killed = false;
    bool of_cut = false;  // It has the whole range, and lets reads pass.
    // Once it has an intent, only its anchor can end it.
    uint64_t intent_order = 0;  // among the commands of the leader; 0: it has none
    Instant intent_since = kNever;
    std::string anchor = {};
  };
  using Holders = std::map<std::string, Holder, std::less<>>;  // by id

  bool empty() const { return holders_.empty(); }
  Holders& holders() { return holders_; }
  Holder* find(std::string_view id);
  const Holder* of_whole_range() const { return whole_; }
  bool has_shared() const { return shared_ > 0; }

  // Another holder that keeps `asking` from the key. Null: there is none. `reads`: shared locks do not.
  const Holder* in_the_way(std::string_view key, bool reads, const Holder* asking = nullptr) const;
  bool has(const Holder& holder, std::string_view key) const;

  Holder& add(Holder holder);                       // it has no keys yet, and its id is new
  void take(Holder& holder, std::string_view key);  // requires that nobody is in the way
  void keep_only_keys(Holder& holder);              // of a lock on the whole range
  void remove(const Holder& holder);

 private:
  struct Hash {
    using is_transparent = void;  // NOLINT(readability-identifier-naming): the standard's name
    size_t operator()(std::string_view key) const { return std::hash<std::string_view>()(key); }
  };
  Holders holders_;
  std::unordered_map<std::string, std::vector<const Holder*>, Hash, std::equal_to<>> by_key_;
  const Holder* whole_ = nullptr;
  size_t shared_ = 0;
};

}  // namespace cairn::server
