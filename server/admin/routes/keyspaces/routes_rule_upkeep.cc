#include "server/admin/routes/keyspaces/routes_rule_upkeep.h"

#include <fmt/format.h>

#include "server/admin/routes/keyspaces/key_move_calls.h"
#include "server/cluster/planner/grants.h"
#include "server/cluster/planner/planner_facts.h"
#include "server/cluster/wire/requests.h"
#include "server/node/node_admin.h"

namespace cairn::server {
namespace {

using ListConsequences = std::vector<std::string> (*)(const NodeAdmin& node, const KeyspaceRecord& before,
                                                      const KeyspaceRecord& after);

std::vector<std::string> consequences_of_renumbering(const NodeAdmin& node, const KeyspaceRecord& before,
                                                     const KeyspaceRecord& after) {
  std::vector<std::string> lines{
      fmt::format("Database {0} will be empty, also for connections that have selected it. All keys that were written "
                  "after SELECT {0} stay in the keyspace, and need SELECT {1}.",
                  before.number, after.number),
      fmt::format("Keyspace notifications and exports that name database {} will name database {}.", before.number,
                  after.number)};
  if (!before.rules.empty()) lines.emplace_back("Applications that reach the keys by their prefix need no change.");
  if (const std::string names = names_of_users_with_only(node, before.number, after.number); !names.empty()) {
    lines.push_back(
        fmt::format("These users will lose {} from their db= rules, and need {} to select the keyspace: {}.",
                    before.number, after.number, names));
  }
  return lines;
}

// The answer describes the change, so this node plans it too.
void change_with_consequences(const AdminSources& sources, Request::Kind kind, const KeyspaceRecord& wanted,
                              ListConsequences list, bool dry_run, const AdminDone& done) {
  NodeAdmin& node = *sources.node;
  const Request request{.kind = kind, .text = wanted.encode()};
  const Result<DirectoryChange> plan = node.plan_request_without_applying(request);
  if (!plan) return done(grant_of(plan_result_to_resp_reply(plan), "/v1/keyspaces"));
  const auto& [id, after] = *plan->keyspaces.begin();
  const nlohmann::json consequences = list(node, node.directory().keyspace(id), after.value_or(KeyspaceRecord()));
  node.submit_operator_request(request, dry_run, [&node, dry_run, consequences, done](const std::string& reply) {
    if (!reply.starts_with('+')) return done(grant_of(reply, "/v1/keyspaces"));
    const AdminReply answer = json_reply(
        {{"dry_run", dry_run}, {"effect", reply.substr(1, reply.find('\r') - 1)}, {"consequences", consequences}});
    dry_run ? done(answer) : node.await_prefix_rules([answer, done] { done(answer); });
  });
}

void remove_prefixes(const AdminSources& sources, const CallPointer& call, const AdminDone& done) {
  KeyspaceRecord wanted{.strategy = {}, .name = *call->text("name")};
  for (const nlohmann::json& prefix : call->body.at("prefixes")) wanted.rules.push_back({prefix.get<std::string>()});
  begin_key_move(sources, wanted, KeyMoveKind::kRuleRemoval, call->body, is_dry_run(*call), done);
}

}  // namespace

void add_rule_upkeep_routes(RouteTable& table, const AdminSources& sources) {
  const Parameter name{.name = "name", .help = "name of the keyspace", .example = "default"};
  const Answer unknown{404, kProblemJson, "Problem", "No such keyspace"};
  const Answer refused{409, kProblemJson, "Problem", "The request is refused, with the reason"};
  const std::vector<Answer> answers{{200, kJson, "Grant", "It is done; or what would happen"}, unknown, refused};
  table.push_back({.method = "POST",
                   .path = "/v1/keyspaces/{name}/renumber",
                   .id = "renumberKeyspace",
                   .summary = "Gives a keyspace with a number from 1 to 15 one from 16 upward",
                   .access = Access::kAdmin,
                   .parameters = {name, dry_run_parameter()},
                   .body = "KeyspaceNumber",
                   .answers = answers,
                   .run = [&sources](const CallPointer& call, const AdminDone& done) {
                     const KeyspaceRecord wanted{
                         .strategy = {}, .name = *call->text("name"), .number = call->body.value("number", 0U)};
                     change_with_consequences(sources, Request::Kind::kRenumberKeyspace, wanted,
                                              consequences_of_renumbering, is_dry_run(*call), done);
                   }});
  table.push_back(
      {.method = "POST",
       .path = "/v1/keyspaces/{name}/remove-prefixes",
       .id = "removePrefixes",
       .summary = "Removes prefix rules that have no keys",
       .access = Access::kAdmin,
       .parameters = {name, dry_run_parameter()},
       .body = "PrefixRemoval",
       .answers = {{200, kJson, "Grant", "What would happen"},
                   {202, kJson, "Grant", "The job that removes the rules has begun"},
                   unknown,
                   refused},
       .run = [&sources](const CallPointer& call, const AdminDone& done) { remove_prefixes(sources, call, done); }});
}

}  // namespace cairn::server
