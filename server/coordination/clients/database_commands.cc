#include "server/coordination/clients/database_commands.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/call/internal_commands.h"
#include "server/call/outcome.h"
#include "server/cluster/state/key_move.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/acl/user.h"
#include "server/commands/databases.h"
#include "server/commands/generic/ordered_page.h"
#include "server/commands/keyspaces/known_fences.h"
#include "server/commands/rows/feed.h"
#include "server/commands/scripting/keyless_commands.h"
#include "server/coordination/clients/database_walk.h"
#include "server/coordination/transactions/transaction_step_sender.h"
#include "server/resp/messages.h"
#include "server/session/session.h"
#include "sharding/slot.h"

namespace cairn::server {

// Each page is requested in its own iteration of the event loop. Pages need no ordering with other commands, because
// the connection sends nothing more until it has the reply.
RangeWalk::Ask DatabaseCommands::page_asker(const ReplyTarget& client, Lister lister) {
  return [this, client, lister](const CommandCall& page, ReplyDone next) {
    loop_.run_later([this, client, lister, command = OwnedCommand(page), next = std::move(next)] {
      std::vector<std::string_view> argv;
      CommandCall sent = command.call(argv);
      const bool is_page = sent.spec == &kScanRangeCommand || sent.spec == &kOrderedPageCommand;
      const std::string fences = is_page ? known_fences_word(sent.place.keyspace, lister) : "";
      if (!fences.empty()) argv.push_back(fences);
      sent.argv = argv;
      if (lister == Lister::kNodeDuringLoad) {
        sent.spec = &page_command_for_load(*sent.spec);
        if (sent.spec != command.spec()) argv.front() = sent.spec->name;
      }
      router_.ask(sent, [this, client, next](std::string_view reply) {
        if (router_.awaited(client)) next(reply);
      });
    });
  };
}

std::string DatabaseCommands::known_fences_word(KeyspaceId keyspace, Lister lister) const {
  if (node_.level() < kDatabaseZeroLevel || (lister != Lister::kDatabase && !is_default(keyspace))) return {};
  const std::string all_prefixes[1];
  const std::span<const std::string> known =
      lister >= Lister::kNode ? all_prefixes : known_fences_of(*hub_.keyspaces.known_fences, keyspace);
  return known.empty() && is_default(keyspace) ? "" : encode_known_fences(known);
}

// The pause of a move does not wait for every node. So a switch may also come in the middle of a listing.
ReplyDone DatabaseCommands::deliver_or_restart(const CommandCall& call, Instant deadline, Restart restart) {
  constexpr Duration kLookAgainAfter = 10 * kMillisecond;
  return [this, command = OwnedCommand(call), deadline, restart = std::move(restart),
          switches = hub_.keyspaces.switches](std::string_view reply) {
    const bool is_refused = is_error(reply, kFenced) || reply == kKeyspaceConverted ||
                            (reply == kKeyspaceDeleted && is_default(command.place().keyspace));
    const Instant end = std::min(deadline, loop_.now() + patience_with_moves(node_));
    const bool restarts = hub_.keyspaces.switches != switches || (is_refused && loop_.now() < end);
    if (!restarts || !router_.awaited(command.target())) return router_.deliver(command.target(), reply);
    loop_.run_after(kLookAgainAfter, [this, command, end, restart] {
      std::vector<std::string_view> argv;
      CommandCall again = command.call(argv);
      again.place.keyspace = hub_.keyspaces.successor_of(again.place.keyspace);
      restart(again, end);
    });
  };
}

std::optional<DatabaseZero> DatabaseCommands::database_of(const CommandCall& call) const {
  const DatabaseZero& database = *hub_.keyspaces.database_zero;
  const CommandSpec& spec = *call.spec;
  if (database.routes.empty() || !is_default(call.place.keyspace) || call.place.database != 0 ||
      !(lists_keys(spec) || spec.form == CommandForm::kClusterScan || flushes_selected(spec)))
    return std::nullopt;
  const Session* session = call.target.kind == ReplyTarget::Kind::kSession ? hub_.find(call.target.id) : nullptr;
  if (session == nullptr || session->client().sees_one_keyspace ||
      database.stays_in_default(pattern_of_listing(spec, call.argv)))
    return std::nullopt;
  const Login& login = session->client().login;
  return database.as_seen_by([&](uint32_t number) {
    const auto allows = [number](const acl::Selector& selector) { return selector.allows_database(number); };
    return !login.restricted || std::ranges::any_of(login.user->selectors, allows);
  });
}

void DatabaseCommands::list(const CommandCall& call, DatabaseZero database, ScanShare::Slots slots, ReplyDone done,
                            std::function<void(ReplyDone)> count_default) {
  std::vector<KeyspaceId> keyspaces = database.keyspaces_of_pattern(pattern_of_listing(*call.spec, call.argv));
  // The ranges of `default` know how many keys they have, unless a move has left some of them in two keyspaces.
  const KeyMoves& moves = node_.directory.key_moves();
  const bool has_copies = moves.is_receiving({}) || (moves.is_source({}) && moves.running->has_switched());
  const bool adds_default = call.spec->form == CommandForm::kKeyCount && !has_copies;
  if (adds_default) std::erase(keyspaces, KeyspaceId());
  auto ended = [this, adds_default, serial = moves.last_serial, done = std::move(done),
                count_default = std::move(count_default)](std::string_view reply) {
    if (!adds_default || reply.starts_with('-')) return done(reply);
    count_default([this, serial, done, elsewhere = take_head(reply).number](std::string_view counted) {
      if (counted.starts_with('-')) return done(counted);
      // A move of which this node did not know may have copied keys into `default`.
      if (node_.directory.key_moves().last_serial != serial) return done(error_reply(kFenced));
      done(fmt::format(":{}\r\n", elsewhere + take_head(counted).number));
    });
  };
  std::make_shared<DatabaseWalk>(loop_, page_asker(call.target, Lister::kDatabase), call, std::move(ended),
                                 node_.memory.get())
      ->start(call.argv, std::move(database), keyspaces, std::move(slots));
}

std::string DatabaseCommands::flush_refusal() const {
  const auto rule = std::ranges::find(hub_.keyspaces.rules, false, &KeyspaceChoices::Rule::is_confirmed);
  if (rule == hub_.keyspaces.rules.end()) return {};
  return error_reply(fmt::format(
      "ERR FLUSHDB now also deletes the keys behind prefix rules, and keyspace {0} has a rule from an earlier release; "
      "allow that with `cairnd keyspace confirm-prefixes {0}`; nothing was deleted",
      node_.directory.keyspace(rule->to).name));
}

// `default` comes last, because its flush tells the clients that cache keys.
void DatabaseCommands::flush(const CommandCall& call, DatabaseZero database, std::function<void(bool)> flush_default) {
  if (const std::string error = flush_refusal(); !error.empty()) return router_.deliver(call.target, error);
  std::vector<KeyspaceId> keyspaces = database.keyspaces_of_prefix({});
  std::erase(keyspaces, KeyspaceId());
  const auto running = std::make_shared<std::weak_ptr<DatabaseWalk>>();
  auto done = [this, target = call.target, running, flush_default = std::move(flush_default)](std::string_view reply) {
    const bool has_deleted = running->lock()->has_deleted();
    reply.starts_with('-') ? router_.deliver(target, error_of_parts(reply, has_deleted)) : flush_default(has_deleted);
  };
  const auto walk = std::make_shared<DatabaseWalk>(loop_, page_asker(call.target, Lister::kDatabase), call,
                                                   std::move(done), node_.memory.get());
  *running = walk;
  // A feed reports the flush in its stream, whose readers would lose their groups with it.
  std::set<std::string, std::less<>> streams;
  for (const KeyspaceId id : hub_.keyspaces.with_feed) streams.emplace(Feed::decode(node_.directory.feed(id)).stream);
  walk->leave_out(std::move(streams));
  walk->start({}, std::move(database), keyspaces, {{0, sharding::kSlots - 1}});
}

}  // namespace cairn::server
