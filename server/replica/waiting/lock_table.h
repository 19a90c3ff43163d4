// The locks that transactions across ranges hold in the leader of one range. The table only records who holds what.
// Participant decides who gets a lock and when it ends, and commands that wait for a lock are in KeyQueues. Pure.
//
// Invariant: a lock on the whole range is given only while the table is empty.
// Invariant: a holder with an intent (its prepared writes, kept as a row) holds its keys exclusively. It keeps them
// until the intent is resolved, whatever its lease says.
//
// Example, in the leader of range 7:
// 1. Transactions T1 and T2 only read `stock`, and both get a shared lock. GET stock runs at once, because
//    conflicting_holder("stock", true) is null. SET stock 5 waits.
// 2. T1 releases its lock. The node of T2 stands still, so T2 loses its lock when its lease of 2 s ends. The SET runs.
// 3. T3 locks `stock` exclusively and prepares, which leaves an intent. Now GET stock waits too.
// 4. The node of T3 dies, and the lease ends. The lock stays, because T3 may have committed in another range. It goes
//    only when that range has told the outcome. transaction_participant.h has an example of that.
#pragma once

#include <boost/container/small_vector.hpp>
#include <map>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/memory_budget.h"
#include "server/replica/waiting/key_hash.h"

#include "server/call/transaction_steps.h"

namespace cairn::server {

class LockTable {
 public:
  // One attempt of a transaction, with the locks that it has in this range.
  struct Holder {
    // The transaction's coordinator chooses the id. This leader makes the token, which later requests must present.
    std::string id, token;
    LockMode mode = LockMode::kShared;
    // When the lease ends, an unprepared transaction loses its locks, and a prepared one asks the deciding range for
    // its outcome.
    Instant lease_end = 0;
    std::vector<std::string> keys = {};
    uint64_t seen_batch = 0;   // The newest batch whose uncommitted effects the transaction has read.
    bool runs_script = false;  // The coordinator runs a long script.
    bool was_renewed = false;  // The transaction takes long, so a cluster-wide snapshot leaves it its locks.
    // When the transaction prepared its writes, as a number in this leader's order of arrival. 0: it has not prepared.
    uint64_t intent_order = 0;
    // When this leader stored the prepared writes, or took them over from an earlier leader.
    Instant intent_since = kNever;
    std::string anchor = {};    // A key of the range that decides whether the transaction commits (the anchor).
    std::string receipts = {};  // The PrepareRequest::receipts of the intent.
    uint64_t key_bytes = 0;     // About the memory that the locks of `keys` take, here and in an intent.
    MemoryReservation memory = {};
  };
  using Holders = std::map<std::string, Holder, std::less<>>;  // The map's key is Holder::id.

  bool empty() const { return holders_.empty(); }
  Holders& holders() { return holders_; }
  Holder* find(std::string_view id);
  bool has_shared() const { return shared_ > 0; }

  // Returns a holder other than `asking` whose lock blocks the use of the key, or null. With `reads`, shared locks do
  // not block.
  const Holder* conflicting_holder(std::string_view key, bool reads, const Holder* asking = nullptr) const;
  bool has_lock_on_key(const Holder& holder, std::string_view key) const;

  Holder& add_holder(Holder holder);                    // Requires: the holder's id is new, and it has no keys yet.
  void lock_key(Holder& holder, std::string_view key);  // Locks the key. Requires: no other holder is in the way.
  // Turns a lock on the whole range into exclusive locks on the keys that the holder has taken.
  void downgrade_to_key_locks(Holder& holder);
  // For the intent of a transaction that has listed the range's keys. A write of any key would come after that
  // transaction. A client could then see this write, and still miss the transaction in its anchor, where followers and
  // reads without locks know nothing of it before the commit. Requires: no other holder blocks all writes.
  void block_all_writes(const Holder& holder);
  void remove_holder_and_locks(const Holder& holder);  // Releases all locks of the holder, and destroys it.

 private:
  Holders holders_;
  std::unordered_map<std::string, boost::container::small_vector<const Holder*, 2>, KeyHash, std::equal_to<>> by_key_;
  const Holder* whole_ = nullptr;
  const Holder* blocks_writes_ = nullptr;
  size_t shared_ = 0;  // The number of holders whose mode is kShared.
};

}  // namespace cairn::server
