#include "server/cluster/clients/admin_command_runner.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>

#include "server/call/copy_request.h"
#include "server/cluster/clients/command_router.h"
#include "server/commands/collection/wait.h"
#include "server/resp/messages.h"
#include "server/session/session.h"
#include "server/session/users/access_guard.h"

namespace cairn::server {
namespace {

using LineWords = std::vector<std::string>;

constexpr Duration kLoanLook = kMillisecond;
constexpr size_t kShortReplyBytes = 256;  // are kept of each reply, however long those before it were

Error wrong_line(size_t at, std::string_view why) {
  return {ErrorCode::kInvalidArgument, fmt::format("command {} {}", at + 1, why)};
}

Result<LineWords> words_of_line(size_t at, const std::string& line) {
  const ParserLimits limits;
  if (line.size() >= limits.inline_bytes_max)
    return wrong_line(at, fmt::format("is not shorter than {} bytes", limits.inline_bytes_max));
  if (line.find_first_of(std::string_view("\r\n\0", 3)) != std::string::npos)
    return wrong_line(at, R"(holds a line end or a zero byte; write "\n" or "\x00", in double quotes)");
  RequestParser parser(limits);
  const std::string input = " " + line + "\n";  // with the blank it is an inline command, whatever it begins with
  const ParseStatus status = parser.next(input).status;
  if (status != ParseStatus::kCommand)
    return wrong_line(at, status == ParseStatus::kNeedMore ? "is empty" : "has unbalanced quotes");
  return LineWords(parser.argv().begin(), parser.argv().end());
}

// None: it does not block. 0: for ever.
std::optional<uint64_t> blocking_ms(const CommandSpec& spec, Argv argv) {
  if (spec.session == SessionCommand::kWait) {
    CopyRequest request;
    return request.parse(argv).empty() ? std::optional(request.timeout_ms) : std::nullopt;
  }
  const auto wait = (spec.flags & kBlocking) != 0 ? wait_of(spec, argv) : std::nullopt;
  return wait ? std::optional(wait->timeout_ms) : std::nullopt;
}

bool needs_connection(const Invocation& command) {
  const bool of_client = command.spec->session == SessionCommand::kClient && command.subcommand != nullptr;
  return (command.flags() & kListens) != 0 || command.spec->session == SessionCommand::kSubscription ||
         (of_client && (command.subcommand->name == "REPLY" || command.subcommand->name == "TRACKING"));
}

// What the session would refuse by itself passes.
Result<void> check_lent_commands(const std::vector<LineWords>& commands) {
  constexpr uint64_t kBlockingMsMax = AdminCommandRequest::kBlockingMax / kMillisecond;
  uint64_t blocked_ms = 0;
  std::optional<size_t> multi;
  for (size_t at = 0; at < commands.size(); ++at) {
    const std::vector<std::string_view> argv(commands[at].begin(), commands[at].end());
    Invocation command = look_up(argv);
    while (command.known() && command.spec->session == SessionCommand::kWith && command.argv.size() > 2)
      command = look_up(command.argv.subspan(2));
    if (!command.known() || !command.has_arity()) continue;
    const SessionCommand own = command.spec->session;
    if (needs_connection(command))
      return wrong_line(at, "needs a connection that stays open, and this one ends with the request; use redis-cli");
    if (own == SessionCommand::kSelect && at + 1 == commands.size())
      return wrong_line(at, "selects a keyspace for no command: the session ends with the request");
    if (own == SessionCommand::kMulti) multi = at;
    if (own == SessionCommand::kExec || own == SessionCommand::kDiscard || own == SessionCommand::kReset) multi.reset();
    const auto ms = multi ? std::nullopt : blocking_ms(*command.spec, command.argv);
    if (ms && (*ms == 0 || *ms > kBlockingMsMax - blocked_ms))
      return wrong_line(at, fmt::format("may block too long: a request has {} ms for all timeouts", kBlockingMsMax));
    blocked_ms += ms.value_or(0);
  }
  if (multi) return wrong_line(*multi, "begins a transaction without EXEC: the session ends with the request");
  return {};
}

Result<std::vector<LineWords>> lent_commands(const std::vector<std::string>& lines) {
  if (lines.empty() || lines.size() > AdminCommandRequest::kCommandsMax)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("a request has 1 to {} commands", AdminCommandRequest::kCommandsMax)};
  std::vector<LineWords> commands;
  for (const std::string& line : lines) {
    CAIRN_TRY(LineWords words, words_of_line(commands.size(), line));
    commands.push_back(std::move(words));
  }
  CAIRN_TRY_VOID(check_lent_commands(commands));
  return commands;
}

std::string as_request(const LineWords& words) {
  std::string bytes;
  RespWriter out(bytes, 2);
  out.array(words.size());
  for (const std::string& word : words) out.bulk(word);
  return bytes;
}

}  // namespace

// Its commands run one after another. The first ones are its own: AUTH and SELECT.
struct AdminCommandRunner::Loan {
  Loan(uint64_t id, CommandSink& sink, CommandStats* stats)
      : session(id, sink,
                {.limits = {}, .peer_address = "admin-api:0", .local_address = "admin-api:0", .stats = stats}) {}

  void take_output() {
    std::string& kept = replies[next - 1].bytes;
    for (OutputBuffer& output = session.output(); !output.empty(); output.consume(output.front().size())) {
      const size_t least = kShortReplyBytes - std::min(kShortReplyBytes, kept.size());
      const std::string_view piece = output.front().substr(0, std::max(room, least));
      kept += piece;
      room -= std::min(room, piece.size());
    }
  }
  bool prepares() const { return next <= own_commands; }

  Session session;
  std::vector<LineWords> commands;
  size_t own_commands = 0;
  std::vector<AdminCommandReply> replies;
  size_t next = 0;  // the command before it is under way
  size_t room = AdminCommandRequest::kReplyBytesKept;
  Instant deadline = 0;
  Done done;
};

AdminCommandRunner::AdminCommandRunner(const Loop& loop, CommandRouter& router) : loop_(loop), router_(router) {}

AdminCommandRunner::~AdminCommandRunner() {
  for (const auto& [id, loan] : loans_) router_.hub().remove(id);
}

void AdminCommandRunner::run(const AdminCommandRequest& request, Done done) {
  const auto commands = lent_commands(request.lines);
  if (!commands) return done(commands.error());
  if (loop_.stopped()) return done(Error{ErrorCode::kUnavailable, "the node is shutting down"});
  if (loans_.size() >= kSessionsMax)
    return done(Error{ErrorCode::kUnavailable, fmt::format("{} such requests run already", kSessionsMax)});
  const uint64_t id = router_.new_session_id();
  auto loan = std::make_unique<Loan>(id, router_, request.stats);
  if (!request.user.empty()) {
    ClientState client = loan->session.client();
    client.login.certificate_name = request.user;  // It vouches for him in the same way.
    guard_of(client, router_).begin();
    if (client.login.user->name != request.user)
      return done(Error{ErrorCode::kUnavailable, "the user was changed meanwhile"});
    loan->session.take_over(std::move(client), {});
  } else if (!loan->session.authenticated()) {
    if (request.password.empty()) return done(Error{ErrorCode::kUnsupported, "clients need a password"});
    loan->commands.push_back({"AUTH", request.password});
  }
  if (request.database != 0) loan->commands.push_back({"SELECT", std::to_string(request.database)});
  loan->own_commands = loan->commands.size();
  loan->commands.insert(loan->commands.end(), commands->begin(), commands->end());
  loan->replies.resize(loan->commands.size());
  loan->deadline = loop_.now() + AdminCommandRequest::kTimeMax;
  loan->done = std::move(done);
  router_.add_session(loan->session);
  loans_.emplace(id, std::move(loan));
  go_on(id);
}

// One command a look, so that others have their turns.
void AdminCommandRunner::go_on(uint64_t id) {
  Loan& loan = *loans_.at(id);
  Session& session = loan.session;
  if (loan.next > 0) {
    if (session.yields()) session.go_on();
    loan.take_output();
    session.on_output_sent();
    AdminCommandReply& reply = loan.replies[loan.next - 1];
    if (session.idle() && session.input_bytes() == 0 && !reply.bytes.empty())
      reply.state = AdminCommandReply::State::kAnswered;
    const bool answered = reply.state == AdminCommandReply::State::kAnswered;
    const bool over = answered && (loan.next == loan.commands.size() || (loan.prepares() && reply.bytes[0] == '-'));
    if (over || session.wants_close() || loop_.now() >= loan.deadline) return finish(id);
  }
  if (loan.next == 0 || loan.replies[loan.next - 1].state == AdminCommandReply::State::kAnswered) {
    loan.replies[loan.next].state = AdminCommandReply::State::kUnanswered;
    session.on_input(as_request(loan.commands[loan.next++]));
  }
  loop_.run_after(kLoanLook, [this, id] { go_on(id); });
}

void AdminCommandRunner::finish(uint64_t id) {
  const std::unique_ptr<Loan> loan = std::move(loans_.extract(id).mapped());
  loan->session.on_close();
  router_.remove_session(id);
  if (!loan->prepares()) {
    loan->replies.erase(loan->replies.begin(), loan->replies.begin() + static_cast<std::ptrdiff_t>(loan->own_commands));
    return loan->done(std::move(loan->replies));
  }
  const std::string& reply = loan->replies[loan->next - 1].bytes;
  const std::string& name = loan->commands[loan->next - 1].front();
  if (!reply.starts_with('-')) return loan->done(Error{ErrorCode::kUnavailable, name + " had no reply in time"});
  if (name == "AUTH") return loan->done(Error{ErrorCode::kUnsupported, "that is not the password of clients"});
  const ErrorCode code = reply.starts_with("-NOPERM") ? ErrorCode::kUnsupported : ErrorCode::kUnavailable;
  loan->done(Error{code, std::string(first_line_of(reply))});
}

}  // namespace cairn::server
