// Handles keys, in the backup or in the cluster, that conflict with a rule that routes a key prefix to a keyspace.
#pragma once

#include "server/cluster/backups/restore_conflicts.h"
#include "server/transfer/piece.h"
#include "server/transfer/target.h"

namespace cairn::server::backup {

// Fails at the first key that a prefix rule newer than the backup would route to another keyspace, which may be in use.
class LaterRuleCheck final : public transfer::Sink {
 public:
  // The rules concern the keys of `database` in the backup.
  LaterRuleCheck(uint64_t database, std::vector<LaterRule> rules) : database_(database), rules_(std::move(rules)) {}

  bool has_rules() const { return !rules_.empty(); }
  Result<void> take_key_piece(const transfer::Piece& piece) override;

 private:
  const uint64_t database_;
  const std::vector<LaterRule> rules_;
};

// Deletes all keys of a database that have the prefix. Requires: nobody else writes there.
Result<void> delete_keys_with_prefix(transfer::Target& target, uint64_t database, std::string_view prefix);

}  // namespace cairn::server::backup
