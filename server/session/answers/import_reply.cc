// The subcommands of CAIRN.IMPORT that list and change which keyspace is assigned to which import.
#include <algorithm>

#include "consensus/protocol.h"
#include "server/commands/databases.h"
#include "server/commands/dump/load_marks.h"
#include "server/commands/import.h"
#include "server/commands/rows/level.h"
#include "server/resp/messages.h"
#include "server/session/connection_commands.h"

namespace cairn::server {
namespace {
constexpr size_t kImportIdBytesMax = 128;
constexpr std::string_view kRestoreWrites = "-ERR a restore writes to the keyspace\r\n";
constexpr ClusterWideValues::Name kLoadMarks{kLoadMarksRow};

// `edit` returns an error, or nothing.
void edit_cluster_import_table(SessionHub& hub, std::function<std::string(Imports&)> edit, ReplyDone done) {
  const auto change = [edit = std::move(edit)](std::string_view row) -> Result<std::string> {
    Imports imports = decode_imports(row);
    if (std::string error = edit(imports); !error.empty()) return Error{ErrorCode::kInvalidArgument, std::move(error)};
    return encode_imports(imports);
  };
  hub.shared->change(ClusterWideValues::Name::kImports, change, std::move(done));
}

// For each database: its number, the number of its keyspace, and the id of its import or an empty text.
std::string encode_import_list_reply(CommandSink& sink) {
  const KeyspaceChoices& choices = sink.hub().keyspaces;
  std::map<uint32_t, KeyspaceId> all = choices.by_number;
  for (uint32_t number = 0; number < (has_databases(sink) ? kDatabases : 1U); ++number) all[number] = {};
  std::string text;
  RespWriter reply(text, 2);
  reply.array(all.size());
  for (const auto& [number, keyspace] : all) {
    const auto followed = choices.imports.find(keyspace);
    reply.array(3);
    reply.integer(number);
    reply.integer(is_default(keyspace) ? 0 : number);
    reply.bulk(followed != choices.imports.end() ? followed->second : "");
  }
  return text;
}

// For each prefix rule, a longer one behind the one that it refines: the prefix, and the numbers of its two keyspaces.
void write_prefix_rules(const KeyspaceChoices& choices, RespWriter& reply) {
  reply.array(choices.rules.size());
  for (const KeyspaceChoices::Rule& rule : choices.rules) {
    reply.array(3);
    reply.bulk(rule.prefix);
    for (const KeyspaceId keyspace : {rule.from, rule.to}) {
      const auto found = std::ranges::find(choices.by_number, keyspace, [](const auto& one) { return one.second; });
      reply.integer(found != choices.by_number.end() ? found->first : 0);
    }
  }
}

bool follows_restore(const SessionHub& hub, KeyspaceId keyspace) {
  const auto followed = hub.keyspaces.imports.find(keyspace);
  return followed != hub.keyspaces.imports.end() && followed->second.starts_with(kRestoreIdPrefix);
}

bool follows_import(const SessionHub& hub, KeyspaceId keyspace, std::string_view id) {
  const auto followed = hub.keyspaces.imports.find(keyspace);
  return followed != hub.keyspaces.imports.end() && followed->second == id;
}

// Only an import with an undo log may load a partial keyspace again. The undo of any other would empty it.
bool has_undo_log(std::string_view id) {
  return id.starts_with(kLoadIdPrefix) && id.substr(kLoadIdPrefix.size()).starts_with(kMergingImportPrefix);
}

// A restore may have raised its fence while the import took the keyspace. The import has written nothing there, so it
// leaves without an undo, which would delete the restored keys.
void leave_if_restore_has_begun(SessionHub& hub, KeyspaceId keyspace, const std::string& id, const ReplyDone& done) {
  hub.shared->refresh_keyspaces([&hub, keyspace, id, done](std::string_view reply) {
    if (reply.starts_with('-') || !follows_restore(hub, keyspace)) return done(reply);
    const auto leave = [keyspace, id](Imports& imports) {
      if (const auto own = imports.find(keyspace); own != imports.end() && own->second == id) imports.erase(own);
      return "";
    };
    edit_cluster_import_table(hub, leave, [done](std::string_view /*reply*/) { done(kRestoreWrites); });
  });
}

void assign_database_to_import(CommandSink& sink, const std::string& id, const std::string& database,
                               const ReplyDone& done) {
  const std::optional<Selection> selected = find_selection(sink, database);
  if (!selected) return done(error_reply(kNoSuchDatabase));
  const KeyspaceId keyspace = selected->keyspace;
  SessionHub& hub = sink.hub();
  if (is_placeholder_keyspace(keyspace)) {
    return hub.shared->create_keyspace_for_database(
        selected->number, [&sink, id, database, done](std::string_view reply) {
          reply.starts_with('-') ? done(reply) : assign_database_to_import(sink, id, database, done);
        });
  }
  // The import of an RDB file sends ordinary commands, and keeps no position in a slot.
  const bool replays = !name_in_import_id(id).starts_with(kFileImportPrefix);
  if ((replays && is_ordered(keyspace)) || consensus::is_convergent(keyspace))
    return done("-ERR an ordered or convergent keyspace cannot follow an import\r\n");
  if (replays && std::ranges::count(hub.keyspaces.with_feed, keyspace) != 0)
    return done("-ERR a keyspace with a feed cannot follow an import\r\n");
  if (const auto& moving = hub.keyspaces.moving; moving && (moving->source == keyspace || moving->target == keyspace))
    return done("-ERR a keyspace cannot follow an import while a job moves its keys\r\n");
  // The importer attaches these keyspaces next. It should learn before it has closed this one that they cannot follow.
  const auto cannot_follow = [&](const KeyspaceChoices::Rule& rule) {
    return hub.keyspaces.keyspace_of(*selected, rule.prefix) == rule.to &&
           (is_ordered(rule.to) || consensus::is_convergent(rule.to) ||
            std::ranges::count(hub.keyspaces.with_feed, rule.to) != 0);
  };
  if (replays && std::ranges::any_of(hub.keyspaces.rules, cannot_follow))
    return done(
        "-ERR a prefix rule gives keys to a keyspace that cannot follow an import, because it is ordered or "
        "convergent, or has a feed\r\n");
  if (follows_restore(hub, keyspace)) return done(kRestoreWrites);
  if (follows_import(hub, keyspace, kPartialLoadId) && !has_undo_log(id))
    return done("-ERR a recovery has left the keyspace partial; `cairnd status` says what to do\r\n");
  const auto edit = [=](Imports& imports) {
    return imports.emplace(keyspace, id).first->second == id ? "" : "ERR the keyspace follows another import";
  };
  edit_cluster_import_table(hub, edit, [&hub, keyspace, id, done](std::string_view reply) {
    reply.starts_with('-') ? done(reply) : leave_if_restore_has_begun(hub, keyspace, id, done);
  });
}

// With an empty `new_id` the import ends.
void rename_or_end_import(SessionHub& hub, const std::string& id, const std::string& new_id, ReplyDone done) {
  const auto change = [=](std::string_view row) -> Result<std::string> {
    return rename_import_in_row(row, id, new_id);
  };
  hub.shared->change(ClusterWideValues::Name::kImports, change, std::move(done));
}

// A node that misses the new fence could otherwise become a leader, and serve the keys that the import writes next.
ReplyDone storing_fence_first(SessionHub& hub, const std::string& id, ReplyDone done) {
  return [&hub, id, done = std::move(done)](std::string_view reply) {
    reply.starts_with('-') ? done(reply) : hub.shared->store_fence(id, done);
  };
}

// The last fence of a load tells a recovery which ranges have all its writes.
void finish_load(SessionHub& hub, const std::string& id, const std::string& new_id, const ReplyDone& done) {
  const auto open = [&hub, id](std::string_view row) -> Result<std::string> {
    LoadMarks marks = LoadMarks::decode(row);
    for (const auto& [keyspace, followed] : hub.keyspaces.imports) {
      if (followed == id) marks.open_if_reloaded(keyspace);
    }
    return marks.encode();
  };
  const ReplyDone rename = [&hub, id, new_id, done](std::string_view reply) {
    reply.starts_with('-') ? done(reply) : rename_or_end_import(hub, id, new_id, done);
  };
  hub.shared->store_fence(id, [&hub, id, open, rename](std::string_view reply) {
    const bool may_open = has_undo_log(id) && !LoadMarks::partial_keyspaces_in(hub.shared->value(kLoadMarks)).empty();
    reply.starts_with('-') || !may_open ? rename(reply) : hub.shared->change(kLoadMarks, open, rename);
  });
}

// This succeeds for a keyspace that is open, because the command may be sent twice.
void accept_partial_keyspace(CommandSink& sink, const std::string& database, ReplyDone done) {
  const std::optional<Selection> selected = find_selection(sink, database);
  if (!selected) return done(error_reply(kNoSuchDatabase));
  const auto accept = [&hub = sink.hub(), keyspace = selected->keyspace](std::string_view row) -> Result<std::string> {
    LoadMarks marks = LoadMarks::decode(row);
    if (marks.partial.erase(keyspace) != 0 && !follows_import(hub, keyspace, kPartialLoadId))
      return Error{ErrorCode::kInUse, "ERR a restore or an import is loading the keyspace"};
    return marks.encode();
  };
  sink.hub().shared->change(kLoadMarks, accept, std::move(done));
}

void change_import(CommandSink& sink, const std::vector<std::string>& words, ReplyDone done) {
  SessionHub& hub = sink.hub();
  const std::string &action = words[1], &id = words[2];
  if (equals_ignoring_case(action, "ACCEPT")) return accept_partial_keyspace(sink, words[2], std::move(done));
  const bool is_loading = id.starts_with(kLoadIdPrefix);
  if (equals_ignoring_case(action, "END"))
    return is_loading ? finish_load(hub, id, "", done) : rename_or_end_import(hub, id, "", std::move(done));
  if (equals_ignoring_case(action, "ABORT"))
    return rename_or_end_import(hub, id, import_id_after_abort(id), std::move(done));
  if (equals_ignoring_case(action, "FOLLOW")) {
    const bool is_claim = id.starts_with(kClaimIdPrefix) && sink.level() >= kLoadsLevel;
    if (is_claim || is_loading || id.starts_with(kFileImportPrefix))
      done = storing_fence_first(hub, id, std::move(done));
    return assign_database_to_import(sink, id, words[3], done);
  }
  if (is_loading && !words[3].starts_with(kLoadIdPrefix)) return finish_load(hub, id, words[3], done);
  if (words[3].starts_with(kLoadIdPrefix) && !is_loading) done = storing_fence_first(hub, words[3], std::move(done));
  rename_or_end_import(hub, id, words[3], std::move(done));
}
}  // namespace

void answer_import(const ConnectionCall& call) {
  const Argv argv = call.argv;
  const auto is = [&](std::string_view action, size_t words) {
    return argv.size() == words && equals_ignoring_case(argv[1], action);
  };
  if (call.late == nullptr || call.hub.shared == nullptr)
    return call.reply.error("ERR CAIRN.IMPORT cannot be part of a transaction");
  if (is("RULES", 2)) return write_prefix_rules(call.hub.keyspaces, call.reply);
  if (is("LIST", 2)) {
    return call.answer_later([&sink = call.sink](ReplyDone done) {
      sink.hub().shared->refresh_keyspaces([&sink, done = std::move(done)](std::string_view reply) {
        reply.starts_with('-') ? done(reply) : done(encode_import_list_reply(sink));
      });
    });
  }
  if (!is("FOLLOW", 4) && !is("RENAME", 4) && !is("END", 3) && !is("ABORT", 3) && !is("AS", 3) && !is("ACCEPT", 3))
    return call.reply.error(kSyntaxError);
  const auto is_odd = [](std::string_view word) { return word.empty() || word.size() > kImportIdBytesMax; };
  if (std::ranges::any_of(argv.subspan(2), is_odd)) return call.reply.error("ERR an import's id has 1 to 128 bytes");
  if (std::ranges::any_of(argv.subspan(2), [](std::string_view id) { return id.starts_with(kRestoreIdPrefix); }))
    return call.reply.error("ERR that is the id of a restore, which `cairnd job cancel` ends");
  if (std::ranges::count(argv.subspan(2), kPartialLoadId) != 0)
    return call.reply.error("ERR that is the id of a partial keyspace, which CAIRN.IMPORT ACCEPT opens");
  if (is("AS", 3)) {
    call.client.import = import_number(argv[2]);
    return call.reply.ok();
  }
  const auto is_new_kind = [](std::string_view id) {
    return id.starts_with(kLoadIdPrefix) || id.starts_with(kFileImportPrefix);
  };
  if (call.sink.level() < kLoadsLevel && (is("ABORT", 3) || std::ranges::any_of(argv.subspan(2), is_new_kind)))
    return call.reply.error(needs_level("an import that can be undone", kLoadsLevel));
  call.answer_later([&sink = call.sink, words = std::vector<std::string>(argv.begin(), argv.end())](ReplyDone done) {
    change_import(sink, words, std::move(done));
  });
}

}  // namespace cairn::server
