#include "server/cluster/planner/grants.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "consensus/quorum_rule.h"
#include "server/cluster/planner/cluster_health.h"
#include "server/cluster/planner/feed_grants.h"
#include "server/cluster/planner/index_grants.h"
#include "server/cluster/planner/key_move_grants.h"
#include "server/cluster/planner/keyspace_grants.h"
#include "server/cluster/planner/leader_zones.h"
#include "server/cluster/planner/range_change_orders.h"
#include "sharding/range_orders.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {
constexpr size_t kHindrancesMax = 10;
constexpr std::string_view kFirstRemoveSilentNodes =
    "too few other replicas of range {} answer; first start their nodes, or decommission those";

template <class... Args>
Error operator_request_error(fmt::format_string<Args...> format, Args&&... args) {
  return {ErrorCode::kInvalidArgument, fmt::format(format, std::forward<Args>(args)...)};
}

bool has_reachable_quorums(const sharding::RangeDescriptor& row, const PlannerFacts& facts) {
  const auto reached =
      std::ranges::count_if(row.members, [&](const auto& member) { return facts.reaches(member.first); });
  if (consensus::protocol_of(row.keyspace_id) == consensus::Protocol::kSites)
    return static_cast<size_t>(reached) >= site_replicas_needed_for_move(row.members.size());
  return consensus::can_elect_and_accept(static_cast<size_t>(reached), row.members.size(), row.accept_quorum);
}

// The move of a `sites` range needs the replicas that stay. The one on `from` cannot confirm it.
bool can_move_replica(const sharding::RangeDescriptor& row, NodeId from, const PlannerFacts& facts) {
  if (consensus::protocol_of(row.keyspace_id) != consensus::Protocol::kSites || row.members.size() < 2)
    return has_reachable_quorums(row, facts);
  const auto stays = [&](const auto& member) { return member.first != from && facts.reaches(member.first); };
  return static_cast<size_t>(std::ranges::count_if(row.members, stays)) >=
         site_replicas_needed_for_move(row.members.size());
}

// Returns why the node cannot receive a replica now, or an empty string if it can.
std::string why_node_cannot_take_replica(const NodeRecord& node, const PlannerFacts& facts) {
  if (node.membership != Membership::kUp)
    return fmt::format("node {} is {}", node.id.value, to_string(node.membership));
  if (!facts.reaches(node.id)) return fmt::format("node {} does not answer", node.id.value);
  if (!facts.node(node.id).has_room) return fmt::format("the disk of node {} is full", node.id.value);
  return {};
}

// Returns the standby zone if the node has the range's last replica there and still works, or else nothing.
std::string zone_that_keeps_replica(NodeId node, const sharding::RangeDescriptor& row, const PlannerFacts& facts) {
  const TwoZones zones = two_zones_of(facts);
  const std::string standby = zones.quotas(row.keyspace_id).standby;
  const bool is_last = zones.is_in(node, standby) && zones.count_in(sharding::nodes_of(row.members), standby) == 1;
  return is_last && facts.reaches(node) && facts.node(node).has_room ? standby : "";
}

class Grant {
 public:
  Grant(const Request& request, const PlannerFacts& facts)
      : request_(request), facts_(facts), directory_(*facts.directory), edits_(facts, true) {}

  Result<DirectoryChange> decide() {
    if (!directory_.cluster() || directory_.ranges().empty())
      return operator_request_error("the cluster has no ranges yet");
    switch (request_.kind) {
      case Request::Kind::kSplit: CAIRN_TRY_VOID(split()); break;
      case Request::Kind::kMerge: CAIRN_TRY_VOID(merge()); break;
      case Request::Kind::kMove: CAIRN_TRY_VOID(request_.serial != 0 ? cancel_order() : move()); break;
      case Request::Kind::kTransfer: CAIRN_TRY_VOID(transfer()); break;
      case Request::Kind::kDrain: CAIRN_TRY_VOID(drain()); break;
      case Request::Kind::kResume: CAIRN_TRY_VOID(resume()); break;
      case Request::Kind::kDecommission: CAIRN_TRY_VOID(decommission()); break;
      case Request::Kind::kCreateKeyspace:
      case Request::Kind::kChangeKeyspace:
      case Request::Kind::kRenumberKeyspace:
      case Request::Kind::kConfirmPrefixes:
      case Request::Kind::kDeleteKeyspace: return plan_keyspace_request(request_, facts_);
      case Request::Kind::kLimitKeyspace: return plan_size_limit_change(request_, directory_);
      case Request::Kind::kCreateKeyspaceForNumber: return plan_keyspace_for_database(request_.serial, facts_);
      case Request::Kind::kCreateIndex:
      case Request::Kind::kDropIndex:
      case Request::Kind::kChangeIndex:
      case Request::Kind::kTellOfIndex: return plan_index_request(request_, *facts_.directory);
      case Request::Kind::kSetFeed: return plan_feed_request(request_, facts_);
      case Request::Kind::kNoteMinorityWrites: note_minority_writes(); break;
      case Request::Kind::kMovePrefixes:
      case Request::Kind::kBeginKeyMove: return plan_key_move_start(request_, facts_);
      case Request::Kind::kAdvanceKeyMove:
      case Request::Kind::kCancelKeyMove: return plan_key_move_step(request_, facts_);
      case Request::Kind::kClientsPaused:
      case Request::Kind::kSurvivors:
      case Request::Kind::kCarriedOut: return operator_request_error("that is no request of an operator");
    }
    return std::move(edits_.change);
  }

 private:
  void note_minority_writes() {
    ClusterRecord cluster = *directory_.cluster();
    edits_.change.events.push_back(
        fmt::format("the keyspace with the id {} takes writes of a minority", request_.slot));
    if (!cluster.minority_writes.insert(KeyspaceId{static_cast<uint32_t>(request_.slot)}).second) return;
    std::erase_if(cluster.minority_writes, [this](KeyspaceId id) { return !directory_.keyspaces().contains(id); });
    edits_.change.cluster = std::move(cluster);
  }

  Result<NodeRecord> member(NodeId id) const {
    const auto found = directory_.nodes().find(id);
    if (found == directory_.nodes().end()) return Error{ErrorCode::kNotFound, fmt::format("no node {}", id.value)};
    return found->second;
  }

  // Returns the range's descriptor if a new change may be ordered for it. With `whole`, all its replicas must be
  // healthy.
  Result<sharding::RangeDescriptor> range_without_order(RangeId id, bool whole) const {
    if (id == kSystemRange)
      return operator_request_error("range 0 holds the records of the cluster, and every node has it");
    const sharding::RangeDescriptor* row = directory_.find_range(id);
    if (row == nullptr) return Error{ErrorCode::kNotFound, fmt::format("no range {}", id.value)};
    if (directory_.with_orders().contains(id))
      return operator_request_error("range {}{}{}", id.value, kRangeIsBusy, row->decision.text);
    const RangeFacts* led = facts_.led(*row);
    if (led == nullptr || !has_reachable_quorums(*row, facts_))
      return operator_request_error("no leader of range {} is known{}", id.value, kJustNow);
    const auto reached = [&](const auto& member) { return facts_.reaches(member.first); };
    if (whole && (!led->healthy || !std::ranges::all_of(row->members, reached))) {
      return operator_request_error("a replica of range {} is silent or behind{}", id.value, kJustNow);
    }
    return *row;
  }

  Result<sharding::RangeDescriptor> range_to_reshape(RangeId id) const {
    const sharding::RangeDescriptor* row = directory_.find_range(id);
    const consensus::Protocol protocol = consensus::protocol_of(row != nullptr ? row->keyspace_id : KeyspaceId{});
    if (is_convergent(protocol)) {
      return operator_request_error("the ranges of a keyspace with the consensus {} keep their bounds",
                                    to_string(protocol));
    }
    return range_without_order(id, true);
  }

  Result<void> split() {
    CAIRN_TRY(const auto row, range_to_reshape(request_.range));
    if (row.whole) return operator_request_error("a keyspace with the sharding whole has one range");
    if (directory_.range_map().spans(row.keyspace_id).size() >= sharding::kSlots)
      return operator_request_error("a keyspace has at most {} ranges", sharding::kSlots);
    if (is_ordered(row.keyspace_id)) return split_by_key(row);
    if (!request_.text.empty())
      return operator_request_error("range {} splits before a slot, not before a key", row.id.value);
    if (row.first_slot == row.last_slot) return operator_request_error("range {} has only one slot", row.id.value);
    const uint64_t slot = request_.slot != 0 ? request_.slot : (row.first_slot + row.last_slot + 1) / 2;
    if (slot <= row.first_slot || slot > row.last_slot) {
      return operator_request_error("range {} can split before the slots {} to {}", row.id.value, row.first_slot + 1,
                                    row.last_slot);
    }
    edits_.plan_split(row, static_cast<uint32_t>(slot), {}, {});
    return {};
  }

  Result<void> split_by_key(const sharding::RangeDescriptor& row) {
    if (request_.slot != 0)
      return operator_request_error("range {} splits before a key, not before a slot", row.id.value);
    const std::string& key = request_.text.empty() ? facts_.led(row)->middle : request_.text;
    if (key.empty())
      return operator_request_error("range {} has too little on the disk to find its middle; name a key", row.id.value);
    if (key.size() > kSplitKeyMax)
      return operator_request_error("a key to split before has at most {} bytes", kSplitKeyMax);
    if (!sharding::splits_at(row, 0, key))
      return operator_request_error("range {} has the {}, and must keep the first", row.id.value,
                                    sharding::bounds_text(row));
    edits_.plan_split(row, 0, key, {});
    return {};
  }

  Result<void> merge() {
    CAIRN_TRY(const auto left, range_to_reshape(request_.range));
    const auto* next = directory_.range_map().span_behind(left);
    if (next == nullptr) return operator_request_error("range {} has no right neighbour", left.id.value);
    CAIRN_TRY(const auto right, range_without_order(next->range, true));
    for (const auto& [node, replica] : left.members) {
      if (right.replica_on(node).value == 0) CAIRN_TRY_VOID(check_destination(node));
    }
    CAIRN_TRY_VOID(check_zone_quotas(right.id, sharding::nodes_of(left.members)));
    edits_.plan_merge(left, right, {});
    return {};
  }

  Result<void> check_destination(NodeId id) const {
    CAIRN_TRY(const NodeRecord node, member(id));
    const std::string why = why_node_cannot_take_replica(node, facts_);
    return why.empty() ? Result<void>() : operator_request_error("{}", why);
  }

  Result<void> check_zone_quotas(RangeId range, const std::vector<NodeId>& nodes) const {
    const std::string why = why_move_breaks_zone_quotas(facts_, range, nodes);
    return why.empty() ? Result<void>() : operator_request_error("{}", why);
  }

  Result<void> move() {
    CAIRN_TRY(const auto row, range_without_order(request_.range, false));
    CAIRN_TRY_VOID(member(request_.from));
    CAIRN_TRY_VOID(check_destination(request_.node));
    std::vector<NodeId> nodes = sharding::nodes_of(row.members);
    if (std::erase(nodes, request_.from) == 0)
      return operator_request_error("node {} has no replica of range {}", request_.from.value, row.id.value);
    if (row.replica_on(request_.node).value != 0)
      return operator_request_error("node {} has a replica of range {} already", request_.node.value, row.id.value);
    if (!can_move_replica(row, request_.from, facts_))
      return operator_request_error(kFirstRemoveSilentNodes, row.id.value);
    nodes.push_back(request_.node);
    CAIRN_TRY_VOID(check_zone_quotas(row.id, nodes));
    edits_.plan_replica_move(row, nodes, {});
    if (!two_zones_of(facts_).quotas(row.keyspace_id).applies()) warn_of_majority(nodes, "zone", &NodeRecord::zone);
    warn_of_majority(nodes, "machine", &NodeRecord::machine);
    return {};
  }

  // Warns if the zone or machine that gets a replica then has so many that the range depends on it.
  void warn_of_majority(const std::vector<NodeId>& nodes, std::string_view kind, std::string NodeRecord::*domain) {
    const std::string& name = directory_.nodes().at(request_.node).*domain;
    const auto is_there = [&](const auto& node) { return node.second.*domain == name; };
    const auto copies = static_cast<size_t>(std::ranges::count_if(
        directory_.nodes(), [&](const auto& node) { return is_there(node) && std::ranges::count(nodes, node.first); }));
    if (name.empty() || copies < 2 || 2 * copies < nodes.size() || std::ranges::all_of(directory_.nodes(), is_there))
      return;
    edits_.change.events.front() +=
        fmt::format("; {0} {1} then has {2} of its {3} replicas, and the range has no majority without that {0}", kind,
                    name, copies, nodes.size());
  }

  // Cancels a range's pending change by ordering a move to its current members, as RangeDirector does. That is safe at
  // any stage: the descriptor lists the old replicas until the system range records the end, and only the system range
  // decides a merge.
  Result<void> cancel_order() {
    const sharding::RangeDescriptor* row = directory_.find_range(request_.range);
    if (row == nullptr || row->serial != request_.serial || !directory_.with_orders().contains(row->id))
      return Error{ErrorCode::kNotFound, "it is too late: that job has ended"};
    std::vector<const sharding::RangeDescriptor*> rows{row};
    if (row->order.kind == sharding::RangeOrder::Kind::kSplit) {
      return operator_request_error(
          "it is too late: a split is one entry in the log of range {}, which may have it already. When it has "
          "ended, `cairnd range merge {}` joins the halves",
          row->id.value, row->id.value);
    }
    if (row->order.kind == sharding::RangeOrder::Kind::kMove) {
      CAIRN_TRY_VOID(check_cancellable(*row));
    } else if (const sharding::RangeDescriptor* other = directory_.find_range(row->order.other)) {
      rows.push_back(other);
    }
    for (const sharding::RangeDescriptor* one : rows)
      edits_.plan_replica_move(*one, sharding::nodes_of(one->members), "an operator has cancelled its job");
    return {};
  }

  // Refuses a cancellation if the planner would order the same change again, or if undoing it may wait for an
  // unreachable node.
  Result<void> check_cancellable(const sharding::RangeDescriptor& row) const {
    if (row.order.members == row.members)
      return operator_request_error("range {} keeps its nodes already: {}", row.id.value, row.decision.text);
    for (const auto& member : row.members) {
      if (std::ranges::count(row.order.members, member) > 0) continue;
      const auto node = directory_.nodes().find(member.first);
      if (node != directory_.nodes().end() && node->second.membership == Membership::kLeaving) {
        return operator_request_error("range {} moves because node {} leaves; cancel the job decommission-{} first",
                                      row.id.value, member.first.value, member.first.value);
      }
      if (node == directory_.nodes().end() || node->second.leaves() || !facts_.reaches(member.first))
        return operator_request_error("node {} does not answer, so it cannot keep its replica", member.first.value);
    }
    const size_t wanted = directory_.replication_factor(row.keyspace_id);
    if (row.order.members.size() == row.members.size() || row.members.size() == wanted) return {};
    return operator_request_error(
        "range {} has {} replicas, and its keyspace wants {}; change that first: `cairnd keyspace set {} "
        "--replication-factor {}`",
        row.id.value, row.members.size(), wanted, row.keyspace, row.members.size());
  }

  Result<void> transfer() {
    CAIRN_TRY(const auto row, range_without_order(request_.range, false));
    CAIRN_TRY_VOID(check_destination(request_.node));
    if (row.replica_on(request_.node).value == 0)
      return operator_request_error("node {} has no replica of range {}", request_.node.value, row.id.value);
    CAIRN_TRY_VOID(check_leader_zones(row));
    edits_.set_preferred_leader(row, request_.node, {});
    return {};
  }

  // The planner would take back a transfer out of the zone that the keyspace prefers.
  Result<void> check_leader_zones(const sharding::RangeDescriptor& row) const {
    const std::vector<std::string> zones = two_zones_of(facts_).leader_zones(row.keyspace_id);
    const auto rank = [&](NodeId node) { return std::ranges::find(zones, directory_.nodes().at(node).zone); };
    for (const auto& [node, replica] : row.members) {
      if (!facts_.can_lead(node) || rank(node) >= rank(request_.node)) continue;
      return operator_request_error(
          "keyspace {} wants its leaders in the zone {}; `cairnd keyspace set --leader-zones` changes that",
          row.keyspace, sharding::quoted(*rank(node)));
    }
    return {};
  }

  void become(NodeRecord node, Membership membership, std::string event, bool is_written_off = false) {
    edits_.change.events.push_back(std::move(event));
    if (node.membership == membership && node.is_written_off == is_written_off) return;
    node.membership = membership;
    node.is_written_off = is_written_off;
    edits_.change.nodes.push_back(std::move(node));
  }

  Result<void> drain() {
    CAIRN_TRY(const NodeRecord node, member(request_.node));
    if (node.leaves()) return operator_request_error("node {} is {}", node.id.value, to_string(node.membership));
    size_t owned = 0;
    for (const auto& [id, row] : directory_.ranges()) {
      owned += !consensus::is_convergent(row.keyspace_id) && directory_.owner(id) == node.id ? 1 : 0;
      const auto can_lead = [&](const auto& other) {
        return other.first != node.id &&
               why_node_cannot_take_replica(directory_.nodes().at(other.first), facts_).empty();
      };
      if (row.replica_on(node.id).value != 0 && std::ranges::none_of(row.members, can_lead)) {
        return operator_request_error("no other node can lead range {}", id.value);
      }
    }
    become(node, Membership::kDrained,
           fmt::format("node {} hands over {} leaderships and keeps its replicas", node.id.value, owned));
    return {};
  }

  Result<void> resume() {
    CAIRN_TRY(const NodeRecord node, member(request_.node));
    if (node.membership == Membership::kLost)
      return operator_request_error("node {} is lost permanently", node.id.value);
    become(node, Membership::kUp, fmt::format("node {} takes its share of replicas and leaderships", node.id.value));
    return {};
  }

  Result<void> decommission() {
    CAIRN_TRY(NodeRecord node, member(request_.node));
    size_t staying = 0, held = 0;
    bool has_convergent_replica = false;
    uint64_t bytes = 0;
    std::set<std::string> zones, machines;
    size_t machines_left = 0;  // A node without a machine name counts as a separate machine.
    for (const auto& [id, other] : directory_.nodes()) {
      if (id == node.id || other.leaves() || facts_.is_dead(id)) continue;
      ++staying;
      zones.insert(other.zone);
      machines_left += other.machine.empty() || machines.insert(other.machine).second ? 1 : 0;
    }
    for (const auto& [id, row] : directory_.ranges()) {
      const bool holds = row.replica_on(node.id).value != 0;
      // Even a node without a replica of this range matters: it may be the only destination for the replica of another
      // leaving node.
      const bool moves =
          holds || std::ranges::any_of(row.members, [&](const auto& member) {
            const auto record = directory_.nodes().find(member.first);
            return record != directory_.nodes().end() && record->second.membership == Membership::kLeaving;
          });
      const size_t copies = std::min<size_t>(row.members.size(), directory_.replication_factor(row.keyspace_id));
      if (moves && !node.leaves() && staying < copies) {
        if (staying == 0) break;
        return operator_request_error(
            "range {} has {} replicas, and only {} nodes would be left; add a node first, or keep fewer replicas: "
            "`cairnd keyspace set {} --replication-factor {}`",
            id.value, copies, staying, row.keyspace, staying);
      }
      if (!holds) continue;
      ++held;
      has_convergent_replica = has_convergent_replica || consensus::is_convergent(row.keyspace_id);
      if (const RangeFacts* led = facts_.led(row)) bytes += led->bytes;
      if (node.leaves()) continue;
      if (has_reachable_quorums(row, facts_) && !can_move_replica(row, node.id, facts_))
        return operator_request_error(kFirstRemoveSilentNodes, id.value);
      if (!has_reachable_quorums(row, facts_)) {
        return operator_request_error(
            "most replicas of range {} do not answer, so it cannot move. Start their nodes; if they are lost "
            "permanently, `cairnd recover` continues without them",
            id.value);
      }
      if (!facts_.reaches(node.id)) continue;  // An unreachable node adds no failure domain.
      if (!node.zone.empty() && !zones.contains(node.zone) && zones.size() < copies) {
        return operator_request_error(
            "node {} is the last one of zone {}, and only {} zones would be left for {} replicas; add a node first",
            node.id.value, node.zone, zones.size(), copies);
      }
      if (!node.machine.empty() && !machines.contains(node.machine) && machines_left + 1 == copies) {
        return operator_request_error(
            "node {} is the last one of machine {}, and only {} machines would be left for {} replicas; add a node "
            "first",
            node.id.value, node.machine, machines_left, copies);
      }
    }
    if (staying == 0) return operator_request_error("node {} is the last one", node.id.value);
    node.leaves_with = held;
    const bool writes_off = has_convergent_replica && !facts_.reaches(node.id) && !facts_.node(node.id).heard;
    become(node, std::max(node.membership, Membership::kLeaving),
           fmt::format("node {} hands over {} replicas with {} bytes, and then leaves the cluster permanently{}",
                       node.id.value, held, bytes,
                       writes_off ? ". It does not answer, so writes to eventually consistent keyspaces that no other "
                                    "node has are lost"
                                  : ""),
           writes_off);
    return {};
  }

  const Request& request_;
  const PlannerFacts& facts_;
  const Directory& directory_;
  RangeChangeOrders edits_;
};

}  // namespace

Result<DirectoryChange> plan_operator_request(const Request& request, const PlannerFacts& facts) {
  CAIRN_TRY(DirectoryChange change, Grant(request, facts).decide());
  if (!change.key_moves) CAIRN_TRY_VOID(check_change_beside_key_move(change, *facts.directory));
  return change;
}

std::string plan_result_to_resp_reply(const Result<DirectoryChange>& granted) {
  std::string text = granted ? "+" + (granted->events.empty() ? "OK" : granted->events.front())
                             : std::string(granted.error().code == ErrorCode::kNotFound ? kNoSuchThing : kCannotBe) +
                                   granted.error().message;
  // A zone name may contain line breaks.
  std::ranges::replace_if(
      text, [](char c) { return c == '\r' || c == '\n'; }, ' ');
  return text + "\r\n";
}

RequestRefusal parse_request_refusal(std::string_view reply) {
  if (reply.starts_with(kNoSuchThing)) return RequestRefusal::kNotFound;
  if (!reply.starts_with(kCannotBe)) return RequestRefusal::kNone;
  constexpr std::string_view kRange = "range ";
  const std::string_view text = reply.substr(kCannotBe.size());
  const size_t after_id = std::min(text.find(' ', kRange.size()), text.size());
  if (text.starts_with(kRange) && text.substr(after_id).starts_with(kRangeIsBusy)) return RequestRefusal::kRangeBusy;
  return text.contains(kJustNow) ? RequestRefusal::kTemporary : RequestRefusal::kOther;
}

std::vector<std::string> decommission_blocking_reasons(NodeId node, const PlannerFacts& facts) {
  std::vector<std::string> found;
  for (const auto& [id, row] : facts.directory->ranges()) {
    if (row.replica_on(node).value == 0 || found.size() == kHindrancesMax) continue;
    if (!has_reachable_quorums(row, facts)) {
      found.push_back(fmt::format("most replicas of range {} do not answer", id.value));
      continue;
    }
    if (facts.directory->with_orders().contains(id)) {
      if (std::vector<std::string> of_move = range_change_blocking_reasons(row, facts); !of_move.empty()) {
        if (std::ranges::count(found, of_move.front()) == 0) found.push_back(std::move(of_move.front()));
        continue;
      }
    }
    const std::string zone = zone_that_keeps_replica(node, row, facts);
    std::string reasons = zone.empty() ? "" : "it must stay in the standby zone " + zone;
    bool placed = row.members.size() > facts.directory->replication_factor(row.keyspace_id);
    for (const auto& [other, record] : facts.directory->nodes()) {
      if (std::ranges::find(row.members, other, &sharding::Members::value_type::first) != row.members.end()) continue;
      if (!zone.empty() && record.zone != zone) continue;
      const std::string why = why_node_cannot_take_replica(record, facts);
      placed = placed || why.empty();
      reasons += (reasons.empty() ? "" : ", ") + why;
    }
    if (!placed)
      found.push_back(fmt::format("range {} has nowhere to go: {}", id.value,
                                  reasons.empty() ? "all nodes have a replica" : reasons));
  }
  return found;
}

std::vector<std::string> ranges_without_quorum(KeyspaceId keyspace, const PlannerFacts& facts) {
  std::vector<std::string> found;
  for (const auto& span : facts.directory->range_map().spans(keyspace)) {
    if (found.size() < kHindrancesMax && !has_reachable_quorums(*facts.directory->find_range(span.range), facts))
      found.push_back(fmt::format("most replicas of range {} do not answer", span.range.value));
  }
  return found;
}

std::vector<std::string> range_change_blocking_reasons(const sharding::RangeDescriptor& row,
                                                       const PlannerFacts& facts) {
  std::vector<std::string> found;
  if (!has_reachable_quorums(row, facts))
    found.push_back(fmt::format("most replicas of range {} do not answer", row.id.value));
  for (const auto& member : row.joining) {
    if (std::ranges::count(row.order.members, member) == 0) continue;
    if (!facts.reaches(member.first)) {
      found.push_back(fmt::format("node {} does not answer", member.first.value));
    } else if (!facts.node(member.first).has_room) {
      found.push_back(fmt::format("the disk of node {} is full", member.first.value));
    }
  }
  for (const auto& [node, replica] : row.order.members) {
    const auto wait = facts.node(node).waits.find(row.id);
    if (wait == facts.node(node).waits.end()) continue;
    found.push_back(
        fmt::format("node {0} waits for node {1}, which does not answer and may have writes of range {2} that no other "
                    "replica has. "
                    "Start that node, or give up those writes with `cairnd node decommission {1}`",
                    node.value, wait->second.value, row.id.value));
    break;
  }
  return found;
}

}  // namespace cairn::server
