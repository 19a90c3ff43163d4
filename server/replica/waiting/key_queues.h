// Commands that wait in a replica, by the keys that they share: those of one key run in the order in which they came.
// Pure.
#pragma once

#include <bit>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/checksum.h"
#include "server/call/command_call.h"

namespace cairn::server {

// The keys of a command that has many of them, as a Bloom filter whose bits of one key lie in one word: about one in
// 2,000 other keys is taken for one of these, which makes its command wait in vain.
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
  // The lower half of the hash picks the word, the upper one five bits of it.
  size_t place_of(uint64_t hash) const { return (hash & 0xffffffff) & (words_.size() - 1); }
  static uint64_t bits_of(uint64_t hash) {
    uint64_t bits = 0;
    for (int shift = 34; shift < 64; shift += 6) bits |= uint64_t{1} << (hash >> shift & 63);
    return bits;
  }

  std::vector<uint64_t> words_;
};

class KeyQueues {
 public:
  // The keys of a command that has more are kept as a KeySet, which may take others for them.
  explicit KeyQueues(size_t keys_max) : keys_max_(keys_max) {}

  // Does some command that waits share a key with it?
  bool conflicts(const CommandCall& call) const;
  // `id`: above that of every earlier command. It stands behind all that share a key with it.
  void add(uint64_t id, const CommandCall& call);
  bool holds(uint64_t id, std::string_view key) const;  // it stands in the queue of that key
  bool is_free(std::string_view key) const;
  // Adds keys to a command. It stands by its id, so no two commands wait for each other. `overtaken` gets the later
  // ones that may have begun. False: it now waits for an earlier one.
  bool claim(uint64_t id, const KeyNames& keys, std::vector<uint64_t>& overtaken);
  bool is_next(uint64_t id) const;  // nothing stands before it any more
  // The command is done or given up. The ids of those that are next because of that, in their order, go to `next`.
  void remove(uint64_t id, std::vector<uint64_t>& next);

  // Sorted. Empty for a command with many.
  const std::vector<std::string>& keys(uint64_t id) const { return places_.at(id).keys; }

 private:
  using Connection = std::pair<NodeId, uint64_t>;
  static Connection connection_of(const CommandCall& call) { return {call.target.node, call.target.session()}; }
  struct Place {
    std::vector<std::string> keys;     // each with a place in queues_
    std::unique_ptr<KeySet> many;      // instead, where there are many
    std::vector<uint64_t> successors;  // later commands that wait for it, but in no queue of a key
    std::optional<Connection> leads;   // whose later commands wait for it
    size_t before = 0;                 // places of others that come first
  };

  size_t keys_max_;
  std::map<uint64_t, Place> places_;
  std::map<std::string, std::list<uint64_t>, std::less<>> queues_;  // ids of those that wait with the key, in order
  std::map<Connection, uint64_t> ordering_;  // the last script or message of a connection that waits
  std::map<uint64_t, const KeySet*> many_;   // of those that wait with many
};

}  // namespace cairn::server
