// Orders the commands that wait in a replica: those that share a key or a connection run in the order in which they
// came. Pure.
#pragma once

#include <bit>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "base/checksum.h"
#include "server/call/command_call.h"
#include "server/replica/waiting/key_hash.h"

namespace cairn::server {

// A Bloom filter of the keys of a command that has very many. The bits of one key lie in one word. About one in 2,000
// other keys seems to be in the set, which only makes its command wait in vain.
class KeySet {
 public:
  explicit KeySet(size_t keys) : words_(std::bit_ceil(keys / 2 + 1), 0) {}
  void add(std::string_view key) {
    const uint64_t hash = hash64(key);
    words_[place_of(hash)] |= bits_of(hash);
  }
  bool contains(std::string_view key) const {
    const uint64_t hash = hash64(key), bits = bits_of(hash);
    return (words_[place_of(hash)] & bits) == bits;
  }

 private:
  // The lower half of the hash picks the word, and the upper half picks five bits in that word.
  size_t place_of(uint64_t hash) const { return (hash & 0xffffffff) & (words_.size() - 1); }
  static uint64_t bits_of(uint64_t hash) {
    uint64_t bits = 0;
    for (int shift = 34; shift < 64; shift += 6) bits |= uint64_t{1} << (hash >> shift & 63);
    return bits;
  }

  std::vector<uint64_t> words_;
};

// Invariant: a command waits only for commands with lower ids, so no two commands wait for each other.
class KeyQueues {
 public:
  // The keys of a command that has more than `keys_max` are kept as a KeySet.
  explicit KeyQueues(size_t keys_max) : keys_max_(keys_max) {}

  // True: the call shares a key with a waiting command, or a command of its connection waits.
  bool has_conflicting_command(const CommandCall& call) const;
  bool has_command_of_local_session(uint64_t session) const { return ordering_.contains({NodeId(), session}); }
  // Puts a command behind all that share a key or the connection with it. Requires: `id` is above that of every earlier
  // command.
  void add(uint64_t id, const CommandCall& call);
  bool is_queued_on_key(uint64_t id, std::string_view key) const;  // True: the command stands in the queue of the key.
  bool is_key_free(std::string_view key) const;
  // Adds keys to a command, which takes its place in their queues by its id. `overtaken` gets the later commands that
  // may have begun with one of these keys. False: the command now waits for an earlier one.
  bool claim_additional_keys(uint64_t id, const KeyNames& keys, std::vector<uint64_t>& overtaken);
  void wait_behind(uint64_t id, uint64_t earlier);  // Makes a command wait for another one. Requires: earlier < id.
  bool is_first_in_all_queues(uint64_t id) const;   // True: the command waits for no other command.
  // Removes a command that is done or given up. Appends to `unblocked` the ids of the commands that now wait for no
  // other one, in rising order.
  void remove_and_collect_unblocked(uint64_t id, std::vector<uint64_t>& unblocked);

  // Returns the keys of the command, sorted, without those that are in a KeySet.
  const std::vector<std::string>& keys(uint64_t id) const { return places_.at(id).keys; }

 private:
  using Connection = std::pair<NodeId, uint64_t>;
  static Connection connection_of(const CommandCall& call) { return {call.target.node, call.target.session()}; }
  struct Place {
    std::vector<std::string> keys;     // The command stands in the queue of each of these keys.
    std::unique_ptr<KeySet> many;      // Stands in for `keys` if the command names very many.
    std::vector<uint64_t> successors;  // Later commands that wait for this one, but not in the queue of a key.
    std::optional<Connection> leads;   // The connection whose later commands all wait for this one.
    size_t before = 0;                 // In how many queues and lists of successors the command still waits.
  };

  size_t keys_max_;
  uint64_t last_id_ = 0;
  std::unordered_map<uint64_t, Place> places_;
  // For each key, the ids of the commands that hold it or wait for it, in order.
  std::unordered_map<std::string, std::list<uint64_t>, KeyHash, std::equal_to<>> queues_;
  std::map<Connection, uint64_t> ordering_;  // For each connection, its last waiting command.
  std::map<uint64_t, const KeySet*> many_;   // The KeySet of each command that has one.
};

}  // namespace cairn::server
