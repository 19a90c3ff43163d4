// What operators ask of ranges and nodes, and what the planner has decided.
#include <fmt/format.h>

#include <ranges>

#include "server/admin/admin_api.h"
#include "server/admin/jobs/granted_jobs.h"
#include "server/cluster/planner/grants.h"
#include "server/cluster/wire/range_facts.h"
#include "server/cluster/wire/requests.h"
#include "server/node/node_admin.h"
#include "server/resp/messages.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {

using nlohmann::json;

struct Operation {
  Request::Kind kind;
  std::string_view path, id, summary;
  std::vector<Parameter> parameters = {};
};

// Refuses a leadership transfer for a leaderless range. The system range would accept it, but it would only change
// which replica is asked first.
std::optional<Problem> problem_if_leaderless_transfer(const Directory& directory, const Request& request) {
  const sharding::RangeDescriptor* row = directory.find_range(request.range);
  if (request.kind != Request::Kind::kTransfer || row == nullptr || !consensus::is_convergent(row->keyspace_id))
    return std::nullopt;
  return Problem{.status = 409,
                 .detail = fmt::format("range {} has no leadership to transfer: the consensus {} has no single leader",
                                       row->id.value, to_string(consensus::protocol_of(row->keyspace_id))),
                 .hint = "Nothing was changed."};
}

// Finds what is wrong with a request whatever the state of the cluster is.
std::optional<Problem> check_placement_request(const Request& request) {
  const auto mistake = [](const char* field, std::string detail) {
    return Problem{.status = 400, .detail = std::move(detail), .field = field};
  };
  if (request.slot != 0 && !request.text.empty()) return mistake("key", "a split takes `slot` or `key`, but not both");
  if (request.text.size() > kSplitKeyMax)
    return mistake("key", fmt::format("a key to split before has at most {} bytes", kSplitKeyMax));
  if (request.kind == Request::Kind::kMove && request.from == request.node)
    return mistake("to", "`from` and `to` name the same node");
  return std::nullopt;
}

// Which ranges merge, and where one splits, is decided when the request arrives. A caller who has read a dry run names
// its effect, so that a change of the cluster in between does not turn the request into another one.
void submit_if_effect_is(const AdminSources& s, const Request& request, const std::string& expected, bool dry_run,
                         const AdminDone& done) {
  s.node->submit_operator_request(request, true, [&s, request, expected, dry_run, done](const std::string& reply) {
    if (!reply.starts_with('+')) return done(refusal_of(reply, "/v1/ranges"));
    if (first_line_of(reply) == expected) return submit_request_as_job(s, request, dry_run, done);
    done(Problem{.status = 409,
                 .detail = fmt::format("the request now has another effect: {}", first_line_of(reply)),
                 .hint = "Nothing was changed.",
                 .field = "effect",
                 .retryable = false}
             .reply());
  });
}

Route make_placement_route(const AdminSources& s, Operation operation) {
  const bool of_range = operation.path.starts_with("/v1/ranges");
  operation.parameters.push_back({.name = "id",
                                  .kind = of_range ? ParameterKind::kNumber : ParameterKind::kNode,
                                  .help = of_range ? "range id" : "number or name of the node",
                                  .example = "1"});
  operation.parameters.push_back(dry_run_parameter());
  if (of_range) {
    operation.parameters.push_back({.name = "effect",
                                    .help = "the `effect` of a dry run; the request is refused if it now has another",
                                    .example = "ranges+1+and+2+merge+on+nodes+1,+2,+3"});
  }
  const auto run = [&s, kind = operation.kind, of_range](const CallPointer& call, const AdminDone& done) {
    const uint64_t id = call->number("id").value_or(0);
    const Request request{.kind = kind,
                          .range = {of_range ? id : 0},
                          .node = {of_range ? call->number("to").value_or(0) : id},
                          .from = {call->number("from").value_or(0)},
                          .slot = call->number("slot").value_or(0),
                          .text = call->text("key") != nullptr ? *call->text("key") : ""};
    if (const auto mistake = check_placement_request(request)) return done(mistake->reply());
    if (const auto refused = problem_if_leaderless_transfer(s.node->directory(), request))
      return done(refused->reply());
    if (const std::string* effect = call->text("effect"))
      return submit_if_effect_is(s, request, *effect, is_dry_run(*call), done);
    submit_request_as_job(s, request, is_dry_run(*call), done);
  };
  return {.method = "POST",
          .path = operation.path,
          .id = operation.id,
          .summary = operation.summary,
          .access = operation.kind == Request::Kind::kDecommission ? Access::kAdmin : Access::kOperator,
          .runs_on = RunsOn::kRangeLoop,
          .parameters = std::move(operation.parameters),
          .body = {},
          .answers = {{200, kJson, "Grant", "What would happen"},
                      {202, kJson, "Grant", "What happens now, and the job that does it"},
                      {404, kProblemJson, "Problem", "No such range or node"},
                      {409, kProblemJson, "Problem", "The request is refused, with the reason"}},
          .run = run};
}

json placement_decisions_json(const Directory& directory) {
  json list = json::array();
  for (const auto& [range, decision] : std::views::reverse(directory.decisions())) {
    list.push_back({{"at_ms", decision.time_ms},
                    {"range", range.value},
                    {"by", decision.by_operator ? "operator" : "planner"},
                    {"text", decision.text}});
  }
  return list;
}

}  // namespace

AdminReply refusal_of(std::string_view reply, std::string_view lists) {
  reply = reply.substr(0, reply.find('\r'));
  const std::string hint = "See " + std::string(lists) + ".";
  const RequestRefusal refusal = parse_request_refusal(reply);
  if (refusal == RequestRefusal::kNotFound)
    return Problem{.status = 404, .detail = std::string(reply.substr(kNoSuchThing.size())), .hint = hint}.reply();
  if (refusal == RequestRefusal::kNone)
    return Problem{.status = 503, .detail = std::string(reply.substr(1)), .hint = hint}.reply();
  return Problem{.status = 409,
                 .detail = std::string(reply.substr(kCannotBe.size())),
                 .hint = "Nothing was changed.",
                 .retryable = refusal == RequestRefusal::kTemporary}
      .reply();
}

AdminReply grant_of(std::string_view reply, std::string_view lists) {
  if (!reply.starts_with('+')) return refusal_of(reply, lists);
  return json_reply({{"dry_run", true}, {"effect", first_line_of(reply)}});
}

Parameter dry_run_parameter() {
  return {.name = "dry_run",
          .kind = ParameterKind::kChoice,
          .help = "true: says what would happen, and changes nothing",
          .example = "true",
          .choices = "true|false"};
}

bool is_dry_run(const RouteCall& call) { return call.text("dry_run") != nullptr && *call.text("dry_run") == "true"; }

void add_placement_routes(RouteTable& table, const AdminSources& sources) {
  using Kind = Request::Kind;
  const Parameter from{.name = "from",
                       .kind = ParameterKind::kNode,
                       .help = "node that loses its replica",
                       .example = "1",
                       .required = true};
  const Parameter to{
      .name = "to", .kind = ParameterKind::kNode, .help = "node that gets it", .example = "2", .required = true};
  const Parameter slot{.name = "slot",
                       .kind = ParameterKind::kNumber,
                       .help = "first slot of the new range; default: the middle",
                       .example = "512",
                       .low = 1,
                       .high = sharding::kSlots - 1};
  const Parameter key{.name = "key",
                      .kind = ParameterKind::kBytes,
                      .help = "the same in an ordered keyspace: first key of the new range",
                      .example = "m"};
  for (Operation& operation : std::vector<Operation>{
           {Kind::kSplit, "/v1/ranges/{id}/split", "splitRange", "Splits a range in two", {slot, key}},
           {Kind::kMerge, "/v1/ranges/{id}/merge", "mergeRange", "Merges this range with its right neighbour"},
           {Kind::kMove,
            "/v1/ranges/{id}/move",
            "moveRange",
            "Moves one replica of a range to another node",
            {from, to}},
           {Kind::kTransfer,
            "/v1/ranges/{id}/transfer",
            "transferRange",
            "Transfers a range's leadership to another node",
            {to}},
           {Kind::kDrain, "/v1/nodes/{id}/drain", "drainNode", "Moves all leaders off a node until it is resumed"},
           {Kind::kResume, "/v1/nodes/{id}/resume", "resumeNode", "Ends a drain, or cancels a decommission"},
           {Kind::kDecommission, "/v1/nodes/{id}/decommission", "decommissionNode",
            "Moves all replicas away from a node, running or dead, and removes it permanently"}}) {
    table.push_back(make_placement_route(sources, std::move(operation)));
  }
  table.push_back({.method = "GET",
                   .path = "/v1/balancer/decisions",
                   .id = "listDecisions",
                   .summary = "Recent decisions about ranges, with their reasons",
                   .access = Access::kViewer,
                   .runs_on = RunsOn::kRangeLoop,
                   .parameters = {},
                   .body = {},
                   .answers = {{200, kJson, R"({"type": "array", "items": {"$ref": "#/components/schemas/Decision"}})",
                                "The newest one first; at most 200"}},
                   .run = [&sources](const CallPointer&, const AdminDone& done) {
                     done(json_reply(placement_decisions_json(sources.node->directory())));
                   }});
}

}  // namespace cairn::server
