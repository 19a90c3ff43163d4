// Finds the keyspace and slot of a connection's keys, from its SELECT and the prefix rules (docs/using/keyspaces.md).
#pragma once

#include "server/call/command_sink.h"
#include "server/session/connection/client_state.h"

namespace cairn::server {

class KeyLocator {
 public:
  KeyLocator(const ClientState& client, const CommandSink& sink, const KeyspaceChoices& choices)
      : client_(client), sink_(sink), choices_(choices) {}

  const Selection& selection() const {
    return client_.transaction.selected() ? *client_.transaction.selected() : client_.selected;
  }
  KeyPlace of(std::string_view key) const { return of(key, sharding::key_slot(key)); }
  KeyPlace of(std::string_view key, uint16_t slot) const {
    return {choices_.keyspace_of(selection(), key), slot, selection().database};
  }
  // The slot of the next command's key is known. `key` must stay as it is until the next call.
  void know_slot(std::string_view key, uint16_t slot) {
    known_key_ = key;
    known_slot_ = slot;
  }
  // Returns the common keyspace and slot of a command's keys, or nothing if they cannot be used together. The slot is
  // kAcrossRanges if the command needs a transaction across ranges. Keys of several keyspaces have kAcrossKeyspaces.
  std::optional<KeyPlace> of_keys(const CommandSpec& spec, Argv argv) const {
    const bool one_key =
        spec.first_key == 1 && spec.last_key == 1 && spec.movable_keys.kind == MovableKeys::Kind::kNone;
    if (!one_key || argv.size() <= 1 || !choices_.published.empty()) return common_place_of_keys(spec, argv);
    const std::string_view key = argv[1];
    const bool is_known = key.data() == known_key_.data() && key.size() == known_key_.size() && !key.empty();
    return of(key, is_known ? known_slot_ : sharding::key_slot(key));
  }
  // Whether the leader may return this write, to be run as a transaction across ranges, because it sets a UNIQUE field.
  // Its outcome then depends on other keys than its own.
  bool may_claim_unique(const CommandSpec& spec, Argv argv, KeyPlace place) const {
    return !choices_.published.empty() && may_create_unique_indexed_key(spec, argv, place);
  }
  // Returns the keyspace in which CAIRN.RANGE reads between these bounds.
  KeyspaceId keyspace_of_bounds(std::string_view start, std::string_view end) const;
  // Whether keys of several ranges of this keyspace can be used together, in a transaction across ranges.
  bool joins_ranges(KeyspaceId keyspace) const;
  // Whether the command or transaction uses only database 0, and prefix rules send keys of that database elsewhere, or
  // are about to.
  bool follows_prefix_rules() const {
    return (!choices_.database_zero->routes.empty() || choices_.moving) && is_in_database_zero();
  }
  // Whether a transaction can use keys of both keyspaces, which the prefix rules have chosen.
  bool joins_keyspaces(KeyspaceId one, KeyspaceId other) const;
  bool runs_across_ranges() const { return sink_.runs_across_ranges(); }
  // Whether the keyspace has only one range, whose leader can run what would otherwise be a transaction across ranges
  // (docs/design/transactions.md#single-range-keyspaces).
  bool can_run_in_single_range(KeyspaceId keyspace) const;
  std::string_view apart_error(const CommandSpec& spec, Argv argv) const;
  bool by_slot_alone() const { return choices_.rules.empty() && !is_ordered(selection().keyspace); }
  bool is_whole(KeyspaceId keyspace) const {
    return is_default(keyspace) ? sink_.whole() : sharding_bits(keyspace) == kWholeKeyspace;
  }
  bool together(KeyPlace a, KeyPlace b) const {
    return a.keyspace == b.keyspace && (a.slot == b.slot || is_whole(a.keyspace));
  }

 private:
  bool is_in_database_zero() const;
  std::optional<KeyPlace> common_place_of_keys(const CommandSpec& spec, Argv argv) const;
  bool may_create_unique_indexed_key(const CommandSpec& spec, Argv argv, KeyPlace place) const;
  bool sets_global_index_field(const CommandSpec& spec, Argv argv, KeyspaceId keyspace) const;
  bool patterns_stay_in_keyspace(const CommandSpec& spec, Argv argv, KeyspaceId keyspace) const;

  const ClientState& client_;
  const CommandSink& sink_;
  const KeyspaceChoices& choices_;
  std::string_view known_key_;
  uint16_t known_slot_ = 0;
};

}  // namespace cairn::server
