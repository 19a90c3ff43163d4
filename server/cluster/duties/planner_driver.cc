#include "server/cluster/duties/planner_driver.h"

#include <utility>

#include "server/cluster/node.h"
#include "server/cluster/planner/grants.h"
#include "server/cluster/planner/keyspace_grants.h"
#include "server/cluster/router/prefix_search.h"
#include "server/replica/replica.h"

namespace cairn::server {
namespace {
constexpr size_t kRequestsMax = 1000;
constexpr std::string_view kNotLeading =
    "-CLUSTERDOWN the leader of the system range has changed; nothing was done\r\n";
constexpr std::string_view kOutcomeUnknown =
    "-INDETERMINATE the leader of the system range has changed; the request may have been granted\r\n";
}  // namespace

void PlannerDriver::tick() {
  watch_silence();
  go_on();
}

// On every node, so that a new leader of group 0 need not begin to count.
void PlannerDriver::watch_silence() {
  const NodeState& state = node_.state_;
  const Instant now = node_.now();
  const bool cut_off = !node_.hears_system_leader();  // then all the others seem silent
  for (const auto& [id, record] : state.directory.nodes()) {
    Instant& heard = heard_at_.try_emplace(id, now).first->second;
    if (cut_off || id == state.identity.node || state.peer(id).reachable) heard = now;
  }
  for (const auto& [id, report] : state.liveness) {
    if (!report.liveness.reachable) continue;
    for (const NodeId other : report.reachable) heard_at_[other] = now;
  }
}

void PlannerDriver::go_on() {
  if (writing_) return;
  if (!node_.leads_system() || !node_.state_.directory_loaded || node_.state_.draining) {
    for (const auto& [request, target] : std::exchange(requests_, {}))
      node_.system_shard().router().deliver(target, kNotLeading);
    return;
  }
  Replica* const replica = node_.system_replica();
  const consensus::Status group0 = replica->core().status();
  PlannerFacts known = facts();
  known.group0 = &group0;
  if (const auto checked = std::exchange(checked_, {}); checked && checked->term == group0.term) {
    DirectoryChange change = conclude_rule(*known.directory, checked->keyspace, checked->rule, checked->found);
    if (!change.empty()) return write(planner_.rows_of(std::move(change), known));
  }
  check_rule();
  PlannedStep step = planner_.next(known);
  if (auto* rows = std::get_if<SystemRows>(&step)) return write(std::move(*rows));
  if (!requests_.empty()) {
    const auto [request, target] = requests_.front();
    requests_.pop_front();
    serve(request, target, known);
    go_on_later();
  }
  if (auto* change = std::get_if<consensus::ChangeConfig>(&step)) replica->step(std::move(*change));
  if (const auto* transfer = std::get_if<consensus::Transfer>(&step)) replica->step(*transfer);
}

// After an error it looks again.
void PlannerDriver::check_rule() {
  const auto due = checking_ ? std::nullopt : rule_to_check(node_.state_.directory);
  if (!due) return;
  checking_ = true;
  const Checked asked{node_.system_replica()->core().term(), due->first, due->second};
  find_key_with_prefix(node_.system_shard().router(), asked.rule.from, asked.rule.prefix,
                       [this, asked](const Result<std::optional<std::string>>& key) {
                         checking_ = false;
                         if (key) checked_.emplace(asked).found = key->has_value();
                         if (key) go_on_later();
                       });
}

void PlannerDriver::go_on_later() {
  if (std::exchange(later_, true)) return;
  node_.system_shard().run_later([this] {
    later_ = false;
    go_on();
  });
}

void PlannerDriver::request(std::string_view encoded, const ReplyTarget& target) {
  const auto request = Request::decode(encoded);
  CommandRouter& router = node_.system_shard().router();
  if (!request) return router.deliver(target, "-ERR the leader of the system range does not know this request\r\n");
  go_on_later();
  if (request->kind == Request::Kind::kCarriedOut) {
    planner_.carried_out(*request);
    return router.deliver(target, "+OK\r\n");
  }
  if (request->kind == Request::Kind::kSurvivors) {
    if (auto replicas = decode_survivors(request->text)) planner_.recovery().told(request->node, std::move(*replicas));
    return router.deliver(target, "+OK\r\n");
  }
  if (requests_.size() == kRequestsMax)
    return router.deliver(target, "-BUSY too many requests wait; nothing was done\r\n");
  requests_.emplace_back(*request, target);
}

void PlannerDriver::serve(const Request& request, const ReplyTarget& target, const PlannerFacts& facts) {
  Result<DirectoryChange> granted = grant(request, facts);
  const auto answer = [this, target, reply = reply_of(granted)](bool written) {
    node_.system_shard().router().deliver(target, written ? reply : kOutcomeUnknown);
  };
  if (!granted || granted->empty()) return answer(true);
  write(planner_.rows_of(std::move(*granted), facts), answer);
}

PlannerFacts PlannerDriver::facts() const {
  const NodeState& state = node_.state_;
  const NodeOptions& options = state.options;
  PlannerFacts facts;
  facts.self = state.identity.node;
  facts.now = node_.now();
  facts.wall_ms = node_.env_.clock->wall_ms();
  facts.directory = &state.directory;
  facts.settings = &options;
  facts.given_up = &state.identity.given_up;
  if (options.bootstrap && facts.self == NodeId{1} && !state.directory.cluster()) {
    ClusterRecord cluster;
    cluster.uuid = state.identity.cluster;
    cluster.initial_nodes = options.initial_nodes;
    cluster.whole = options.whole;
    cluster.ranges = options.whole ? 1 : options.ranges;
    cluster.replication_factor = options.replication_factor;
    cluster.level = kBuildLevel;
    cluster.rebalancing = options.rebalancing;
    facts.founding = {std::move(cluster), NodeRecord{facts.self, state.identity.uuid, options.addresses}};
  }
  for (const auto& [id, report] : state.liveness) {
    facts.nodes[id] = {report.liveness.reachable, state.leaving.leaving(id), true, report.reachable};
  }
  for (const auto& [id, record] : state.directory.nodes()) {
    PlannedNode& node = facts.nodes[id];
    node.has_room = node_.health_.has_room(id);
    node.level = node_.health_.level(id);
    if (const auto heard = heard_at_.find(id); heard != heard_at_.end()) node.silent_for = facts.now - heard->second;
    if (const auto zone = node_.reports_.zones().find(id); zone != node_.reports_.zones().end())
      node.zone = zone->second;
  }
  facts.leader_of = [&node = node_](RangeId range) {
    const auto& leaders = node.shard_of(range).router().leaders();
    const auto found = leaders.find(range);
    return found == leaders.end() ? NodeId{} : found->second;
  };
  facts.ranges = &node_.reports_.facts();
  facts.ranges_version = node_.reports_.version();
  return facts;
}

void PlannerDriver::write(SystemRows step, std::function<void(bool)> done) {
  writing_ = true;
  node_.write_system(
      [&](RowView& rows) {
        for (const auto& [key, value] : step.rows) rows.put(key, value);
        for (const std::string& key : step.removed) rows.remove(key);
      },
      [this, done = std::move(done)](bool written) {
        writing_ = false;
        if (written) go_on_later();
        if (done) done(written);
      });
  for (const std::string& event : step.events) node_.note(LogLevel::kInfo, event);
}

}  // namespace cairn::server
