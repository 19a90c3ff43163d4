#include "server/admin/routes/keyspaces/routes_rule_upkeep.h"

#include "server/admin/routes/keyspaces/key_move_calls.h"

namespace cairn::server {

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
                     renumber_keyspace(sources, *call->text("name"), call->body, is_dry_run(*call), done);
                   }});
  table.push_back(
      {.method = "POST",
       .path = "/v1/keyspaces/{name}/confirm-prefixes",
       .id = "confirmPrefixes",
       .summary = "Lets FLUSHDB and the users of database 0 reach the keys of prefix rules from before level 34",
       .access = Access::kAdmin,
       .parameters = {name, dry_run_parameter()},
       .body = {},
       .answers = answers,
       .run = [&sources](const CallPointer& call, const AdminDone& done) {
         confirm_prefixes(sources, *call->text("name"), is_dry_run(*call), done);
       }});
  table.push_back({.method = "POST",
                   .path = "/v1/keyspaces/{name}/move-prefixes",
                   .id = "movePrefixes",
                   .summary = "Moves the keys with some prefixes into this keyspace",
                   .access = Access::kAdmin,
                   .parameters = {name, dry_run_parameter()},
                   .body = "PrefixMove",
                   .answers = {{200, kJson, "Grant", "What would happen"},
                               {202, kJson, "Grant", "The job that moves the keys has begun"},
                               unknown,
                               refused},
                   .run = [&sources](const CallPointer& call, const AdminDone& done) {
                     begin_handover(sources, *call->text("name"), call->body, is_dry_run(*call), done);
                   }});
}

}  // namespace cairn::server
