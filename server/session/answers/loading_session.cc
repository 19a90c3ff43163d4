#include "server/session/answers/loading_session.h"

#include <fmt/format.h>

#include <algorithm>
#include <limits>

#include "server/session/shared/wording.h"

namespace cairn::server {
namespace {

// A placeholder for a command that gets LOADING. It passes through the session, so that the error keeps its position
// and obeys the connection's reply settings.
constexpr std::string_view kAnyCommand = "*2\r\n$3\r\nGET\r\n$1\r\nx\r\n";

bool is_allowed_while_loading(const Invocation& command) {
  return (command.flags() & kLoading) != 0 && ((command.spec->flags | command.flags()) & kNeedsNode) == 0;
}

// Whether the command is held until loading ends. Reconnecting clients send such commands at once, and few retry after
// an error. A loading node cannot answer them, because it knows neither its keyspaces nor its functions.
bool must_wait_until_loaded(Argv argv, const ClientState& client) {
  const Invocation command = look_up(argv);
  if (command.spec == nullptr) return false;
  if (command.spec->session == SessionCommand::kSelect) return argv.size() == 2 && argv[1] != "0";
  // The ACL rules would be checked against the placeholder, and not against the real command.
  if (client.login.restricted && command.known() && !is_allowed_while_loading(command)) return true;
  return (client.transaction.open() && command.spec->form == CommandForm::kFunction) ||
         (command.flags() & kListens) != 0;
}

// A node that knows of no login may have been down when the first password was set, and cannot ask anybody yet.
bool can_judge_admin_commands(CommandSink& sink) {
  const Users& users = sink.hub().users;
  return users.loaded() && !users.has_staleness_limit() && (users.stored() || !sink.requirepass().empty());
}

// The parser takes no part of an unfinished command out of the input, which the next session reads from its start.
ParserLimits non_consuming_limits(ParserLimits limits) {
  limits.long_arguments = std::numeric_limits<size_t>::max();
  return limits;
}

}  // namespace

bool LoadingSink::execute(const CommandSpec&, Argv, KeyPlace, ReplySlot, int, RespWriter& reply) {
  reply.error(kLoadingError);
  return true;
}

InfoSections LoadingSink::info_sections(Argv /*wanted*/) const {
  const auto [loaded, total] = progress_();
  const uint64_t took_ms = clock_.wall_ms() - std::min(clock_.wall_ms(), since_ms_);
  const uint64_t left_s = loaded == 0 ? 0 : (total - loaded) * took_ms / loaded / 1000;
  return {
      {"persistence",
       {{"loading", "1"},
        {"loading_start_time", std::to_string(since_ms_ / 1000)},
        {"loading_total_bytes", std::to_string(total)},
        {"loading_loaded_bytes", std::to_string(loaded)},
        {"loading_loaded_perc",
         fmt::format("{:.2f}", total == 0 ? 100.0 : 100.0 * static_cast<double>(loaded) / static_cast<double>(total))},
        {"loading_eta_seconds", std::to_string(left_s)}}}};
}

LoadingSession::LoadingSession(uint64_t id, CommandSink& sink, const SessionOptions& options)
    : session_(id, sink, options),
      parser_(non_consuming_limits(options.limits.parser)),
      can_judge_admin_(can_judge_admin_commands(sink)) {}

void LoadingSession::run_or_hold_client_input(std::string_view bytes) {
  input_ += bytes;
  while (!waits_ && !session_.wants_close()) {
    parser_.set_authenticated(session_.login().authenticated());
    const RequestParser::Step step = parser_.next(input_);
    if (step.status == ParseStatus::kNeedMore && step.consumed == 0) break;
    if (step.status == ParseStatus::kProtocolError) {
      forward_to_inner_session(input_);  // The session answers the protocol error, and asks to close.
      break;
    }
    if (step.status == ParseStatus::kTooLarge || step.status == ParseStatus::kValueTooLarge) {
      waits_ = true;  // The session that takes over reports the error, and skips the rest of the command.
      break;
    }
    waits_ = step.status == ParseStatus::kCommand && session_.login().authenticated() &&
             must_wait_until_loaded(parser_.argv(), session_.client());
    if (waits_) break;
    const std::string_view command = std::string_view(input_).substr(0, step.consumed);
    if (step.status == ParseStatus::kCommand) run_or_refuse_command(command);
    input_.erase(0, step.consumed);
  }
}

void LoadingSession::run_or_refuse_command(std::string_view command) {
  const Argv argv = parser_.argv();
  const Invocation asked = look_up(argv);
  const CommandSpec* spec = asked.spec;
  const bool valid = asked.known() && asked.has_arity();
  const Transaction& transaction = session_.client().transaction;
  // A transaction would queue the stand-in, but it does not queue WATCH, or the EXEC behind a CAIRN.WITH.
  const bool as_it_is = valid && transaction.open() &&
                        (spec->session == SessionCommand::kWatch || spec->session == SessionCommand::kWith);
  // Without the users, the node cannot tell whether the client may read its configuration or end other connections.
  const bool allowed = valid && is_allowed_while_loading(asked) && (can_judge_admin_ || (asked.flags() & kAdmin) == 0);
  const bool refused = valid && !as_it_is && session_.login().authenticated() && !allowed;
  forward_to_inner_session(refused ? kAnyCommand : command);
  if (transaction.commands().size() > queued_.size()) {
    queued_.emplace_back(argv.begin(), argv.end());
    queued_bytes_ += command.size();
  } else if (!transaction.open()) {
    queued_.clear();
    queued_bytes_ = 0;
  }
}

void LoadingSession::forward_to_inner_session(std::string_view command) {
  session_.on_input(command);
  while (session_.yields()) session_.go_on();
  output_ += session_.output().take();
  session_.on_output_sent();
}

LoadingSession::Rest LoadingSession::take_state_for_handover() {
  Rest rest{session_.client(), std::move(queued_), std::move(input_), std::move(output_)};
  const Transaction before = std::exchange(rest.client.transaction, {});
  if (before.open()) rest.client.transaction.begin();
  if (before.failed()) rest.client.transaction.fail();
  return rest;
}

void LoadingSession::go_on(Rest state, Session& next) {
  next.take_over(std::move(state.client), state.queued);
  if (!state.output.empty()) next.output().append(std::move(state.output));
  next.on_input(state.input);
}

}  // namespace cairn::server
