// The ranges: where their replicas are, who leads, how far each has come.
#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <ranges>

#include "server/admin/admin_api.h"
#include "server/admin/keyspace_figures.h"
#include "server/admin/node_names.h"
#include "server/admin/replica_calls.h"
#include "server/call/internal_commands.h"
#include "server/call/keyspace_choices.h"
#include "server/cluster/wire/range_facts.h"
#include "server/node/node_admin.h"
#include "server/replica/range_status.h"
#include "sharding/key_encoding.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {

using nlohmann::json;

// How long an answer waits for a range to confirm its leader; then `leader` is null.
constexpr Duration kConfirmLimit = 3 * kSecond;
constexpr uint64_t kPageMax = 1000;
constexpr uint64_t kLagMax = 10'000;  // entries that a replica of a healthy range may be behind

std::string_view role_of(const RangeStatus& status, NodeId node) {
  if (node == status.consensus.leader) return "leader";
  return status.consensus.configuration.is_learner(node) ? "learner" : "follower";
}

struct ShownReplica {
  NodeId node;
  ReplicaId replica;
  std::string_view role;
  uint64_t match = 0, lag = 0;
  bool snapshotting = false;
  bool reachable = false;
};

std::vector<ShownReplica> replica_views(const NodeAdmin& node, const RangeStatus& status, bool confirmed) {
  std::map<NodeId, bool> reachable;
  for (const PeerView& peer : node.peers()) reachable[peer.record.id] = peer.reachable;
  std::vector<ShownReplica> views;
  const uint64_t last = status.consensus.last_index.value;
  for (const auto& member : status.consensus.configuration.members()) {
    ShownReplica view{member.node, member.replica, confirmed ? role_of(status, member.node) : "follower"};
    if (member.node == status.consensus.leader) view.match = last;
    for (const auto& peer : status.consensus.peers) {
      if (peer.member.node != member.node) continue;
      view.match = peer.match.value;
      view.lag = confirmed ? known_lag_entries(status.consensus, peer) : 0;
      view.snapshotting = peer.snapshotting;
    }
    view.reachable = reachable[member.node];
    views.push_back(view);
  }
  return views;
}

// They have no common log, so none lags by entries.
std::vector<ShownReplica> convergent_views(const NodeAdmin& node, const sharding::RangeDescriptor& row) {
  std::vector<ShownReplica> views;
  for (const HealthReport::Replica& copy : node.convergent_copies(row.id)) {
    const bool reachable = copy.state != ReplicaCondition::kUnreachable;
    views.push_back({copy.node, row.replica_on(copy.node), "peer", 0, 0,
                     reachable && copy.state != ReplicaCondition::kWhole, reachable});
  }
  return views;
}

std::string_view state_of(bool damaged, bool confirmed, const std::vector<ShownReplica>& replicas) {
  if (damaged) return "damaged";
  if (!confirmed) return "leaderless";
  const bool behind = std::any_of(replicas.begin(), replicas.end(), [](const ShownReplica& r) {
    return !r.reachable || r.snapshotting || r.lag > kLagMax;
  });
  return behind ? "degraded" : "healthy";
}

json local_json(const RangeStatus& status) {
  return {{"suspect", status.consensus.suspect || status.tablet.corrupt},
          {"damage", status.tablet.corruption},
          {"applied", status.tablet.applied.index.value},
          {"flushed", status.tablet.flushed.index.value},
          {"sstables", status.tablet.sstables},
          {"sstable_bytes", status.tablet.sstable_bytes},
          {"memtable_bytes", status.tablet.memtable_bytes}};
}

json bound_json(const std::string& bound) {
  const auto key = sharding::key_of_bound(bound);
  return key ? json(percent_encode(*key)) : json(nullptr);
}

// Lists the requests that suit the range's keyspace and bounds. Whether one is granted now, only its dry run tells.
json range_actions_json(const Directory& directory, RangeId id) {
  json actions = json::array();
  const sharding::RangeDescriptor* row = directory.find_range(id);
  if (row == nullptr) return actions;
  const bool is_led = !consensus::is_convergent(row->keyspace_id);
  if (is_led && !row->whole && (is_ordered(row->keyspace_id) || row->first_slot != row->last_slot))
    actions.push_back("split");
  if (is_led && directory.range_map().span_behind(*row) != nullptr) actions.push_back("merge");
  actions.push_back("move");
  if (is_led) actions.push_back("transfer");
  return actions;
}

// As its confirmed leader tells it, or as far as this node knows without one.
json range_json(const NodeAdmin& node, RangeId id, const std::optional<RangeStatus>& confirmed) {
  json out = {{"id", id.value}, {"keyspace", "system"}, {"slots", nullptr}, {"keys", nullptr}, {"generation", 0}};
  const auto descriptor = node.directory().ranges().find(id);
  if (descriptor != node.directory().ranges().end()) {
    out["keyspace"] = descriptor->second.keyspace;
    if (is_ordered(descriptor->second.keyspace_id)) {
      out["keys"] = {bound_json(descriptor->second.start_key), bound_json(descriptor->second.end_key)};
    } else {
      out["slots"] = {descriptor->second.first_slot, descriptor->second.last_slot};
    }
    out["generation"] = descriptor->second.generation;
  }
  out["actions"] = range_actions_json(node.directory(), id);
  const RangeFacts* told = node.range_facts(id);
  out["commands_per_s"] = told != nullptr ? told->load : 0;
  const NodeId owner = node.directory().owner(id);
  out["advertised_owner"] = owner.value == 0 ? json(nullptr) : json(owner.value);
  RangeStatus status;
  bool damaged = false;
  out["local"] = nullptr;
  if (const auto replica = node.replica(id)) {
    status = *replica;
    damaged = status.consensus.suspect || status.tablet.corrupt;
    out["local"] = local_json(status);
    const auto digest = node.digest(id);
    out["local"]["digest"] = digest ? json(fmt::format("{:016x}", *digest)) : json(nullptr);
  }
  if (status.consensus.configuration.voters.empty() && descriptor != node.directory().ranges().end()) {
    for (const auto& [member, replica] : descriptor->second.members)
      status.consensus.configuration.voters.push_back({member, replica});
  }
  const bool convergent =
      descriptor != node.directory().ranges().end() && consensus::is_convergent(descriptor->second.keyspace_id);
  if (confirmed) status = *confirmed;
  // In a convergent range any replica confirms the status, and none of them leads.
  out["leader"] = nullptr;
  if (confirmed && !convergent) {
    const auto leader = node.directory().nodes().find(status.consensus.leader);
    out["leader"] = {
        {"node", status.consensus.leader.value},
        {"name", node_name(node.directory(), status.consensus.leader)},
        {"client_addr", leader == node.directory().nodes().end() ? "" : leader->second.addresses.any_client()}};
  }
  const auto views =
      convergent ? convergent_views(node, descriptor->second) : replica_views(node, status, confirmed.has_value());
  out["replicas"] = json::array();
  for (const ShownReplica& view : views) {
    out["replicas"].push_back({{"node", view.node.value},
                               {"name", node_name(node.directory(), view.node)},
                               {"replica", view.replica.value},
                               {"role", view.role},
                               {"match", view.match},
                               {"lag", view.lag},
                               {"reachable", view.reachable},
                               {"snapshotting", view.snapshotting}});
  }
  out["state"] = state_of(damaged, confirmed.has_value(), views);
  out["term"] = status.consensus.term.value;
  out["commit"] = status.consensus.commit.value;
  out["applied"] = status.tablet.applied.index.value;
  out["log_first"] = status.consensus.first_index.value;
  out["log_last"] = status.consensus.last_index.value;
  out["size_bytes"] = status.tablet.sstable_bytes + status.tablet.memtable_bytes;
  return out;
}

// The objects of several ranges, asked for side by side.
class Gather : public std::enable_shared_from_this<Gather> {
 public:
  using Done = std::function<void(std::map<uint64_t, json>)>;
  Gather(const AdminSources& sources, Done done) : s_(sources), done_(std::move(done)) {}

  void start(const std::vector<RangeId>& ids, Duration limit = kConfirmLimit) {
    left_ = ids.size();
    if (ids.empty()) return finish();
    timer_ = s_.range_executor->run_after(limit, [self = shared_from_this(), ids] {
      self->timer_ = 0;
      for (const RangeId id : ids) self->arrived(id, std::nullopt);
    });
    for (const RangeId id : ids) {
      s_.node->confirmed_status(
          id, [self = shared_from_this(), id](const std::optional<RangeStatus>& status) { self->arrived(id, status); });
    }
  }

 private:
  void arrived(RangeId id, const std::optional<RangeStatus>& status) {
    if (!done_ || objects_.contains(id.value)) return;
    objects_[id.value] = range_json(*s_.node, id, status);
    if (--left_ == 0) finish();
  }
  void finish() {
    if (timer_ != 0) s_.range_executor->cancel(timer_);
    std::exchange(done_, nullptr)(std::move(objects_));
  }

  const AdminSources& s_;
  Done done_;
  std::map<uint64_t, json> objects_;
  size_t left_ = 0;
  TimerId timer_ = 0;
};

void one_range(const AdminSources& s, RangeId id, const AdminDone& done) {
  std::make_shared<Gather>(s, [done](std::map<uint64_t, json> found) {
    done(json_reply(found.begin()->second));
  })->start({id});
}

bool known(const NodeAdmin& node, RangeId id) { return id == kSystemRange || node.directory().ranges().contains(id); }

// A merge gives its result a new id, so a caller who follows one of the halves learns that id.
AdminReply unknown_range_reply(const Directory& directory, RangeId id) {
  Problem problem{
      .status = 404, .detail = fmt::format("no range {}", id.value), .hint = "/v1/ranges lists them.", .field = "id"};
  for (const auto& [merged, row] : directory.ranges()) {
    if (!std::ranges::contains(std::views::keys(row.made_from), id)) continue;
    problem.hint = fmt::format("It has merged into range {}.", merged.value);
    AdminReply reply = problem.reply();
    reply.headers.emplace_back("Link", fmt::format("</v1/ranges/{}>; rel=\"successor-version\"", merged.value));
    return reply;
  }
  return problem.reply();
}

bool wanted(const RouteCall& call, const json& range) {
  if (const auto node = call.number("node")) {
    const json& replicas = range.at("replicas");
    if (std::none_of(replicas.begin(), replicas.end(), [&](const json& r) { return r.at("node") == *node; }))
      return false;
  }
  if (const auto leader = call.number("leader")) {
    if (range.at("leader").is_null() || range.at("leader").at("node") != *leader) return false;
  }
  const std::string* state = call.text("state");
  return state == nullptr || range.at("state") == *state;
}

std::string next_link(const RouteCall& call, uint64_t after) {
  std::string link = fmt::format("</v1/ranges?cursor={}", after);
  for (const auto& [name, value] : call.parameters) {
    if (name != "cursor") link += fmt::format("&{}={}", name, percent_encode(value));
  }
  return link + ">; rel=\"next\"";
}

void range_list(const AdminSources& s, const CallPointer& call, const AdminDone& done) {
  const NodeAdmin& node = *s.node;
  const std::string* keyspace = call->text("keyspace");
  const auto after = call->number("cursor");
  const uint64_t limit = call->number("limit").value_or(kPageMax);
  std::vector<RangeId> ids;
  if ((keyspace == nullptr || *keyspace == "system") && !after) ids.push_back(kSystemRange);
  bool more = false;
  const auto& rows = node.directory().ranges();
  for (auto range = rows.upper_bound(RangeId{after.value_or(0)}); range != rows.end() && !more; ++range) {
    if (keyspace != nullptr && range->second.keyspace != *keyspace) continue;
    more = ids.size() >= limit;
    if (!more) ids.push_back(range->first);
  }
  const std::string link = more ? next_link(*call, ids.back().value) : "";
  std::make_shared<Gather>(s, [call, done, link](const std::map<uint64_t, json>& found) {
    json list = json::array();
    for (const auto& [id, range] : found) {
      if (wanted(*call, range)) list.push_back(range);
    }
    AdminReply reply = json_reply(list);
    if (!link.empty()) reply.headers.emplace_back("Link", link);
    done(std::move(reply));
  })->start(ids, call->number("wait_ms").value_or(kConfirmLimit / kMillisecond) * kMillisecond);
}

void ranges(const AdminSources& s, const CallPointer& call, const AdminDone& done) {
  const std::string* keyspace = call->text("keyspace");
  const auto named = keyspace != nullptr ? s.node->directory().keyspace_named(*keyspace) : KeyspaceId{};
  if (!named && *keyspace != "system") return done(no_keyspace("keyspace").reply());
  const std::string* key = call->text("key");
  if (key == nullptr) return range_list(s, call, done);
  const KeyspaceId holder = s.node->keyspace_choices().keyspace_of({.keyspace = named.value_or(KeyspaceId{})}, *key);
  const std::optional<RangeId> id = s.node->directory().range_map().locate({holder, sharding::key_slot(*key)}, *key);
  if (!id) return done(Problem{.status = 503, .detail = "the ranges are not created yet"}.reply());
  one_range(s, *id, done);
}

}  // namespace

void add_range_routes(RouteTable& table, const AdminSources& s) {
  table.push_back(
      {.method = "GET",
       .path = "/v1/ranges",
       .id = "listRanges",
       .summary = "The ranges, or with `key` the one that holds it; each as its leader confirms it",
       .access = Access::kViewer,
       .runs_on = RunsOn::kRangeLoop,
       .parameters =
           {{.name = "key",
             .kind = ParameterKind::kBytes,
             .help = "a key: the answer is its range's object, not a list",
             .example = "user:42"},
            {.name = "keyspace", .help = "name of a keyspace", .example = "default"},
            {.name = "node", .kind = ParameterKind::kNode, .help = "only ranges with a replica there", .example = "1"},
            {.name = "leader", .kind = ParameterKind::kNode, .help = "only ranges led by it", .example = "1"},
            {.name = "state",
             .kind = ParameterKind::kChoice,
             .help = "degraded: a replica is unreachable, far behind, or receives a snapshot",
             .example = "healthy",
             .choices = "healthy|degraded|leaderless|damaged"},
            {.name = "limit",
             .kind = ParameterKind::kNumber,
             .help = "ranges looked at for one page; the header Link names the next page",
             .example = "100",
             .low = 1,
             .high = kPageMax},
            {.name = "wait_ms",
             .kind = ParameterKind::kNumber,
             .help = "how long a list waits for the leaders, 3000 by default; the others count as leaderless",
             .example = "500",
             .low = 1,
             .high = kConfirmLimit / kMillisecond},
            {.name = "cursor",
             .kind = ParameterKind::kNumber,
             .help = "from Link: only ranges with a greater id",
             .example = "0"}},
       .body = {},
       .answers = {{200, kJson,
                    R"({"oneOf": [{"$ref": "#/components/schemas/Range"},
                                  {"type": "array", "items": {"$ref": "#/components/schemas/Range"}}]})",
                    "A list, or with `key` one object"},
                   {404, kProblemJson, "Problem", "No such keyspace"}},
       .run = [&s](const CallPointer& call, const AdminDone& done) { ranges(s, call, done); }});
  table.push_back(
      {.method = "GET",
       .path = "/v1/ranges/{id}",
       .id = "getRange",
       .summary = "One range",
       .access = Access::kViewer,
       .runs_on = RunsOn::kRangeLoop,
       .parameters = {{.name = "id", .kind = ParameterKind::kNumber, .help = "range id", .example = "1"}},
       .body = {},
       .answers = {{200, kJson, "Range", "The range"},
                   {404, kProblemJson, "Problem", "No such range; after a merge, the header Link names the new one"}},
       .run = [&s](const CallPointer& call, const AdminDone& done) {
         const RangeId id{call->number("id").value_or(0)};
         if (known(*s.node, id)) return one_range(s, id, done);
         done(unknown_range_reply(s.node->directory(), id));
       }});
}

}  // namespace cairn::server
