// Runs Redis commands over HTTP, for the command prompt of the web console.
#include <algorithm>

#include "server/admin/data_routes.h"
#include "server/admin/replica_calls.h"
#include "server/coordination/clients/admin_command_runner.h"
#include "server/node/node_admin.h"
#include "server/resp/reply_parser.h"

namespace cairn::server {
namespace {

using nlohmann::json;

constexpr size_t kReplyDepthMax = 32;

std::string_view reply_type_name(const ReplyHead& head) {
  switch (head.type) {
    case '+': return "status";
    case '-':
    case '!': return "error";
    case ':': return "integer";
    case ',':
    case '(': return "number";
    case '#': return "boolean";
    case '$':
    case '=': return head.number < 0 ? "nil" : "string";
    case '_': return "nil";
    default: return head.number < 0 ? "nil" : "array";
  }
}

// Takes one reply from the front of `bytes`, which may end before it does.
json consume_resp_reply_as_json(std::string_view& bytes, size_t depth) {
  ReplyHead head;
  if (depth == kReplyDepthMax || read_reply_head(bytes, head) != ReplyState::kComplete) {
    const size_t line_end = bytes.starts_with('$') ? bytes.find('\n') : std::string_view::npos;
    json out = {{"type", line_end != std::string_view::npos ? "string" : "unknown"}, {"cut", true}};
    if (line_end != std::string_view::npos) set_json_text_or_escaped(out, "text", bytes.substr(line_end + 1));
    bytes = {};
    return out;
  }
  bytes.remove_prefix(head.bytes);
  const std::string_view type = reply_type_name(head);
  json out = {{"type", type}};
  if (type == "array") {
    json& items = out["items"] = json::array();
    while (items.size() < head.children && !bytes.empty())
      items.push_back(consume_resp_reply_as_json(bytes, depth + 1));
    if (items.size() < head.children) out["cut"] = true;
  } else if (type != "nil") {
    set_json_text_or_escaped(out, "text", type == "integer" ? std::to_string(head.number) : std::string(head.text));
  }
  return out;
}

json command_reply_json(const AdminCommandReply& reply) {
  if (reply.state == AdminCommandReply::State::kNotRun) return {{"type", "not_run"}};
  if (reply.state == AdminCommandReply::State::kUnanswered) return {{"type", "unanswered"}};
  std::string_view bytes = reply.bytes;
  return consume_resp_reply_as_json(bytes, 0);
}

Problem command_error_to_problem(const Error& error) {
  constexpr const char* kNoneRan = "No command was run.";
  if (error.code == ErrorCode::kInvalidArgument)
    return {.status = 400, .detail = error.message, .hint = kNoneRan, .field = "commands"};
  if (error.code != ErrorCode::kUnsupported) return {.status = 503, .detail = error.message, .hint = kNoneRan};
  if (error.message.starts_with("NOPERM")) return {.status = 403, .detail = error.message, .hint = kNoneRan};
  return {.status = 403,
          .detail = error.message,
          .hint = "Send requirepass as `password`. If the user `default` is off, log in as a user with a role.",
          .field = "password"};
}

void run_commands_from_http_body(const AdminSources& s, const RouteCall& call, const AdminDone& done) {
  if (const auto refused = problem_if_token_required(s, call)) return done(refused->reply());
  const json& body = call.body;
  const Caller& caller = call.request.caller;
  const auto keyspace = s.node->directory().keyspace_named(body.value("keyspace", "default"));
  const uint32_t number = keyspace ? s.node->directory().keyspace(*keyspace).number : 0;
  if (!keyspace || (number == 0 && !is_default(*keyspace))) return done(no_keyspace("keyspace").reply());
  const AdminCommandRequest request{.lines = body.at("commands").get<std::vector<std::string>>(),
                                    .password = body.value("password", ""),
                                    .database = number,
                                    .stats = s.stats,
                                    .user = caller.user != nullptr ? name_of(caller) : ""};
  s.node->admin_commands().run_commands_in_new_session(
      request, [done](const Result<std::vector<AdminCommandReply>>& replies) {
        if (!replies) return done(command_error_to_problem(replies.error()).reply());
        json list = json::array();
        for (const AdminCommandReply& reply : *replies) list.push_back(command_reply_json(reply));
        done(json_reply({{"replies", std::move(list)}}));
      });
}

}  // namespace

void add_command_routes(RouteTable& table, const AdminSources& s) {
  table.push_back(
      {.method = "POST",
       .path = "/v1/commands",
       .id = "runCommands",
       .summary = "Runs commands of clients, one after another, in a session that ends with the request",
       .access = Access::kViewer,
       .parameters = {},
       .body = "Commands",
       .answers = {{200, kJson, "CommandReplies", "A reply for each command; errors of commands are replies"},
                   {403, kProblemJson, "Problem",
                    "Clients need a password: it is missing or wrong, or there is no token"},
                   {404, kProblemJson, "Problem", "No such keyspace"}},
       .run = [&s](const CallPointer& call, const AdminDone& done) { run_commands_from_http_body(s, *call, done); }});
}

}  // namespace cairn::server
