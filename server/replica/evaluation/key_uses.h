// Decides which commands of a range's leader count as uses of their keys, and keeps those in the node's KeyUseTable.
#pragma once

#include <string_view>

#include "server/call/command_call.h"

namespace cairn::server {

class KeyUseTable;

// The databases of one keyspace share the entry of a key. Thread safety: on the range loop.
class KeyUses {
 public:
  // `table` is null unless the policy needs it. It outlives every later call.
  void set_table_and_policy(KeyUseTable* table, KeyspaceId keyspace, EvictionPolicy policy);
  bool active() const { return table_ != nullptr; }
  // Reports an election. From now on a key that the table lacks counts as last used at this moment.
  void begin_leading();

  // The functions from here on require active().
  // Notes a command that has run. `wrote`: it had effects. `used`: the keys that its scripts have used.
  void note(const CommandCall& call, bool wrote, const KeyNames& used = {}) const;
  uint64_t hash_of(std::string_view key) const;
  KeyUse of(std::string_view key) const { return access_stats_by_hash(hash_of(key)); }
  KeyUse access_stats_by_hash(uint64_t hash) const;
  void prefetch(std::string_view key) const;

 private:
  struct Manner {
    bool no_touch = false, wrote = false;
  };
  void record_command_accesses(const CommandSpec& spec, Argv argv, Manner manner) const;
  void record_key_access(std::string_view key, Manner manner) const;
  void apply_restore_idletime_or_freq(Argv argv) const;

  KeyUseTable* table_ = nullptr;
  KeyspaceId keyspace_;
  EvictionPolicy policy_ = EvictionPolicy::kNoEviction;
  uint32_t since_ = 0;  // The KeyUseTable::Stamp from which on this leader has noted all uses.
};

}  // namespace cairn::server
