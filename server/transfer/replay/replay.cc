#include "server/transfer/replay/replay.h"

#include <fmt/format.h>

#include "server/commands/dump/rdb_value.h"
#include "server/commands/keys.h"
#include "server/resp/error_texts.h"
#include "server/transfer/cluster_sink.h"
#include "server/transfer/definitions.h"
#include "server/transfer/large_commands.h"

namespace cairn::server::transfer {

uint64_t& Replay::target_database_of(uint64_t database) {
  return places_.try_emplace(database, plan_.databases.at(database)).first->second;
}

Result<Replay::Place> Replay::place_of(uint64_t database, std::string_view key) {
  CAIRN_TRY_VOID(following_.attach_database(target_database_of(database)));
  return Place(sharding::key_slot(key), following_.rules().holder_of(target_database_of(database), key));
}

Result<void> Replay::send_write_at_position(uint64_t database, std::string_view key, uint64_t position,
                                            std::span<const std::string> words, What what) {
  const uint16_t slot = sharding::key_slot(key);
  if (!slots_[slot]) return Error{ErrorCode::kInUse, std::string(kSlotHasMoved)};
  // The node would close the connection at every try.
  if (has_too_many_arguments(words))
    return Error{ErrorCode::kUnsupported, what() + " needs more than a million arguments"};
  return following_.send_write_at_position(target_database_of(database), key, {position, slot}, words, std::move(what));
}

// An expired key is written too, because a later command may change its expiry.
Result<void> Replay::take_key_piece(const Piece& piece) {
  const Key& key = piece.key;
  if (plan_.target_database_for(key) == nullptr) return {};
  const auto put = [&](const std::vector<std::string>& words) {
    return send_write_at_position(key.database, key.name, position_++, words,
                                  [key] { return key.describe_with_location(); });
  };
  if (!piece.whole.empty()) {
    std::string payload(piece.whole);
    rdb::append_version_and_crc_footer(payload, piece.version);
    return put({"RESTORE", key.name, std::to_string(key.expire_ms), std::move(payload), "ABSTTL"});
  }
  if (const auto groups = plan_.groups.find(key.offset); groups != plan_.groups.end() && piece.first())
    CAIRN_TRY_VOID(put({"RESTORE", key.name, "0", groups->second}));
  for (const Request& command : write_commands_for_piece(piece)) CAIRN_TRY_VOID(put(*flatten_reply(command.bytes)));
  for (const Request& command : stream_metadata_requests(piece, plan_))
    CAIRN_TRY_VOID(put(*flatten_reply(command.bytes)));
  if (piece.last && piece.value.type == ValueType::kJson)
    return put(make_json_finalize_command(piece, std::to_string(key.expire_ms)));
  if (!piece.last || key.expire_ms == 0) return {};
  return put({"PEXPIREAT", key.name, std::to_string(key.expire_ms)});
}

Result<void> Replay::take_definition(const Command& definition) {
  // The survey has named what is left out, unless a later SWAPDB gives the keys of a rule to another keyspace.
  if (const std::string objection = plan_.unsupported_reason(definition); !objection.empty())
    return plan_.skips_unsupported ? Result<void>() : Error{ErrorCode::kUnsupported, "Cairn cannot take " + objection};
  if (!is_rule(definition)) return replay_index_command(definition, position_++);
  CAIRN_TRY_VOID(target_.wait_for_all_replies());  // The destination may lie in another slot.
  CAIRN_TRY_VOID(send_write_at_position(definition.database, definition.words[1], position_++, definition.words,
                                        [text = describe_index_or_rule(definition)] { return text; }));
  return target_.wait_for_all_replies();
}

// Index commands have no slot that could record their position. Replaying a sequence of them gives the same final
// state.
Result<void> Replay::replay_index_command(const Command& command, uint64_t position) {
  if (following_.has_passed(position)) return {};
  CAIRN_TRY(const std::string reply, following_.run_index_command(target_database_of(command.database), command.words));
  return plan_.check_definition_reply(command, reply);
}

Result<void> Replay::take_command(const Command& command) {
  if (++commands_ > plan_.commands) return {};
  const ReplayAction replay_action = replay_action_of(command);
  if (replay_action.kind == ReplayAction::Kind::kUnknown && !can_omit_by_name(command.words))
    return Error{ErrorCode::kCorruption, "the file has changed since it was checked"};
  const uint64_t position = position_++;
  return changes_libraries(command, replay_action) ? Result<void>() : replay_command(command, replay_action, position);
}

Result<void> Replay::replay_command(const Command& command, const ReplayAction& replay_action, uint64_t position) {
  const What what = [head = Command{command.database, {command.words[0]}, command.offset}] {
    return head.describe_with_location();
  };
  switch (replay_action.kind) {
    case ReplayAction::Kind::kUnknown: {  // The survey has let it pass.
      std::map<Place, Words> deletions;   // A slot takes one write at each position.
      for (const std::string& key :
           omit_keys_of_unsupported_command(left_out_, command.database, command.words, replay_action.named_keys)) {
        CAIRN_TRY(const Place place, place_of(command.database, key));
        deletions.try_emplace(place, 1, "DEL").first->second.push_back(key);
      }
      for (const auto& [place, deletion] : deletions)
        CAIRN_TRY_VOID(send_write_at_position(command.database, deletion[1], position, deletion, what));
      break;
    }
    case ReplayAction::Kind::kIndex: return replay_index_command(command, position);
    case ReplayAction::Kind::kNothing: break;
    case ReplayAction::Kind::kCode: return code_.replay_command(command);
    case ReplayAction::Kind::kFlushAll:
      left_out_.clear_database_or_all({});
      return following_.flush_databases_at_position({}, position);
    case ReplayAction::Kind::kFlush:
      left_out_.clear_database_or_all(replay_action.database);
      return following_.flush_databases_at_position(target_database_of(replay_action.database), position);
    case ReplayAction::Kind::kSwap:
      std::swap(target_database_of(replay_action.database), target_database_of(replay_action.other.value_or(0)));
      left_out_.swap_databases(replay_action.database, replay_action.other.value_or(0));
      break;
    case ReplayAction::Kind::kMove:
    case ReplayAction::Kind::kCopy: return move_or_copy_across_keyspaces(command, replay_action, position, what);
    case ReplayAction::Kind::kSplit: return write_split_by_slot(command, replay_action, position, what);
    case ReplayAction::Kind::kApply:
      if (replay_action.spec->name == "TS.CREATERULE" || replay_action.spec->name == "TS.DELETERULE")
        return replay_compaction_rule_command(command, *replay_action.spec, position, what);
      return replay_write_command(replay_action.database, *replay_action.spec, command.words, position, what);
  }
  return {};
}

// A rule that the cluster cannot have is left out alone, as that of an RDB file is. Its two series stay.
Result<void> Replay::replay_compaction_rule_command(const Command& command, const CommandSpec& spec, uint64_t position,
                                                    const What& what) {
  const std::string &source = command.words[1], &destination = command.words[2];
  const bool can_have = plan_.can_have_compaction_rule(target_database_of(command.database), source, destination);
  const bool has_keys = left_out_.find_skip_reason(command.database, source) == nullptr &&
                        left_out_.find_skip_reason(command.database, destination) == nullptr;
  if (!plan_.skips_unsupported || (can_have && has_keys))
    return replay_write_command(command.database, spec, command.words, position, what);
  // The survey has named a rule between two slots, unless a SWAPDB gives its keys to another keyspace.
  const bool is_named =
      !plan_.can_have_compaction_rule(plan_.databases.at(command.database), source, destination) && !can_have;
  if (is_rule(command) && !is_named) plan_.warn("left out: " + describe_index_or_rule(command));
  return {};
}

std::string Replay::unsupported_reason(const CommandSpec& spec, const Words& words, uint64_t position,
                                       std::string_view key) const {
  if (refused_.contains({position, sharding::key_slot(key)}))
    return fmt::format("a value for which the cluster has refused {}", spec.name);
  return plan_.skips_unsupported ? plan_.unsupported_reason(spec, words) : "";
}

Result<void> Replay::replay_write_command(uint64_t database, const CommandSpec& spec, Words words, uint64_t position,
                                          const What& what) {
  std::vector<std::string_view> argv(words.begin(), words.end());
  const std::string first(first_key(spec, argv)), objection = unsupported_reason(spec, words, position, first);
  words = omit_left_out_keys(left_out_, database, spec, std::move(words), objection);
  if (words.empty()) return {};
  if (plan_.emptied_document == EmptiedDocument::kKept && may_empty_document(words))
    words = json_delete_keeping_empty_root(words);
  argv.assign(words.begin(), words.end());
  const CommandSpec& sent = *find_command(argv[0]);
  // The survey has checked this too, but it may not have known the rules or the command's database.
  if (!following_.has_passed(position)) {
    CAIRN_TRY_VOID(following_.attach_database(target_database_of(database)));
    const Result<void> stays =
        following_.rules().check_stays_in_one_keyspace(target_database_of(database), sent, words);
    if (!stays) return with_context(stays.error(), what());
  }
  // Only the slot of the first key records the position. So a command that also uses other slots runs with nothing else
  // in flight.
  const std::string_view noting = first_key(sent, argv);
  bool alone = sent.place == CommandPlace::kScript || reads_by_pattern(sent);
  for_each_key(sent, argv,
               [&](std::string_view key) { alone = alone || sharding::key_slot(key) != sharding::key_slot(noting); });
  if (alone) CAIRN_TRY_VOID(target_.wait_for_all_replies());
  CAIRN_TRY_VOID(send_write_at_position(database, noting, position, words, what));
  return alone ? target_.wait_for_all_replies() : Result<void>();
}

Result<void> Replay::write_split_by_slot(const Command& command, const ReplayAction& replay_action, uint64_t position,
                                         const What& what) {
  const std::span<const std::string> words = command.words;
  const auto step = static_cast<size_t>(replay_action.spec->step);
  std::map<Place, std::vector<std::string>> parts;
  for (size_t at = 1; at < words.size(); at += step) {
    CAIRN_TRY(const Place place, place_of(replay_action.database, words[at]));
    std::vector<std::string>& part = parts.try_emplace(place, 1, words[0]).first->second;
    std::ranges::copy(words.subspan(at, step), std::back_inserter(part));
  }
  for (auto& [place, part] : parts)
    CAIRN_TRY_VOID(replay_write_command(replay_action.database, *replay_action.spec, std::move(part), position, what));
  return {};
}

// Moves or copies a key between keyspaces, which no single command can do. If the key has changed since, an earlier run
// has written the copy already, and the cluster skips this write.
Result<void> Replay::move_or_copy_across_keyspaces(const Command& command, const ReplayAction& replay_action,
                                                   uint64_t position, const What& what) {
  const bool moves = replay_action.kind == ReplayAction::Kind::kMove;
  const std::string &key = command.words[1], &copy = command.words[moves ? 1 : 2];
  const uint64_t other = replay_action.other.value_or(0);
  const std::string* known = left_out_.find_skip_reason(replay_action.database, key);
  const std::string reason =
      known != nullptr ? *known : unsupported_reason(*replay_action.spec, command.words, position, copy);
  if (moves) left_out_.remove(replay_action.database, key);
  reason.empty() ? left_out_.remove(other, copy) : left_out_.add(other, copy, reason);
  if (following_.has_passed(position)) return {};
  Words change{"DEL", copy};
  What failed = what;
  if (reason.empty()) {
    auto payload = following_.read_ignoring_expiry(target_database_of(replay_action.database), "DUMP", key);
    if (!payload && payload.error().code != ErrorCode::kUnsupported) return with_context(payload.error(), what());
    if (payload && payload->empty()) return {};
    if (payload && payload->size() > plan_.argument_bytes)
      payload = Error{ErrorCode::kUnsupported, "the value is longer than limits.value_max"};
    // The key may have grown too large only after an earlier run has carried it. Then the cluster skips the write.
    // Otherwise it refuses an empty payload.
    if (!payload) failed = [text = with_context(payload.error(), what()).message] { return text + "; so"; };
    CAIRN_TRY(const std::string expiry,
              following_.read_ignoring_expiry(target_database_of(replay_action.database), "PEXPIRETIME", key));
    change = {"RESTORE", copy,     expiry.starts_with('-') ? "0" : expiry, std::move(payload).value_or(""),
              "ABSTTL",  "REPLACE"};
  }
  CAIRN_TRY_VOID(send_write_at_position(other, copy, position, change, failed));
  CAIRN_TRY_VOID(target_.wait_for_all_replies());
  return moves
             ? send_write_at_position(replay_action.database, key, position, std::vector<std::string>{"DEL", key}, what)
             : Result<void>();
}

}  // namespace cairn::server::transfer
