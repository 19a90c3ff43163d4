// What the coordinator of a transaction knows of its keyspaces when an attempt begins, and what follows from that for
// the commands of a transaction across keyspaces (docs/design/transactions.md#across-keyspaces). Pure.
#pragma once

#include <map>
#include <memory>
#include <span>

#include "server/call/command_call.h"
#include "server/commands/keyspaces/database_zero.h"

namespace cairn::server {

struct KeyspaceSettings {
  std::string feed;  // It is encoded.
  Retention retention;
  std::shared_ptr<const indexing::Catalog> indexes = {};
};

// The keyspaces of an attempt. Its commands are evaluated as if all keys were in `own`.
class TransactionKeyspaces final : public SpannedKeyspaces {
 public:
  using Others = std::map<KeyspaceId, KeyspaceSettings>;
  // With a `database`, the attempt spans all keyspaces of that, and `others` has those besides `own`.
  explicit TransactionKeyspaces(KeyspaceSettings own, std::shared_ptr<const DatabaseZero> database = {},
                                Others others = {})
      : own_(std::move(own)), database_(std::move(database)), others_(std::move(others)) {}

  const KeyspaceSettings& own() const { return own_; }
  const KeyspaceSettings& of(KeyspaceId keyspace) const;
  bool spans_database() const { return database_ != nullptr; }
  bool has_feed() const;
  uint32_t event_classes_of_feeds() const;

  // These require spans_database().
  const DatabaseZero& database() const override { return *database_; }
  KeyspaceId keyspace_of(std::string_view key) const override { return database_->keyspace_of(key); }
  const std::string& feed_of(std::string_view key) const override { return of(keyspace_of(key)).feed; }
  std::string_view apply_settings(RowView& rows, const CommandSpec& spec, Argv argv) const override;

 private:
  KeyspaceSettings own_;
  std::shared_ptr<const DatabaseZero> database_;
  Others others_;
};

// Which keys the commands of an attempt mean by their names.
enum class CommandScope : uint8_t {
  kOwnKeyspace,
  kDatabaseZero,
  kBoth,  // Some of the commands were sent after a SELECT of their keyspace, so they cannot run with the others.
};
CommandScope scope_of_commands(std::span<const OwnedCommand> commands, const DatabaseZero& database);

}  // namespace cairn::server
