#include "server/transfer/import_survey.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/ascii.h"
#include "base/checksum.h"
#include "server/commands/command.h"
#include "server/commands/dump/module_parts.h"
#include "server/commands/dump/rdb_value.h"
#include "server/commands/json/text_parser.h"
#include "server/commands/keys.h"
#include "server/commands/series/access.h"
#include "server/lua/vm/engine.h"
#include "server/lua/vm/shebang.h"
#include "server/resp/parser.h"
#include "server/transfer/cluster_sink.h"
#include "server/transfer/definitions.h"
#include "server/transfer/large_commands.h"
#include "sharding/slot.h"

namespace cairn::server::transfer {
namespace {
constexpr std::string_view kExistsAdvice =
    "exists in the cluster. --existing skip keeps what exists, and finishes an interrupted import; --existing replace "
    "overwrites it";

constexpr std::string_view kRuleApart = " between two slots of a keyspace without the sharding whole";

Error unsupported_import_error(std::string why) { return {ErrorCode::kUnsupported, std::move(why)}; }

// The cluster would refuse the second library only after the import has written keys, and replaced other libraries.
Result<void> check_function_names_differ(const LibraryTexts& libraries) {
  std::map<std::string, std::string> library_of;
  for (const auto& [name, text] : libraries) {
    for (const std::string& function : function_names_of(text)) {
      const auto [owner, is_new] = library_of.try_emplace(function, name);
      if (is_new) continue;
      if (owner->second == name) {
        return unsupported_import_error(
            fmt::format("the library {} has two functions named {} that differ only in case. Rename one",
                        quote_and_truncate_name(name), quote_and_truncate_name(function)));
      }
      return unsupported_import_error(fmt::format(
          "the libraries {} and {} would both have the function {}. Remove one with FUNCTION DELETE, or rename the "
          "function",
          quote_and_truncate_name(owner->second), quote_and_truncate_name(name), quote_and_truncate_name(function)));
    }
  }
  return {};
}

bool fits_target_size_limits(const Piece& piece, const TargetFacts& facts) {
  size_t longest = piece.key.name.size(), all = longest + piece.whole.size() + 16 * kItemBytes;
  for (const std::string& item : piece.value.items) {
    longest = std::max(longest, item.size());
    if (piece.whole.empty()) all += item.size() + kItemBytes;
  }
  if (piece.value.type == ValueType::kSeries) {  // Its labels and blocks are one argument.
    longest = std::max(longest, rdb::payload_for_appending_blocks(piece.value).size());
    if (piece.whole.empty()) all += longest;
  }
  if (longest > facts.argument_bytes) return false;
  const auto is_short = [&](const Request& command) { return command.bytes.size() <= facts.command_bytes; };
  // The estimate is generous. A piece near the limit goes without a transaction, so its exact size decides.
  return all <= facts.command_bytes ||
         (piece.whole.empty() && std::ranges::all_of(write_commands_for_piece(piece), is_short));
}

bool is_json_nested_too_deeply(const std::string& word) {
  if (std::cmp_less_equal(std::ranges::count_if(word, [](char c) { return c == '[' || c == '{'; }), json::kDepthMax))
    return false;
  const auto parsed = json::parse_json_text(word);
  return !parsed && parsed.error().message.contains(json::kTooDeep);
}

bool has_too_many_labels(std::span<const std::string> words) {
  const auto options = words.subspan(std::min<size_t>(words.size(), 2));
  auto at = std::ranges::find_if(options, [](const std::string& word) { return equals_ignoring_case(word, "LABELS"); });
  series::Labels labels;
  for (; options.end() - at > 2; at += 2) labels.push_back({at[1], at[2]});
  return !series::are_labels_within_limits(labels);
}
}  // namespace

const uint64_t* Plan::target_database_for(const Key& key) const {
  const auto found = databases.find(key.database);
  return found == databases.end() || left_out.contains(key.offset) ? nullptr : &found->second;
}

std::string Plan::unsupported_reason(const CommandSpec& spec, std::span<const std::string> words) const {
  if (has_too_many_arguments(words)) return fmt::format("more than a million arguments of {}", spec.name);
  const auto is_too_long = [&](const std::string& word) { return word.size() > argument_bytes; };
  if (std::ranges::any_of(words, is_too_long) || has_too_many_bytes(words, command_bytes))
    return fmt::format("an element above limits.value_max or limits.command_bytes, written by {}", spec.name);
  if ((spec.categories & kAclJson) != 0 && std::ranges::any_of(words.subspan(2), is_json_nested_too_deeply))
    return fmt::format("a JSON document with more than {} arrays and objects within each other", json::kDepthMax);
  if ((spec.categories & kAclTimeSeries) != 0 && (spec.flags & kTakesSamples) == 0 && has_too_many_labels(words))
    return "a time series with too many labels";
  if (!spec.name.starts_with("RESTORE") || words[3].empty()) return {};
  rdb::Input in(std::string_view{words[3]});
  const auto type = static_cast<rdb::Type>(in.u8());
  if (type == rdb::Type::kModule) return rdb::describe_module_if_unsupported(in.length());
  const std::string_view payload = words[3];
  const uint16_t version = Decoder(payload.substr(payload.size() - std::min(payload.size(), rdb::kFooterBytes))).u16();
  if (type < rdb::Type::kSeries && !rdb::is_known_type(type, version)) return rdb::describe_unknown_type(type, version);
  return type == rdb::Type::kArray ? std::string(kRedisArray) : "";
}

std::string Plan::unsupported_reason(const Command& definition) const {
  const std::string what = describe_index_or_rule(definition);
  if (!is_rule(definition)) return {};
  const std::string &source = definition.words[1], &destination = definition.words[2];
  if (left_out_keys.find_skip_reason(definition.database, source) != nullptr ||
      left_out_keys.find_skip_reason(definition.database, destination) != nullptr)
    return what + " with a key that is left out";
  const auto database = databases.find(definition.database);
  if (database == databases.end()) return what + " between keys that the source lacks";
  return can_have_compaction_rule(database->second, source, destination) ? "" : what + std::string(kRuleApart);
}

bool Plan::can_have_compaction_rule(uint64_t database, std::string_view source, std::string_view destination) const {
  return whole.contains(database) || sharding::key_slot(source) == sharding::key_slot(destination);
}

Result<void> Plan::check_definition_reply(const Command& definition, std::string_view reply) const {
  if (is_ok_or_harmless_schema_error(definition.words[0], reply)) return {};
  const std::string why = with_context(flatten_reply(reply).error(), describe_index_or_rule(definition)).message;
  if (!skips_unsupported) return unsupported_import_error(why + ". --skip-unsupported leaves it out");
  warn("left out: " + why);
  return {};
}

bool expiry_reply_means_key_exists(std::string_view expiry) {
  return expiry != ":-2\r\n" && !expiry.substr(1).starts_with(kUnfinished);
}

Result<void> check_target_eviction_disabled(Target& target, const Plan& plan) {
  std::set<uint64_t> numbers;
  for (const auto& [from, to] : plan.databases) numbers.insert(to);
  for (const auto& [ruled, through] : plan.ruled) numbers.insert(ruled);
  for (const uint64_t number : numbers) {
    const Result<std::string> info = target.send_and_await_reply(number, {"INFO", "memory"});
    // The check is skipped if the user may not run INFO.
    if (!info || !info->contains("\nmaxmemory_policy:")) continue;
    if (info->contains("\nmaxmemory:0\r") || info->contains("\nmaxmemory_policy:noeviction\r")) continue;
    return Error{ErrorCode::kInUse, fmt::format("database {} of the cluster evicts keys; give it the maxmemory-policy "
                                                "noeviction until the import has ended",
                                                number)};
  }
  return {};
}

Result<void> ImportSurvey::take_key_piece(const Piece& piece) {
  const Key& key = piece.key;
  if (plan_.left_out.contains(key.offset)) return {};
  if (!plan_.databases.contains(key.database)) CAIRN_TRY_VOID(validate_and_map_database(key.database));
  // No piece has so many items, unless they belong to one entry of a stream. XADD has three more words.
  if (std::cmp_greater(piece.value.items.size() + 3, ParserLimits().arguments_max))
    return skip_or_reject_unsupported(&key, "a stream entry with more than a million fields and values");
  // The id of a resumable import must differ from that of a release that wrote such a string with one command.
  if (piece.value.bitmap_bytes != 0 && piece.whole.empty()) plan_.digest = hash64(key.name, plan_.digest);
  if (!fits_target_size_limits(piece, facts_)) {
    return skip_or_reject_unsupported(
        &key,
        fmt::format("an element above limits.value_max or limits.command_bytes in a {}", to_string(piece.value.type)));
  }
  if (!piece.last) return {};
  plan_.names_digest = hash64(key.name, plan_.names_digest);
  CAIRN_TRY_VOID(check_key_against_prefix_rules(key));
  if (piece.value.type == ValueType::kStream && piece.whole.empty()) CAIRN_TRY_VOID(plan_stream_groups_import(piece));
  if (plan_.left_out.contains(key.offset)) return {};
  const bool due = is_due(key.expire_ms, clock_);
  ++(due ? plan_.due : plan_.keys);
  return due || choices_.existing != Existing::kFail || empty_.contains(key.database) ? Result<void>()
                                                                                      : check_key_absent_in_target(key);
}

Result<void> ImportSurvey::plan_stream_groups_import(const Piece& last_piece) {
  const rdb::Value& stream = last_piece.value;
  const size_t bytes_max = std::min(facts_.argument_bytes, facts_.command_bytes / 8 * 7);
  const bool suits_xsetid = stream.added >= last_piece.elements_so_far() && stream.added <= INT64_MAX &&
                            stream.highest_deleted <= stream.last_id;
  if (std::string groups = rdb::empty_stream_with_groups_payload(stream.groups);
      suits_xsetid && groups.size() <= bytes_max) {
    plan_.groups[last_piece.key.offset] = std::move(groups);
    return {};
  }
  const auto is_too_large = [&](const std::string& payload) { return payload.size() > bytes_max; };
  if (std::ranges::none_of(rdb::stream_metadata_restore_payloads(stream, plan_.piece_bytes), is_too_large)) return {};
  return skip_or_reject_unsupported(&last_piece.key,
                                    "a group and a consumer whose names together exceed limits.value_max");
}

Result<void> ImportSurvey::check_command_and_extend_plan(const Command& command, const ReplayAction& replay_action) {
  if (replay_action.kind == ReplayAction::Kind::kUnknown) {
    if (replay_action.named_keys.empty() && !can_omit_by_name(command.words)) {
      return unsupported_import_error(command.describe_with_location() +
                                      " is one that Cairn cannot take. It cannot be left out, because its keys are "
                                      "unknown. Import an RDB file that was saved after it");
    }
    if (!choices_.skip_unsupported)
      return unsupported_import_error(command.describe_with_location() +
                                      " is one that Cairn cannot take. --skip-unsupported leaves it out");
    warn("left out: the command " + quote_and_truncate_name(command.words[0]));
    // The import deletes the keys that such a command may have changed.
    const bool deletes = !replay_action.named_keys.empty() || ascii_lower(command.words[0]).starts_with("json.");
    return deletes && !plan_.databases.contains(command.database) ? validate_and_map_database(command.database)
                                                                  : Result<void>();
  }
  const bool has_keys = replay_action.kind > ReplayAction::Kind::kSwap;
  const std::string objection =
      replay_action.spec != nullptr ? plan_.unsupported_reason(*replay_action.spec, command.words) : "";
  if (replay_action.spec != nullptr && !objection.empty() && !(has_keys && choices_.skip_unsupported)) {
    const std::vector<std::string_view> argv(command.words.begin(), command.words.end());
    const std::string key =
        has_keys ? " for the key " + quote_and_truncate_name(first_key(*replay_action.spec, argv)) : "";
    return unsupported_import_error(fmt::format("{}{} has {}, which Cairn cannot take{}",
                                                command.describe_with_location(), key, objection,
                                                has_keys ? ". --skip-unsupported leaves its keys out" : ""));
  }
  if (replay_action.kind < ReplayAction::Kind::kFlush) return {};
  for (const uint64_t database : {replay_action.database, replay_action.other.value_or(replay_action.database)}) {
    if (!plan_.databases.contains(database)) CAIRN_TRY_VOID(validate_and_map_database(database));
  }
  if (replay_action.kind == ReplayAction::Kind::kApply && !choices_.only_compares) {
    const Result<void> stays = plan_.rules.check_stays_in_one_keyspace(plan_.databases.at(replay_action.database),
                                                                       *replay_action.spec, command.words);
    if (!stays) return with_context(stays.error(), command.describe_with_location());
  }
  if (plan_.emptied_document == EmptiedDocument::kUnknown && may_empty_document(command.words))
    warn("the source does not state its version, so JSON.DEL deletes a document with its last item, as in Redis 8");
  return is_rule(command) ? check_rule_keys_are_colocated(command) : Result<void>();
}

Result<void> ImportSurvey::check_rule_keys_are_colocated(const Command& rule) {
  if (plan_.can_have_compaction_rule(plan_.databases.at(rule.database), rule.words[1], rule.words[2])) return {};
  return skip_or_reject_unsupported(nullptr, describe_index_or_rule(rule).append(kRuleApart));
}

Result<void> ImportSurvey::take_command(const Command& command) {
  const ReplayAction replay_action = replay_action_of(command);
  ++plan_.commands;
  for (const std::string& word : command.words) plan_.digest = hash64(word, plan_.digest + command.database);
  const auto first_number = [&](uint64_t database) -> uint64_t& {
    return swapped_.try_emplace(database, database).first->second;
  };
  if (replay_action.kind == ReplayAction::Kind::kSwap)
    std::swap(first_number(replay_action.database), first_number(replay_action.other.value_or(0)));
  CAIRN_TRY_VOID(check_command_and_extend_plan(command, replay_action));
  if (ascii_lower(command.words[0]).starts_with("fcall")) is_after_fcall_ = true;
  if (!changes_libraries(command, replay_action)) return {};
  const Result<void> applied = apply_to_planned_libraries(command.words);
  return applied ? applied : with_context(applied.error(), command.describe_with_location());
}

// A file's FUNCTION commands change only the plan, and the import loads what is left after the last one. If it replayed
// them, a run that resumes could not tell its own libraries from an application's, and would delete those.
// Redis logs the writes of a function instead of its call, so only a file from elsewhere could need an earlier text.
Result<void> ImportSurvey::apply_to_planned_libraries(std::span<const std::string> words) {
  if (std::exchange(is_after_fcall_, false)) called_libraries_ = plan_.libraries;
  CAIRN_TRY(const LibraryTexts loaded, libraries_loaded_by(words));
  if (flushes_libraries(words)) plan_.libraries.clear();
  if (equals_ignoring_case(words[1], "DELETE")) plan_.libraries.erase(words[2]);
  for (const auto& [name, text] : loaded) plan_.libraries[name] = text;
  if (std::ranges::includes(plan_.libraries, called_libraries_)) return {};
  return unsupported_import_error(
      "it changes a library after an FCALL. Load the file into Redis, and import an RDB file of that server");
}

Result<void> ImportSurvey::take_definition(const Command& definition) {
  if (!plan_.databases.contains(definition.database) && !is_rule(definition))
    CAIRN_TRY_VOID(validate_and_map_database(definition.database));
  const std::string objection = plan_.unsupported_reason(definition);
  return objection.empty() ? Result<void>() : skip_or_reject_unsupported(nullptr, objection);
}

// Fetches the cluster's prefix rules. If the user may not list them, none are assumed.
Result<void> ImportSurvey::fetch_prefix_rules() {
  Result<PrefixRules> rules = PrefixRules::fetch(target_);
  if (!rules && rules.error().code != ErrorCode::kUnsupported) return rules.error();
  if (rules) plan_.rules = std::move(*rules);
  return {};
}

Result<void> ImportSurvey::check_key_against_prefix_rules(const Key& key) {
  const uint64_t named = plan_.databases.at(key.database), holder = plan_.rules.holder_of(named, key.name);
  if (named != 0 && plan_.rules.holder_of(0, key.name) == named) ruled_directly_.insert(named);
  if (holder == named || diverted_.contains(holder)) return {};
  diverted_[holder] = key.describe_with_location();
  plan_.diverted.insert(holder);
  const auto keyspace = facts_.keyspaces.find(holder);
  if (choices_.only_compares || keyspace == facts_.keyspaces.end() || !keyspace->second.convergent) return {};
  return unsupported_import_error(fmt::format("a rule gives {} to keyspace {}, which is eventually consistent",
                                              key.describe_with_location(), keyspace->second.name));
}

Result<void> ImportSurvey::validate_and_map_database(uint64_t database) {
  if (plan_.databases.empty() && facts_.keyspaces.size() != 1) CAIRN_TRY_VOID(fetch_prefix_rules());
  const auto chosen = choices_.databases.find(database);
  const uint64_t number = chosen == choices_.databases.end() ? database : chosen->second;
  const auto wrong = [&](std::string_view why) {
    return unsupported_import_error(fmt::format(
        "database {0} would go to keyspace {1}, {2}. Name another one with --db {0}=NAME", database, number, why));
  };
  for (const auto& [other, taken] : plan_.databases) {
    if (taken == number) return wrong(fmt::format("as database {} does", other));
  }
  // The load may be an earlier run of this import.
  Request count{.accepts_loading = !choices_.only_compares};
  const auto size = target_.send_and_await_reply(number, std::move(count.add_command({"DBSIZE"})));
  if (!size) return size.error().code == ErrorCode::kNotFound ? wrong("which the cluster lacks") : size.error();
  // A keyspace that does not exist yet will be like that of database 0.
  const auto keyspace = facts_.keyspaces.find(facts_.keyspaces.contains(number) ? number : 0);
  if (!choices_.only_compares && keyspace != facts_.keyspaces.end() && keyspace->second.convergent)
    return wrong("which is eventually consistent");
  // Prefix rules may send keys of database 0 to other keyspaces, and DBSIZE does not count those.
  const bool lends_prefixes = number == 0 && facts_.keyspaces.size() != 1;
  if (*size == ":0\r\n" && !lends_prefixes) empty_.insert(database);
  plan_.databases[database] = number;
  if (facts_.whole.contains(facts_.keyspaces.contains(number) ? number : 0)) plan_.whole.insert(number);
  for (const uint64_t holder : plan_.rules.holders_behind(number)) plan_.ruled[holder] = number;
  return {};
}

Result<void> ImportSurvey::check_key_absent_in_target(const Key& key) {
  Request request;
  request.add_command({"PEXPIRETIME", key.name}).done = [key](std::string_view reply,
                                                              bool /*repeated*/) -> Result<void> {
    if (reply.starts_with('-')) return with_context(flatten_reply(reply).error(), key.describe_with_location());
    if (expiry_reply_means_key_exists(reply))
      return unsupported_import_error(fmt::format("{} {}", key.describe_with_location(), kExistsAdvice));
    return {};
  };
  return target_.send(plan_.databases[key.database], std::move(request));
}

Result<void> ImportSurvey::take_script_or_library(Code kind, std::string_view text) {
  if (text.size() > facts_.argument_bytes)
    return skip_or_reject_unsupported(nullptr, "a script or library above limits.value_max");
  if (kind == Code::kScript) {
    plan_.scripts.emplace_back(text);
    return {};
  }
  const auto library = lua::load_library_for_validation(text);
  if (!library)
    return skip_or_reject_unsupported(nullptr,
                                      fmt::format("a library that does not load ({})", library.error().message));
  plan_.libraries[library->name] = lua::without_byte_order_mark(text);
  return {};
}

Result<void> ImportSurvey::skip_or_reject_unsupported(const Key* key, const std::string& what) {
  if (!choices_.skip_unsupported) {
    return unsupported_import_error(
        fmt::format("{} holds {}, which Cairn cannot take. --skip-unsupported leaves it out",
                    key != nullptr ? key->describe_with_location() : "the source", what));
  }
  if (key == nullptr) warn("left out: " + what);
  if (key == nullptr || !plan_.left_out.insert(key->offset).second) return {};
  plan_.left_out_keys.add(key->database, key->name, what);
  // A comparison looks whether the cluster lacks the key. A database that has no other keys need not exist there.
  if (!plan_.databases.contains(key->database)) (void)validate_and_map_database(key->database);
  return {};
}

Result<Plan> ImportSurvey::validate_and_take_plan() {
  CAIRN_TRY_VOID(target_.wait_for_all_replies());
  for (const auto& [database, number] : plan_.databases) {
    plan_.ruled.erase(number);
    // An export has the keys of a keyspace in two databases, but no name can be in both.
    if (!diverted_.contains(number) || !ruled_directly_.contains(number)) continue;
    return unsupported_import_error(fmt::format(
        "a rule gives {} to keyspace {}, where database {} would go too. Name another one with --db {}=NAME",
        diverted_[number], number, database, database));
  }
  // Keys are written directly to the database in which they end up after the last SWAPDB.
  for (const auto at_end = plan_.databases; const auto& [last, first] : swapped_)
    plan_.databases[first] = at_end.at(last);
  CAIRN_TRY_VOID(check_libraries_absent_in_target());
  return std::move(plan_);
}

// A library with the source's text is no obstacle, because an earlier run of the import may have loaded it.
Result<void> ImportSurvey::check_libraries_absent_in_target() {
  if (plan_.libraries.empty() || choices_.only_compares) return {};
  CAIRN_TRY(const LibraryTexts present, fetch_function_libraries(target_));
  for (const auto& [name, text] : present) {
    if (!plan_.libraries.contains(name) || plan_.libraries.at(name) == text) continue;
    if (choices_.existing_libraries == Existing::kReplace) {
      plan_.replaced_libraries.insert(hash64(text));
    } else if (choices_.existing_libraries == Existing::kSkip) {
      if (is_after_fcall_ || called_libraries_.contains(name)) {
        return unsupported_import_error(
            fmt::format("another library {} exists in the cluster, and the file's FCALL may need its own. --existing "
                        "replace loads it",
                        quote_and_truncate_name(name)));
      }
      warn("another library of the same name is kept: " + name);
      plan_.libraries.erase(name);
    } else {
      return unsupported_import_error(
          fmt::format("another library {} {}", quote_and_truncate_name(name), kExistsAdvice));
    }
  }
  LibraryTexts after_import = plan_.libraries;
  after_import.insert_range(present);
  return check_function_names_differ(after_import);
}

}  // namespace cairn::server::transfer
