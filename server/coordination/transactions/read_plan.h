// The decisions of the node that runs MGET and EXISTS without locks for its client: which node reads which keys, which
// one reads last, and how their answers become replies. Pure.
#pragma once

#include <array>
#include <span>
#include <string>
#include <vector>

#include "server/replica/read_keys.h"

namespace cairn::server {

// Remembers the keys that have changed under recent reads. A key replaces any other one that has its place in the
// table.
class ContestedKeys {
 public:
  // A key is hot if it has spoiled kHotConflicts reads, and the last one within kHotFor.
  static constexpr uint32_t kHotConflicts = 3;
  static constexpr Duration kHotFor = kSecond;

  // Orders keys by how likely they are to change under a read.
  struct Heat {
    uint32_t conflicts = 0;  // It stops at kHotConflicts.
    Instant last = 0;

    bool is_hot(Instant now) const { return conflicts == kHotConflicts && now < last + kHotFor; }
    auto operator<=>(const Heat&) const = default;
  };

  void note_conflict(std::string_view key, Instant now);
  Heat heat_of(std::string_view key) const;

 private:
  static constexpr size_t kPlaces = 256;
  struct Entry {
    uint64_t hash = 0;
    Heat heat;
  };

  std::array<Entry, kPlaces> entries_ = {};
  bool is_empty_ = true;
};

// Invariant: each key is in one part, and a part has its keys in the order in which they were added.
class ReadPlan {
 public:
  struct Part {
    NodeId node;
    RangeId first_range;       // The range of its first key.
    KeyspaceId keyspace = {};  // A node reads the keys of each keyspace as a part of their own.
    ReadKeysRequest request = {};
    ReadKeysAnswer answer = {};
  };

  void add_command(KeyCommand command, size_t keys);  // Its keys follow.
  void add_key(std::string_view key, RangeId range, NodeId leader, KeyspaceId keyspace = {});
  // Chooses the part that is read last. It needs no validation, so its keys may change at any time. False: several
  // parts have hot keys, so that the read would probably fail.
  bool choose_last_part(NodeId self, const ContestedKeys& contested, Instant now);

  std::span<Part> parts() { return parts_; }
  size_t last_part() const { return last_; }
  // Returns a reply for each command, from the values in the answers. None: the values do not match the keys.
  std::vector<std::string> make_replies() const;

 private:
  std::vector<std::pair<KeyCommand, size_t>> commands_;
  std::vector<uint32_t> part_of_key_;
  std::vector<Part> parts_;
  size_t last_ = 0;
};

}  // namespace cairn::server
