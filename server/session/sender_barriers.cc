// Some commands run alone: they begin when all earlier ones are answered, and later ones wait for them.
#include <algorithm>

#include "consensus/protocol.h"
#include "server/commands/collection/wait.h"
#include "server/commands/databases.h"
#include "server/commands/generic/ordered_page.h"
#include "server/commands/generic/scan.h"
#include "server/resp/number.h"
#include "server/session/sender.h"

namespace cairn::server {

bool is_valid_blocking_call(const CommandSpec& spec, Argv argv) {
  return spec.session == SessionCommand::kWait ? CopyRequest().parse(argv).empty()
                                               : parse_blocking_wait(spec, argv).has_value();
}

void CommandSender::send_blocking_command(const CommandSpec& spec, Argv argv) {
  const bool for_copies = spec.session == SessionCommand::kWait;
  auto place = places_.of_keys(spec, argv);
  if (!place) return answer_error(places_.apart_error(spec, argv));
  if ((!for_copies && redirected(spec, *place)) || !set_barrier_or_hold(spec, argv)) return;
  if (place->slot == kAcrossRanges) choose_sole_range(*place, first_key(spec, argv));
  const uint64_t sequence = replies_.open(bytes_of(argv));
  accounts_.answered_later({{&spec, nullptr, argv}}, replies_.trace(sequence));
  barrier_ = {Barrier::Kind::kBlocked, &spec, {argv.begin(), argv.end()}, sequence};
  std::string text;
  RespWriter reply(text, client_.proto);
  if (for_copies) {
    // Keys that the connection has written may have moved since.
    if (hub_.keyspaces.switches != switches_at_start_ && !written_.empty()) {
      if (!written_.others().empty()) written_.add_all({});
      note_written_behind_rules();
    }
    CopyRequest request{.certain = sink_.certain_followers(written_)};
    request.parse(argv);
    if (std::ranges::any_of(written_.others(), [](KeyspaceId id) { return consensus::is_convergent(id); })) {
      reply.error("ERR this connection has written to a keyspace without one leader; ask for copies with CAIRN.WITH");
    } else if (!sink_.await_copies(request, written_, {client_.id, sequence})) {
      request.answer(request.certain, reply);
    }
  } else {
    note_written(*place);
    sink_.execute(spec, argv, *place, reply_slot_with_consistency(spec, sequence), client_.proto, reply);
  }
  if (!text.empty()) deliver(sequence, text);
}

// The session does not learn in which keyspaces a script or a transaction has written, so WAIT asks all of them.
void CommandSender::note_written_behind_rules() {
  for (const DatabaseZero::Route& route : hub_.keyspaces.database_zero->routes) {
    if (route.has_leader) written_.add_all(route.keyspace);
  }
}

void CommandSender::unblock_with_acl_error(std::string_view error) {
  if (barrier_.kind != Barrier::Kind::kBlocked || !barrier_.denial.empty()) return;
  RespWriter(barrier_.denial, client_.proto).error(error);
  sink_.unblock(client_.id, Unblock::kError);
}

// A wait with a timeout ends early, which its client cannot tell from a timeout. But no client expects nil from a wait
// without one. As in Redis, its connection closes, so that the library reconnects and waits at another node.
void CommandSender::unblock_for_shutdown() {
  CAIRN_ASSERT(barrier_.kind == Barrier::Kind::kBlocked);
  const std::vector<std::string_view> argv(barrier_.words.begin(), barrier_.words.end());
  const std::optional<Wait> wait = parse_blocking_wait(*barrier_.spec, argv);
  barrier_.ends_without_reply = wait && wait->timeout_ms == 0;
  sink_.unblock(client_.id, barrier_.ends_without_reply ? Unblock::kError : Unblock::kTimeout);
}

bool CommandSender::set_barrier_or_hold(const CommandSpec& spec, Argv argv) {
  if (!replies_.empty() && barrier_.kind == Barrier::Kind::kNone) {
    barrier_ = {Barrier::Kind::kHeld, &spec, {argv.begin(), argv.end()}};
    return false;
  }
  order_.close_lane();
  barrier_.kind = spec.form == CommandForm::kScan ? Barrier::Kind::kScans : Barrier::Kind::kAlone;
  return true;
}

bool CommandSender::set_cross_range_barrier_or_hold(const CommandSpec& spec, Argv argv) {
  if (!set_barrier_or_hold(spec, argv)) return false;
  barrier_.kind = Barrier::Kind::kAcross;
  return true;
}

// A command that went to the leader now would overtake the transactions of its connection.
bool CommandSender::choose_sole_range(KeyPlace& place, std::string_view key) const {
  if (barrier_.kind == Barrier::Kind::kAcross || place == kAcrossKeyspaces ||
      !places_.can_run_in_single_range(place.keyspace))
    return false;
  if (place.slot == kAcrossRanges) place.slot = sharding::key_slot(key);
  return place.needs_all_keys = true;
}

bool CommandSender::may_pipeline_behind_cross_range(const Invocation& command) const {
  if (!command.known() || !command.has_arity()) return false;
  const CommandSpec& spec = *command.spec;
  const auto is_across = [this](std::optional<KeyPlace> place) {
    return place && place->slot == kAcrossRanges &&
           (*place == kAcrossKeyspaces || !places_.can_run_in_single_range(place->keyspace));
  };
  if (spec.session == SessionCommand::kExec) return is_across(client_.transaction.place());
  if (spec.session == SessionCommand::kMulti) return true;
  if (spec.place == CommandPlace::kConnection) return false;
  if (client_.transaction.open()) return true;
  if (spec.place == CommandPlace::kScatter) return is_across(place_for_atomic_multi_key(spec, command.argv));
  return (spec.place == CommandPlace::kRange || spec.place == CommandPlace::kScript) && (spec.flags & kBlocking) == 0 &&
         is_across(places_.of_keys(spec, command.argv));
}

// A client that accepts stale reads does not pay for locks. A large deletion goes in parts, so that it can free space
// whatever the limits of a transaction are. A read that exceeds those is refused, because its parts could be torn.
std::optional<KeyPlace> CommandSender::place_for_atomic_multi_key(const CommandSpec& spec, Argv argv) const {
  constexpr size_t kKeysMax = 10'000, kBytesMax = 16U << 20;
  if (argv.size() == 2 || (spec.flags & kTakesSamples) != 0 || !sink_.runs_across_ranges()) return std::nullopt;
  const Consistency level = prefixes_.with.value_or(client_.reads);
  const bool on_followers = level == Consistency::kDefault ? client_.read_only : level >= Consistency::kOne;
  if ((spec.flags & kWrite) != 0 ? argv.size() > 1 + kKeysMax || bytes_of(argv) > kBytesMax : on_followers)
    return std::nullopt;
  const auto place = places_.of_keys(spec, argv);
  return place && place->slot == kAcrossRanges ? place : std::nullopt;
}

void CommandSender::send_everywhere(const CommandSpec& spec, Argv argv, uint64_t import) {
  const bool flushes = (spec.flags & (kWrite | kOfIndexes)) == kWrite;
  if (flushes && !is_flush_mode(argv.subspan(1))) return answer_error(kSyntaxError);
  if (const std::string_view error = scan_error(spec, argv); !error.empty()) return answer_error(error);
  const bool by_order = spec.form == CommandForm::kKeyInterval;
  KeyPlace place{by_order ? places_.keyspace_of_bounds(argv[1], argv[2]) : client_.selected.keyspace, 0,
                 client_.selected.database};
  if (const std::string_view error = by_order ? key_range_bounds_error(place.keyspace, argv[1], argv[2]) : "";
      !error.empty())
    return answer_error(error);
  if (spec.form == CommandForm::kClusterScan && is_ordered(place.keyspace))
    return answer_error("ERR an ordered keyspace has no slots: use SCAN or CAIRN.RANGE");
  if (!set_barrier_or_hold(spec, argv)) return;
  if (spec.form == CommandForm::kAllKeyspaces) place = {};
  if (spec.flags & kWrite) written_.add_all(place.keyspace);
  if ((spec.flags & kWrite) != 0 && places_.follows_prefix_rules()) note_written_behind_rules();
  const uint64_t sequence = open_reply_slot(spec, argv, place.keyspace);
  if (flushes) hub_.listeners.tracking.flushes(client_.id, sequence);
  if (spec.form == CommandForm::kScan &&
      reply_slot_with_consistency(spec, sequence).consistency == Consistency::kDefault && traced_.id() == 0) {
    std::string& target = replies_.target(sequence);
    const size_t start = target.size();
    if (RespWriter reply(target, client_.proto); sink_.scan_at_once(argv, place, client_.id, reply)) {
      accounts_.answered({{&spec, nullptr, argv}}, std::string_view(target).substr(start));
      return replies_.finish(sequence);
    }
  }
  accounts_.answered_later({{&spec, nullptr, argv}}, replies_.trace(sequence));
  const std::string number = import != 0 ? std::to_string(import) : "";
  const std::array<std::string_view, 2> fenced{spec.name, number};
  sink_.execute_everywhere(spec, import != 0 ? Argv(fenced) : argv, place, reply_slot_with_consistency(spec, sequence),
                           client_.proto);
}

void CommandSender::send_swapdb(const CommandSpec& spec, Argv argv) {
  if (!set_barrier_or_hold(spec, argv)) return;
  const std::array words{kSwapDatabasesCommand.name, argv[1], argv[2]};
  const uint64_t sequence = open_reply_slot(spec, argv, {});
  hub_.listeners.tracking.flushes(client_.id, sequence);
  hand_over(kSwapDatabasesCommand, words, {}, sequence, {{&spec, nullptr, argv}});
}

}  // namespace cairn::server
