#include "server/session/hub.h"

#include <algorithm>

#include "server/commands/acl/user_table.h"
#include "server/commands/databases.h"
#include "server/resp/number.h"
#include "server/session/session.h"
#include "server/session/users/access_guard.h"

namespace cairn::server {

bool has_databases(const CommandSink& sink) { return sink.whole(); }

acl::NodePasswords node_passwords(CommandSink& sink) {
  return {sink.requirepass(), sink.hub().settings.second_password};
}

AccessGuard guard_of(ClientState& client, CommandSink& sink) {
  return {client, sink.hub().users, sink.hub().keyspaces, node_passwords(sink)};
}

bool has_lazy_keyspaces(CommandSink& sink) { return sink.hub().keyspaces.known && !sink.whole(); }

std::optional<Selection> find_selection(CommandSink& sink, std::string_view text) {
  int64_t number = 0;
  if (!parse_integer(text, number) || number < 0 || number > INT32_MAX) return std::nullopt;
  if (number == 0 || (number < kDatabases && has_databases(sink)))
    return Selection{static_cast<uint32_t>(number), {}, static_cast<uint8_t>(number)};
  const auto& known = sink.hub().keyspaces.by_number;
  const auto found = known.find(static_cast<uint32_t>(number));
  if (found != known.end()) return Selection{found->first, found->second};
  if (number >= kDatabases || !has_lazy_keyspaces(sink)) return std::nullopt;
  return Selection{static_cast<uint32_t>(number), placeholder_keyspace(static_cast<uint32_t>(number))};
}

Result<Parameters::Storing> FixedParameters::set(const Changes& changes, bool /*can_wait*/) {
  for (const auto& [name, value] : changes) {
    if (!values_.contains(name)) {
      return Error{ErrorCode::kInvalidArgument,
                   "Unknown option or number of arguments for CONFIG SET - '" + name + "'"};
    }
  }
  return Error{ErrorCode::kInvalidArgument, "CONFIG SET failed (possibly related to argument '" + changes[0].first +
                                                "') - can't set immutable config"};
}

Result<void> FixedParameters::rewrite() {
  return Error{ErrorCode::kInvalidArgument, "The server is running without a config file"};
}

void SessionHub::set_settings(const SharedSettings& changed) {
  settings = changed;
  users.set_staleness_limit(settings.users_staleness_max);
  if (users.has_staleness_limit() && users.store != nullptr) users.store->user_table_freshness();  // Begins the lease.
  slow_log.shorten(settings.slowlog_max_len);
}

void SessionHub::add(Session& session) { census.add(session.id(), session); }

void SessionHub::remove(uint64_t id) {
  census.remove(id);
  local_owners_.erase(id);
  listeners.forget(id);
}

void SessionHub::recount(const Session& session) {
  ClientCensus::States states;
  states[ClientCensus::kBlocked] = session.blocked();
  states[ClientCensus::kPostponed] = session.postponed();
  states[ClientCensus::kSubscribed] = session.client().subscribed;
  states[ClientCensus::kWatching] = !session.client().transaction.watched().empty();
  census.report(session.id(), states);
}

void SessionHub::deliver(uint64_t id, uint64_t sequence, std::string_view reply, Instant at) {
  Session* session = find(id);
  if (session == nullptr) return;
  session->deliver(sequence, reply, at);
  notify_owner(id);
}

void SessionHub::go_on_with_queued(uint64_t id) {
  Session* session = find(id);
  if (session == nullptr) return;
  session->go_on_with_queued();
  notify_owner(id);
}

Session* SessionHub::find(uint64_t id) const {
  const auto found = sessions().find(id);
  return found == sessions().end() ? nullptr : found->second;
}

std::vector<Session*> SessionHub::in_order() const {
  std::vector<Session*> out;
  for (const auto& [id, session] : sessions()) out.push_back(session);
  std::sort(out.begin(), out.end(), [](const Session* a, const Session* b) { return a->id() < b->id(); });
  return out;
}

void SessionHub::script_has_run(std::string_view calls) {
  const ScriptCommandStats script = ScriptCommandStats::decode(calls);
  if (stats != nullptr) stats->count_script_calls(script);
  if (script.reads) listeners.tracking.track_script_reads(*script.reads);
  for (const auto& [reason, object] : script.denials.each)
    note_denial({reason, "lua", object, script.denials.user, {}}, find(script.denials.session));
}

void SessionHub::follow_users() {
  for (Session* session : in_order()) {
    if (session->login().follow_users()) notify_owner(session->id());
  }
}

void SessionHub::note_denial(DenialLog::Entry entry, const Session* session) {
  const bool login = entry.reason == "auth";
  (login ? users.failed_logins : users.denials).add();
  if (users.audit) {
    // What names no user may be a password in the wrong place.
    const bool known = users.table()->find(entry.user) != nullptr;
    const std::string object = login ? "" : entry.reason + " " + entry.object;
    users.audit({login ? "login" : "denial", known ? std::string_view(entry.user) : "(unknown)",
                 session != nullptr ? std::string_view(session->client().peer_address) : "", object,
                 login ? "WRONGPASS" : "NOPERM"});
  }
  if (session == nullptr) return;
  entry.client = session->client_line();
  entry.at = session->now();
  users.log.add(std::move(entry));
}

void SessionHub::pause(PauseMode mode, Instant until, Instant now) {
  const bool looser = mode < pause_.mode;
  pause_.mode = mode;
  ++pause_.number;
  if (run_after) {
    run_after(until - std::min(now, until), [this, number = pause_.number] {
      if (number == pause_.number) unpause();
    });
  }
  if (looser) resume_postponed();  // what only the stricter pause held back
}

void SessionHub::unpause() {
  if (pause_.mode == PauseMode::kNone) return;
  pause_.mode = PauseMode::kNone;
  ++pause_.number;
  resume_postponed();
}

void SessionHub::resume(uint64_t id) const {
  Session* session = find(id);
  if (session == nullptr) return;
  session->resume();
  notify_owner(id);
}

void SessionHub::resume_postponed() {
  for (Session* session : in_order()) {
    if (!session->postponed()) continue;
    session->resume();
    notify_owner(session->id());
  }
}

}  // namespace cairn::server
