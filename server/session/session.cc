#include "server/session/session.h"

#include <algorithm>
#include <utility>

#include "server/call/outcome.h"
#include "server/commands/command_info.h"
#include "server/commands/generic/scan.h"
#include "server/commands/key_access.h"
#include "server/commands/keys.h"
#include "server/commands/refusals.h"
#include "server/session/own_commands.h"
#include "server/session/parts/wording.h"

namespace cairn::server {
namespace {

constexpr std::string_view kScan = "SCAN";
constexpr size_t kScansAtOnce = 16;  // of one connection; each may gather some MiB

// `name`: as sent by COMMAND: "get", "client|id".
std::string wrong_arity(const std::string& name) { return "ERR wrong number of arguments for '" + name + "' command"; }

}  // namespace

size_t Session::bytes_of(Argv argv) {
  size_t bytes = 0;
  for (const std::string_view argument : argv) bytes += argument.size() + 16;
  return bytes;
}

Session::Session(uint64_t id, CommandSink& sink, SessionOptions options)
    : sink_(sink),
      hub_(sink.hub()),
      options_(std::move(options)),
      parser_(options_.limits.parser),
      input_(hub_.input_memory),
      replies_(output_.tail(), *this) {
  client_.id = id;
  client_.peer_address = std::move(options_.peer_address);
  client_.local_address = std::move(options_.local_address);
  client_.authenticated = sink_.requirepass().empty();
  parser_.set_authenticated(client_.authenticated);
  created_ = last_input_ = sink_.now();
}

void Session::on_input(std::string_view bytes) {
  if (client_.closing) return;
  input_.append(bytes);
  last_input_ = sink_.now();
  worked_ = 0;
  process();
}

void Session::input_filled(size_t bytes) {
  input_.filled(bytes);
  if (client_.closing) return input_.clear();
  last_input_ = sink_.now();
  worked_ = 0;
  process();
}

void Session::on_client_end() {
  if (std::exchange(client_ended_, true)) return;
  sink_.client_closed(client_.id);
  stop_blocking();
  if (client_.closing) return;
  if (room_ == Room::kWanted) refuse_room();
  resume();
  process();
}

void Session::deliver(uint64_t sequence, std::string_view bytes) {
  if (hub_.settings.close_if_indeterminate && is_indeterminate(outcome_of(bytes)) && replies_.is_open(sequence)) {
    client_.closing = killed_ = true;  // its owner closes it
    if (hub_.output_ready) hub_.output_ready(client_.id);
    return;
  }
  const bool awaited = awaited_.kind != Awaited::Kind::kNone && awaited_.sequence == sequence;
  if (awaited && send_script_on(bytes)) return;
  if (awaited ? replies_.deliver(sequence, take_awaited(bytes)) : replies_.deliver(sequence, bytes)) {
    if (!processing_) output_.set_aside();
    process();
  }
}

void Session::kill() {
  client_.closing = killed_ = true;
  on_close();
  output_.clear();
}

void Session::trim() {
  if (!idle()) return;
  output_.trim();
  replies_.trim();
}

void Session::resume() {
  if (std::exchange(postponed_, false)) process();
}

void Session::time_reply(const CommandSpec& spec, uint64_t sequence) {
  if (options_.stats != nullptr) latency_.opened(sequence, CommandFamilies::of(spec), last_input_);
}

void Session::on_output_sent() {
  if (latency_.any_below(replies_.oldest())) latency_.sent(replies_.oldest(), sink_.now(), options_.stats->times);
  process();
}

void Session::go_on() {
  worked_ = 0;
  yields_ = false;
  if (output_.empty()) return on_output_sent();
  process();
}

void Session::on_close() {
  client_.closing = true;
  held_ = nullptr;
  scattering_ = {};
  count_slow_upload(0);
  input_.clear();
}

void Session::process() {
  if (processing_ || yields_) return;  // a reply came while a command was being handed over, or others come first
  processing_ = true;
  leave_room();
  if (has_work() && may_run()) started_ = sink_.now();
  while (has_work() && (may_run() || scattering_.spec != nullptr)) {
    if (used_up()) {
      yields_ = true;
      break;
    }
    if (scattering_.spec != nullptr) {
      hand_over_parts();
    } else if (!step()) {
      break;
    }
  }
  if (client_.closing) input_.clear();
  if (!killed() && std::max(input_.size(), parser_.announced()) > hub_.settings.query_buffer_max) {
    hub_.limits.query_buffer.add();
    kill();
  }
  leave_room();
  processing_ = false;
}

// One command.
bool Session::step() {
  runs_alone_ = awaits_replies();
  if (held_ != nullptr) {
    execute_held();
    return true;
  }
  const RequestParser::Step step = parser_.next(input_.view());
  if (step.status == ParseStatus::kCommand) {
    const CommandSpec* spec = find_command(parser_.argv()[0]);
    if (runs_alone_ && !joins_scans(spec)) return false;  // it stays in the input, and is parsed again
    with_ = spec != nullptr && spec->session == SessionCommand::kWith ? prefixed_level(parser_.argv()) : std::nullopt;
    if (with_) spec = find_command(words()[0]);
    auto libraries = SharedValues::Currency::kCurrent;
    if (spec != nullptr && pauses(*spec) && acceptable(*spec, words())) {
      if (!client_ended_) {
        postponed_ = true;  // likewise
        return false;
      }
      refuse_waiting(*spec, kClientClosed);
    } else if (spec != nullptr &&
               (spec->categories & kAclScripting || spec->session == SessionCommand::kContainer ||
                spec->session == SessionCommand::kSelect || !hub_.keyspaces.known) &&
               (libraries = libraries_for(*spec, words())) != SharedValues::Currency::kCurrent) {
      postponed_ = libraries == SharedValues::Currency::kAsking;
      if (postponed_) return false;
      refuse_waiting(*spec,
                     "CLUSTERDOWN this node cannot tell whether its functions and keyspaces are current; the command "
                     "was not applied");
    } else {
      std::shared_ptr<LongCommand>& shared = hub_.long_command;
      if (parser_.long_command()) shared = parser_.long_command();
      execute(spec, words());
      if (shared) shared.reset();
    }
    if (scattering_.spec != nullptr) {
      scattering_.consumed = step.consumed;
      return true;
    }
  } else if (step.status == ParseStatus::kTooLarge) {
    client_.transaction.fail();
    answer_error("ERR command too large: the limit is " + std::to_string(options_.limits.parser.command_bytes_max) +
                 " bytes for a command with all its arguments");
  } else if (step.status == ParseStatus::kValueTooLarge) {
    client_.transaction.fail();
    answer_error(kStringTooLong);
  } else if (step.status == ParseStatus::kProtocolError) {
    answer_error(parser_.error());
    client_.closing = true;
  }
  input_.consume(step.consumed);
  parser_.done();
  output_.set_aside();
  return step.status != ParseStatus::kNeedMore || seek_room();
}

bool Session::acceptable(const CommandSpec& spec, Argv argv) const {
  const bool nested = has_subcommands(spec) && argv.size() > 1;
  const SubcommandSpec* subcommand = nested ? find_subcommand(spec.name, argv[1]) : nullptr;
  return (!nested || subcommand != nullptr) && arity_matches(spec.arity, argv.size()) &&
         (subcommand == nullptr || arity_matches(subcommand->arity, argv.size())) &&
         (authenticated() || (spec.flags & kNoAuth) != 0);
}

// The command would have to wait, and cannot.
void Session::refuse_waiting(const CommandSpec& spec, std::string_view error) {
  ++commands_;
  replies_.set_muted(client_.replies_off || std::exchange(client_.skip_next, false));
  if (options_.stats != nullptr) {
    options_.stats->commands.add_owned();
    options_.stats->of(spec).rejected.add();
  }
  if (spec.session == SessionCommand::kExec) {
    client_.transaction.end();
  } else {
    client_.transaction.fail();
  }
  answer_error(error);
}

bool Session::pauses(const CommandSpec& spec) const {
  const SessionHub& hub = hub_;
  if (hub.pauses(spec) || spec.session != SessionCommand::kExec) return hub.pauses(spec);
  return std::any_of(client_.transaction.commands().begin(), client_.transaction.commands().end(),
                     [&](const QueuedCommand& command) { return hub.pauses(*command.spec); });
}

bool Session::joins_scans(const CommandSpec* spec) const {
  return spec != nullptr && spec->name == kScan && !client_.transaction.open() && replies_.size() < kScansAtOnce;
}

void Session::answer_error(std::string_view text) {
  RespWriter reply(replies_.immediate(), client_.proto);
  const size_t start = reply.size();
  reply.error(text);
  if (options_.stats != nullptr) options_.stats->count_error(std::string_view(reply.buffer()).substr(start));
  replies_.settle();
}

void Session::answer(const CommandSpec& spec, const SubcommandSpec* subcommand, Argv argv, RespWriter& reply,
                     LateAnswer* late) {
  const AnswerFn answer = find_answer(spec, subcommand);
  if (answer == nullptr) return reply.error("ERR internal error: this command has no answer");
  answer({*this, client_, sink_, hub_, options_.stats, spec, subcommand, argv, reply, late});
  parser_.set_authenticated(client_.authenticated);
}

void Session::answer_unknown(Argv argv) {
  if (const auto refusal = find_refusal(argv[0])) return answer_error(*refusal);
  // Arguments are shown until 128 bytes are together, each cut to what is left of them.
  std::string arguments;
  for (size_t i = 1; i < argv.size() && arguments.size() < 128; ++i) {
    arguments += '\'';
    arguments += until_zero(argv[i]).substr(0, 128 - (arguments.size() - 1));
    arguments += "' ";
  }
  answer_error("ERR unknown command '" + std::string(until_zero(argv[0]).substr(0, 128)) +
               "', with args beginning with: " + arguments);
}

// A web page that makes a browser send HTTP to this port must not get a command of its body executed.
bool Session::looks_like_http(std::string_view name) const {
  return equals_ignoring_case(name, "POST") || equals_ignoring_case(name, "HOST:");
}

void Session::execute(const CommandSpec* spec, Argv argv) {
  ++commands_;
  replies_.set_muted(client_.replies_off || std::exchange(client_.skip_next, false));
  CommandStats* stats = options_.stats;
  if (stats != nullptr) stats->commands.add_owned();
  if (spec == nullptr) {
    if (looks_like_http(argv[0])) {
      client_.closing = true;
      return;
    }
    if (stats != nullptr) stats->unknown.add();
    client_.transaction.fail();
    return answer_unknown(argv);
  }
  const SubcommandSpec* subcommand = nullptr;
  const bool exec = spec->session == SessionCommand::kExec;
  // An EXEC that is refused ends its transaction.
  const auto reject = [&](const std::string& text) {
    client_.transaction.fail();
    if (stats != nullptr) stats->of(*spec, subcommand).rejected.add();
    if (!exec) return answer_error(text);
    client_.transaction.end();
    answer_error("EXECABORT Transaction discarded because of: " + (text.starts_with("ERR ") ? text.substr(4) : text));
  };
  if (has_subcommands(*spec) && argv.size() > 1) {
    subcommand = find_subcommand(spec->name, argv[1]);
    if (subcommand == nullptr) return reject(unknown_subcommand_text(*spec, argv[1]));
  }
  if (!arity_matches(spec->arity, argv.size()) ||
      (subcommand != nullptr && !arity_matches(subcommand->arity, argv.size()))) {
    return reject(wrong_arity(full_name(*spec, subcommand)));
  }
  if (!authenticated() && !(spec->flags & kNoAuth)) return reject("NOAUTH Authentication required.");
  if (spec->level > kFirstLevel && spec->level > sink_.level()) {
    return reject(sink_.level() == 0 ? "CLUSTERDOWN this node is not a member of its cluster yet"
                                     : needs_level(spec->name));
  }
  if (client_.subscribed && !may_run_subscribed(*spec)) {
    return reject("ERR Can't execute '" + full_name(*spec, subcommand) +
                  "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context");
  }
  last_command_ = spec;
  last_subcommand_ = subcommand;
  const SessionCommand own = spec->session;
  const bool transactional = own >= SessionCommand::kMulti && own <= SessionCommand::kWatch;
  if (client_.transaction.open() && !transactional && own != SessionCommand::kQuit && own != SessionCommand::kReset) {
    return queue_command(*spec, subcommand, argv);
  }
  if (stats != nullptr) stats->of(*spec, subcommand).calls.add_owned();
  if (hub_.listeners.monitored()) show_to_monitors(*spec, subcommand, argv);
  if (any_tracked()) begin_tracked(*spec);
  if (transactional) return execute_transaction(own, argv);
  if (own == SessionCommand::kSwapdb && has_databases(sink_)) return execute_swap(*spec, argv);
  if (subcommand != nullptr && runs_in_range(*subcommand)) return execute_subcommand(*subcommand, argv);
  if (subcommand != nullptr && own == SessionCommand::kClient) switch_replies(subcommand->name, argv);
  if (own == SessionCommand::kReset && std::exchange(client_.replies_off, false)) replies_.set_muted(false);
  if (((spec->flags & kBlocking) != 0 || own == SessionCommand::kWait) && blocks(*spec, argv))
    return execute_blocking(*spec, argv);
  switch (spec->place) {
    case CommandPlace::kRange: return execute_in_range(*spec, argv);
    case CommandPlace::kScatter: return execute_scattered(*spec, argv);
    case CommandPlace::kEverywhere:
    case CommandPlace::kWalk: return execute_everywhere(*spec, argv);
    case CommandPlace::kScript: return execute_script(*spec, argv);
    case CommandPlace::kHome: return execute_publish(*spec, argv);
    case CommandPlace::kConnection: return execute_own(*spec, subcommand, argv);
  }
}

void Session::execute_own(const CommandSpec& spec, const SubcommandSpec* subcommand, Argv argv) {
  std::string& target = replies_.immediate();
  const size_t start = target.size();
  RespWriter reply(target, client_.proto);
  LateAnswer late;
  const Account account{&spec, subcommand, argv, nullptr};
  answer(spec, subcommand, argv, reply, &late);
  if (!late.start) answered(account, std::string_view(target).substr(std::min(start, target.size())));
  replies_.settle();
  if (!late.start) return;
  const uint64_t sequence = replies_.open(bytes_of(argv));
  answered_later(account, sequence);
  runs_alone_ = late.alone;
  scans_ = false;
  late.start([&hub = hub_, id = client_.id, sequence](std::string_view text) { hub.deliver(id, sequence, text); });
}

bool Session::redirected(const CommandSpec& spec, KeyPlace place) {
  const RedirectMode mode = sink_.redirect_mode();
  const bool asks = mode == RedirectMode::kAuto && !client_.cluster_client;
  if (mode == RedirectMode::kNever || (asks && hub_.cluster_clients.empty()) || sink_.whole() ||
      !is_default(place.keyspace))
    return false;
  if (sink_.advertised_here(place, &moved_to_) || (asks && !follows_old_map())) return false;
  const bool reads = (spec.flags & kReadOnly) != 0 && &spec != &kWatchCommand;
  if (client_.read_only && reads && sink_.has_replica(place)) return false;
  answer_error("MOVED " + std::to_string(place.slot) + " " + moved_to_);
  return true;
}

void Session::hand_over(const CommandSpec& spec, Argv argv, KeyPlace place, uint64_t sequence, const Account& account) {
  if (spec.flags & kWrite) written_.add(place);
  if (any_tracked()) track_reads(spec, argv, sequence);
  std::string& target = replies_.target(sequence);
  const size_t start = target.size();
  RespWriter reply(target, client_.proto);
  if (!sink_.execute(spec, argv, place, slot_for(spec, sequence), client_.proto, reply)) {
    // Nothing half-written may stay. (If the reply was delivered inside the call the slot is gone, and
    // `target` too.)
    if (replies_.is_open(sequence)) {
      target.resize(start);
      if (account.spec != nullptr) {
        answered_later(account, sequence, (spec.flags & kWrite) != 0 && sink_.leads_here(place));
      }
    }
    return;
  }
  if (account.spec != nullptr) answered(account, std::string_view(target).substr(start));
  replies_.finish(sequence);
}

void Session::execute_in_range(const CommandSpec& spec, Argv argv) {
  const auto place = place_of_keys(spec, argv);
  if (!place) return refuse_apart(spec, argv);
  if (redirected(spec, *place) || (reads_by_pattern(spec) && !run_alone(spec, argv))) return;
  const uint64_t sequence = replies_.open(bytes_of(argv));
  time_reply(spec, sequence);
  hand_over(spec, argv, *place, sequence);
}

void Session::execute_everywhere(const CommandSpec& spec, Argv argv) {
  if (spec.flags & kWrite) {  // FLUSHALL and FLUSHDB [ASYNC|SYNC]
    const bool valid =
        argv.size() == 1 ||
        (argv.size() == 2 && (equals_ignoring_case(argv[1], "ASYNC") || equals_ignoring_case(argv[1], "SYNC")));
    if (!valid) return answer_error(kSyntaxError);
  } else if (const std::string_view error = scan_error(spec, argv); !error.empty()) {
    return answer_error(error);
  }
  const bool by_order = spec.name == "CAIRN.RANGE";
  KeyPlace place{by_order ? place_of(argv[1]).keyspace : client_.selected.keyspace, 0, client_.selected.database};
  if (by_order && !is_ordered(place.keyspace))
    return answer_error("ERR CAIRN.RANGE needs a keyspace with the sharding range: SELECT one");
  if (spec.name == "CLUSTERSCAN" && is_ordered(place.keyspace))
    return answer_error("ERR an ordered keyspace has no slots: use SCAN or CAIRN.RANGE");
  if (!run_alone(spec, argv)) return;
  if (spec.name == "FLUSHALL") place = {};
  if (spec.flags & kWrite) written_.add_all(place.keyspace);
  const uint64_t sequence = replies_.open(bytes_of(argv));
  time_reply(spec, sequence);
  if (scans_ && slot_for(spec, sequence).consistency == Consistency::kDefault &&
      scan_at_once(spec, argv, place, sequence))
    return;
  answered_later({&spec, nullptr, argv, nullptr}, sequence);
  sink_.execute_everywhere(spec, argv, place, slot_for(spec, sequence), client_.proto);
}

bool Session::scan_at_once(const CommandSpec& spec, Argv argv, KeyPlace place, uint64_t sequence) {
  std::string& target = replies_.target(sequence);
  const size_t start = target.size();
  RespWriter reply(target, client_.proto);
  if (!sink_.scan_at_once(argv, place, client_.id, reply)) return false;
  answered({&spec, nullptr, argv, nullptr}, std::string_view(target).substr(start));
  replies_.finish(sequence);
  return true;
}

bool Session::run_alone(const CommandSpec& spec, Argv argv) {
  if (!replies_.empty() && !runs_alone_) {
    held_ = &spec;
    held_argv_.assign(argv.begin(), argv.end());
    return false;
  }
  scans_ = spec.name == kScan;
  return runs_alone_ = true;
}

void Session::execute_held() {
  const CommandSpec& spec = *std::exchange(held_, nullptr);
  const std::vector<std::string> owned = std::exchange(held_argv_, {});
  const std::vector<std::string_view> argv(owned.begin(), owned.end());
  if (spec.session == SessionCommand::kExec) return execute_exec();
  if (spec.session == SessionCommand::kSwapdb) return execute_swap(spec, argv);
  if (reads_by_pattern(spec)) return execute_in_range(spec, argv);
  blocks(spec, argv) ? execute_blocking(spec, argv) : execute_everywhere(spec, argv);
}

}  // namespace cairn::server
