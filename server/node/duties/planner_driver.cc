#include "server/node/duties/planner_driver.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "server/cluster/planner/grants.h"
#include "server/cluster/planner/keyspace_grants.h"
#include "server/cluster/planner/leader_zones.h"
#include "server/coordination/clients/prefix_search.h"
#include "server/node/data_plane/data_plane.h"
#include "server/node/duties/node_health_monitor.h"
#include "server/node/duties/range_stats_reporter.h"
#include "server/replica/replica.h"

namespace cairn::server {
namespace {
constexpr size_t kRequestsMax = 1000;
constexpr Duration kGatherMovesPerRound = 40 * kMillisecond;  // This gives 400 ms with 100 nodes.
constexpr std::string_view kNotLeading =
    "-CLUSTERDOWN the leader of the system range has changed; nothing was done\r\n";
constexpr std::string_view kOutcomeUnknown =
    "-INDETERMINATE the leader of the system range has changed; the request may have been granted\r\n";
}  // namespace

void PlannerDriver::tick() {
  update_last_reachable_times();
  if (state_.level() == kOldestLevel) planner_.upgrade().observe(build_planner_input());
  plan_and_apply_next_change();
}

// Tracks how long each member has been unreachable. Every node does so, so that a new leader of the system range does
// not start from zero.
void PlannerDriver::update_last_reachable_times() {
  const Instant now = loop_.now();
  const bool cut_off = !data_plane_.can_reach_system_leader();  // To a partitioned node, all others would seem dead.
  for (const auto& [id, record] : state_.directory.nodes()) {
    const auto hears_it = [&](const auto& peer) {
      return peer.second.liveness.reachable && std::ranges::count(peer.second.reachable, id) != 0;
    };
    Instant& heard = heard_at_.try_emplace(id, now).first->second;
    if (cut_off || state_.reaches(id) || std::ranges::any_of(state_.liveness, hears_it)) heard = now;
  }
}

void PlannerDriver::plan_and_apply_next_change() {
  if (writing_) return;
  if (!data_plane_.leads_system() || !state_.directory_loaded || state_.draining) {
    for (const auto& [request, target] : std::exchange(requests_, {}))
      data_plane_.range_router().deliver(target, kNotLeading);
    return;
  }
  Replica* const replica = data_plane_.system_replica();
  const consensus::Status group0 = replica->core().status();
  PlannerFacts known = build_planner_input();
  known.group0 = &group0;
  known.has_unapplied_writes = replica->has_unproposed() || replica->applied() < group0.last_index;
  // A range's leader withholds data only for the changes that it has applied, and a rule takes effect wherever a client
  // connects. So the next state of a rule waits for the standby here.
  const bool rule_waits = checked_ && reachable_standby_awaits_metadata(known, checked_->keyspace);
  if (const auto checked = rule_waits ? std::nullopt : std::exchange(checked_, {});
      checked && checked->term == group0.term) {
    DirectoryChange change =
        advance_or_drop_prefix_rule(*known.directory, checked->keyspace, checked->rule, checked->found);
    if (!change.empty()) return write_system_rows(planner_.encode_change_with_slot_maps(std::move(change), known));
  }
  search_keys_for_prefix_rule();
  PlannedStep step = planner_.plan_next_step(known);
  if (auto* rows = std::get_if<SystemRows>(&step)) return write_system_rows(std::move(*rows));
  if (!requests_.empty()) {
    const auto [request, target] = requests_.front();
    requests_.pop_front();
    plan_and_commit_request(request, target, known);
    schedule_next_step();
  }
  if (auto* change = std::get_if<consensus::ChangeConfig>(&step)) replica->step(std::move(*change));
  if (const auto* transfer = std::get_if<consensus::Transfer>(&step)) replica->step(*transfer);
}

// Searches for existing keys with the prefix of a new rule. After an error, a later call searches again.
void PlannerDriver::search_keys_for_prefix_rule() {
  const auto due = checking_ || checked_ ? std::nullopt : next_prefix_rule_to_check(state_.directory);
  if (!due) return;
  checking_ = true;
  const Checked asked{data_plane_.system_replica()->core().term(), due->first, due->second};
  find_key_with_prefix(data_plane_.router(), asked.rule.from, asked.rule.prefix,
                       [this, asked](const Result<std::optional<std::string>>& key) {
                         checking_ = false;
                         if (key) checked_.emplace(asked).found = key->has_value();
                         if (key) schedule_next_step();
                       });
}

void PlannerDriver::schedule_next_step() {
  if (std::exchange(later_, true)) return;
  loop_.run_later([this] {
    later_ = false;
    plan_and_apply_next_change();
  });
}

void PlannerDriver::request(std::string_view encoded, const ReplyTarget& target) {
  const auto request = Request::decode(encoded);
  RangeRouter& router = data_plane_.range_router();
  if (!request) return router.deliver(target, "-ERR the leader of the system range does not know this request\r\n");
  schedule_next_step();
  if (request->kind == Request::Kind::kCarriedOut) {
    planner_.record_order_completion(*request);
    return router.deliver(target, "+OK\r\n");
  }
  if (request->kind == Request::Kind::kClientsPaused) {
    data_plane_.key_mover().note_clients_paused(*request);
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

void PlannerDriver::plan_and_commit_request(const Request& request, const ReplyTarget& target,
                                            const PlannerFacts& facts) {
  Result<DirectoryChange> granted = plan_operator_request(request, facts);
  const auto answer = [this, target, reply = plan_result_to_resp_reply(granted)](bool written) {
    data_plane_.range_router().deliver(target, written ? reply : kOutcomeUnknown);
  };
  if (!granted || granted->empty()) return answer(true);
  write_system_rows(planner_.encode_change_with_slot_maps(std::move(*granted), facts), answer);
}

PlannerFacts PlannerDriver::build_planner_input() const {
  const NodeOptions& options = state_.options;
  PlannerFacts facts;
  facts.self = state_.identity.node;
  facts.now = loop_.now();
  facts.wall_ms = env_.clock->wall_ms();
  facts.directory = &state_.directory;
  facts.settings = &options;
  facts.given_up = &state_.identity.given_up;
  facts.fence_index_at_takeover = state_.identity.fence_index_at_takeover;
  if (options.bootstrap && facts.self == NodeId{1} && !state_.directory.cluster()) {
    ClusterRecord cluster;
    cluster.uuid = state_.identity.cluster;
    cluster.initial_nodes = options.initial_nodes;
    cluster.whole = options.whole;
    cluster.ranges = options.whole ? 1 : options.ranges;
    cluster.ranges_min = options.whole || options.ranges_named ? 0 : 1;
    cluster.replication_factor = options.replication_factor;
    cluster.level = kBuildLevel;
    cluster.rebalancing = options.rebalancing;
    cluster.cluster_ports = !options.whole;
    cluster.sentinel_master = facts.self;
    NodeRecord founder{facts.self, state_.identity.uuid, options.addresses};
    founder.name = options.name;
    founder.internal = options.internal;
    if (cluster.cluster_ports) founder.cluster_address = options.cluster_address;
    facts.bootstrap_check = {std::move(cluster), std::move(founder)};
  }
  std::set<NodeId> heard_by_peers;
  for (const auto& [id, report] : state_.liveness) {
    if (report.heard() && report.findings)
      heard_by_peers.insert(report.findings->unreached.begin(), report.findings->unreached.end());
    facts.nodes[id] = {report.liveness.reachable, state_.leaving.leaving(id), true, report.reachable};
  }
  for (const auto& [id, record] : state_.directory.nodes()) {
    PlannedNode& node = facts.nodes[id];
    node.has_room = state_.has_room(id, facts.now);
    if (const auto disk = health_.disk_usage_of(id)) {
      // Round down to whole percent, so that not every write triggers a new plan.
      const uint64_t percent = std::max<uint64_t>(disk->scale_bytes / 100, 1);
      node.room_bytes = std::min(disk->room_bytes, disk->scale_bytes) / percent * percent;
      node.disk_bytes = disk->scale_bytes;
    }
    for (const auto& [range, source] : health_.waits_of(id)) node.waits[range] = source;
    node.on_probation = state_.on_probation(id);
    node.has_slow_disk = state_.slow_disks.contains(id);
    node.has_corrupt_metadata = state_.is_damaged(id, kSystemRange);
    node.heard = state_.hears(id) || heard_by_peers.contains(id);
    node.level = health_.supported_format_level(id);
    if (const auto heard = heard_at_.find(id); heard != heard_at_.end()) node.silent_for = facts.now - heard->second;
    if (const auto told = reports_.locations().find(id); told != reports_.locations().end()) {
      node.zone = told->second.zone;
      node.loop_is_full = told->second.loop_is_full;
      node.machine = told->second.machine;
    }
  }
  facts.leader_of = [this](RangeId range) { return data_plane_.range_router().last_leader(range); };
  facts.ranges = &reports_.facts();
  facts.traffic = &reports_.traffic();
  facts.ranges_version = reports_.version();
  facts.gather_moves_for = (state_.rest_rounds() - 1) * kGatherMovesPerRound;
  return facts;
}

void PlannerDriver::write_system_rows(SystemRows step, std::function<void(bool)> done) {
  CAIRN_ASSERT_MSG(!writing_, "one write to the system range is under way at a time");
  writing_ = true;
  CAIRN_ASSERT(data_plane_.leads_system());
  const auto effects = [&](RowView& rows) {
    for (const auto& [key, value] : step.rows) rows.put(key, value);
    for (const std::string& key : step.removed) rows.remove(key);
  };
  auto answered = [this, done = std::move(done)](std::string_view reply) {
    const bool written = reply == "+OK\r\n";
    writing_ = false;
    if (written) schedule_next_step();
    if (done) done(written);
  };
  data_plane_.system_replica()->write(effects,
                                      {data_plane_.range_router().register_reply_callback(std::move(answered))});
  for (const std::string& event : step.events) loop_.note(LogLevel::kInfo, event);
}

}  // namespace cairn::server
