#include "server/coordination/clients/admin_command_runner.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>

#include "server/call/copy_request.h"
#include "server/commands/collection/wait.h"
#include "server/commands/trace.h"
#include "server/coordination/clients/command_router.h"
#include "server/coordination/clients/local_session.h"
#include "server/resp/messages.h"
#include "server/session/session.h"
#include "server/session/users/access_guard.h"

namespace cairn::server {
namespace {

using LineWords = std::vector<std::string>;

constexpr size_t kShortReplyBytes = 256;  // This much of each reply is kept, however long the earlier replies were.

Error invalid_command_error(size_t at, std::string_view why) {
  return {ErrorCode::kInvalidArgument, fmt::format("command {} {}", at + 1, why)};
}

Result<LineWords> split_admin_command_line(size_t at, const std::string& line) {
  const ParserLimits limits;
  if (line.size() >= limits.inline_bytes_max)
    return invalid_command_error(at, fmt::format("is not shorter than {} bytes", limits.inline_bytes_max));
  if (line.find_first_of(std::string_view("\r\n\0", 3)) != std::string::npos)
    return invalid_command_error(at, R"(holds a line end or a zero byte; write "\n" or "\x00", in double quotes)");
  RequestParser parser(limits);
  // The leading blank makes the parser read an inline command, even if the line begins with '*'.
  const std::string input = " " + line + "\n";
  const ParseStatus status = parser.next(input).status;
  if (status != ParseStatus::kCommand)
    return invalid_command_error(at, status == ParseStatus::kNeedMore ? "is empty" : "has unbalanced quotes");
  return LineWords(parser.argv().begin(), parser.argv().end());
}

// Returns how long the command may block, where 0 means forever, or nothing if it does not block.
std::optional<uint64_t> blocking_timeout_ms(const CommandSpec& spec, Argv argv) {
  if (spec.session == SessionCommand::kWait) {
    CopyRequest request;
    return request.parse(argv).empty() ? std::optional(request.timeout_ms) : std::nullopt;
  }
  const auto wait = (spec.flags & kBlocking) != 0 ? parse_blocking_wait(spec, argv) : std::nullopt;
  return wait ? std::optional(wait->timeout_ms) : std::nullopt;
}

bool needs_persistent_connection(const Invocation& command) {
  const bool of_client = command.spec->session == SessionCommand::kClient && command.subcommand != nullptr;
  return (command.flags() & kListens) != 0 || command.spec->session == SessionCommand::kSubscription ||
         (of_client && (command.subcommand->name == "REPLY" || command.subcommand->name == "TRACKING"));
}

// Refuses commands that cannot work in a session that ends with the request. Other errors are left to the session.
Result<void> check_runnable_in_one_request(const std::vector<LineWords>& commands) {
  constexpr uint64_t kBlockingMsMax = AdminCommandRequest::kBlockingMax / kMillisecond;
  uint64_t blocked_ms = 0;
  std::optional<size_t> multi;
  for (size_t at = 0; at < commands.size(); ++at) {
    const std::vector<std::string_view> argv(commands[at].begin(), commands[at].end());
    const Invocation command = without_prefixes(look_up(argv));
    if (!command.known() || !command.has_arity()) continue;
    const SessionCommand own = command.spec->session;
    if (needs_persistent_connection(command))
      return invalid_command_error(
          at, "needs a connection that stays open, and this one ends with the request; use redis-cli");
    if (own == SessionCommand::kSelect && at + 1 == commands.size())
      return invalid_command_error(at, "selects a keyspace for no command: the session ends with the request");
    if (own == SessionCommand::kMulti) multi = at;
    if (own == SessionCommand::kExec || own == SessionCommand::kDiscard || own == SessionCommand::kReset) multi.reset();
    const auto ms = multi ? std::nullopt : blocking_timeout_ms(*command.spec, command.argv);
    if (ms && (*ms == 0 || *ms > kBlockingMsMax - blocked_ms))
      return invalid_command_error(
          at, fmt::format("may block too long: a request has {} ms for all timeouts", kBlockingMsMax));
    blocked_ms += ms.value_or(0);
  }
  if (multi)
    return invalid_command_error(*multi, "begins a transaction without EXEC: the session ends with the request");
  return {};
}

Result<std::vector<LineWords>> parse_admin_commands(const std::vector<std::string>& lines) {
  if (lines.empty() || lines.size() > AdminCommandRequest::kCommandsMax)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("a request has 1 to {} commands", AdminCommandRequest::kCommandsMax)};
  std::vector<LineWords> commands;
  for (const std::string& line : lines) {
    CAIRN_TRY(LineWords words, split_admin_command_line(commands.size(), line));
    commands.push_back(std::move(words));
  }
  CAIRN_TRY_VOID(check_runnable_in_one_request(commands));
  return commands;
}

}  // namespace

// The state of one admin request. AUTH and SELECT set up the session before the operator's commands run.
struct AdminCommandRunner::Run {
  explicit Run(CommandRouter& router) : session(router) {}
  bool in_setup() const { return next <= setup_commands; }

  LocalSession session;
  std::vector<LineWords> commands;
  size_t setup_commands = 0;
  std::vector<AdminCommandReply> replies;
  size_t next = 0;  // The index of the next command. The one before it is running.
  size_t room = AdminCommandRequest::kReplyBytesKept;
  TimerId deadline = 0;
  Done done;
};

struct AdminCommandRunner::Read {
  explicit Read(CommandRouter& router) : session(router) {}

  LocalSession session;
  TimerId deadline = 0;
  PipelineDone done;
};

AdminCommandRunner::AdminCommandRunner(const Loop& loop, CommandRouter& router) : loop_(loop), router_(router) {}

AdminCommandRunner::~AdminCommandRunner() {
  for (const auto& [id, run] : runs_) router_.hub().remove(id);
  for (const auto& [id, read] : reads_) router_.hub().remove(id);
}

void AdminCommandRunner::run_authorized_pipeline(uint32_t database, const std::vector<LineWords>& commands,
                                                 size_t reply_bytes_max, PipelineDone done) {
  if (loop_.stopped()) return done(Error{ErrorCode::kUnavailable, "the node is shutting down"});
  if (reads_.size() >= kSessionsMax)
    return done(Error{ErrorCode::kUnavailable, fmt::format("{} such requests run already", kSessionsMax)});
  auto made = std::make_unique<Read>(router_);
  const uint64_t id =
      made->session.open({.limits = {}, .peer_address = "admin-api:0", .local_address = "admin-api:0"}).id();
  Read& read = *reads_.emplace(id, std::move(made)).first->second;
  read.session.grant_all_rights();
  read.done = std::move(done);
  read.deadline = loop_.run_after(AdminCommandRequest::kTimeMax, [this, id] {
    finish_read_pipeline(id, Error{ErrorCode::kUnavailable, "the ranges have not answered in time"});
  });
  std::string input;
  append_command(input, {}, LineWords{"SELECT", std::to_string(database)});
  // Inspecting a key must not count as a use for eviction.
  append_command(input, {}, LineWords{"CLIENT", "NO-TOUCH", "ON"});
  for (const LineWords& command : commands) append_command(input, {}, command);
  const auto take_replies = [this, id](std::string replies, bool answered) {
    if (!answered) return finish_read_pipeline(id, Error{ErrorCode::kUnavailable, "the session was closed"});
    if (!replies.starts_with('+'))
      return finish_read_pipeline(id, Error{ErrorCode::kUnavailable, std::string(first_line_of(replies))});
    replies.erase(0, replies.find('\n', replies.find('\n') + 1) + 1);  // These are the replies of SELECT and CLIENT.
    finish_read_pipeline(id, std::move(replies));
  };
  read.session.run_commands(input, take_replies, std::max(reply_bytes_max, kShortReplyBytes));
}

void AdminCommandRunner::finish_read_pipeline(uint64_t id, Result<std::string> replies) {
  const std::unique_ptr<Read> read = std::move(reads_.extract(id).mapped());
  loop_.cancel(read->deadline);
  read->done(std::move(replies));
}

void AdminCommandRunner::run_commands_in_new_session(const AdminCommandRequest& request, Done done) {
  const auto commands = parse_admin_commands(request.lines);
  if (!commands) return done(commands.error());
  if (loop_.stopped()) return done(Error{ErrorCode::kUnavailable, "the node is shutting down"});
  if (runs_.size() >= kSessionsMax)
    return done(Error{ErrorCode::kUnavailable, fmt::format("{} such requests run already", kSessionsMax)});
  auto run = std::make_unique<Run>(router_);
  Session& session = run->session.open(
      {.limits = {}, .peer_address = "admin-api:0", .local_address = "admin-api:0", .stats = request.stats});
  const uint64_t id = session.id();
  if (!request.user.empty()) {
    ClientState client = session.client();
    client.login.certificate_name = request.user;  // The admin API vouches for the user, as a certificate does.
    guard_of(client, router_).begin();
    if (client.login.user->name != request.user)
      return done(Error{ErrorCode::kUnavailable, "the user was changed meanwhile"});
    session.take_over(std::move(client), {});
  } else if (!session.login().authenticated()) {
    if (request.password.empty()) return done(Error{ErrorCode::kUnsupported, "clients need a password"});
    run->commands.push_back({"AUTH", request.password});
  }
  if (request.database != 0) run->commands.push_back({"SELECT", std::to_string(request.database)});
  run->setup_commands = run->commands.size();
  run->commands.insert(run->commands.end(), commands->begin(), commands->end());
  run->replies.resize(run->commands.size());
  run->deadline = loop_.run_after(AdminCommandRequest::kTimeMax, [this, id] { finish_run(id); });
  run->done = std::move(done);
  runs_.emplace(id, std::move(run));
  run_next_command(id);
}

// Each command runs in its own iteration of the event loop, so that other clients are served in between.
void AdminCommandRunner::run_next_command(uint64_t id) {
  Run& run = *runs_.at(id);
  AdminCommandReply& reply = run.replies[run.next];
  reply.state = AdminCommandReply::State::kUnanswered;
  std::string command;
  append_command(command, {}, run.commands[run.next++]);
  const auto take_reply = [this, id, &run, &reply](std::string bytes, bool answered) {
    run.room -= std::min(run.room, bytes.size());
    reply.bytes = std::move(bytes);
    if (answered) reply.state = AdminCommandReply::State::kAnswered;
    const bool over = run.next == run.commands.size() || (run.in_setup() && reply.bytes.starts_with('-'));
    over || router_.hub().find(id)->wants_close() ? finish_run(id) : run_next_command(id);
  };
  run.session.run_commands(command, take_reply, std::max(run.room, kShortReplyBytes));
}

void AdminCommandRunner::finish_run(uint64_t id) {
  const std::unique_ptr<Run> run = std::move(runs_.extract(id).mapped());
  loop_.cancel(run->deadline);
  if (!run->in_setup()) {
    run->replies.erase(run->replies.begin(), run->replies.begin() + static_cast<std::ptrdiff_t>(run->setup_commands));
    return run->done(std::move(run->replies));
  }
  const std::string& reply = run->replies[run->next - 1].bytes;
  const std::string& name = run->commands[run->next - 1].front();
  if (!reply.starts_with('-')) return run->done(Error{ErrorCode::kUnavailable, name + " had no reply in time"});
  if (name == "AUTH") return run->done(Error{ErrorCode::kUnsupported, "that is not the password of clients"});
  const ErrorCode code = reply.starts_with("-NOPERM") ? ErrorCode::kUnsupported : ErrorCode::kUnavailable;
  run->done(Error{code, std::string(first_line_of(reply))});
}

}  // namespace cairn::server
