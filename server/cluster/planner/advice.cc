#include "server/cluster/planner/advice.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <map>

#include "base/units.h"
#include "server/cluster/backups/backup_corruption.h"
#include "server/cluster/backups/retention_failure.h"
#include "server/cluster/planner/network_messages.h"
#include "server/cluster/planner/planner_facts.h"
#include "server/commands/databases.h"

namespace cairn::server {
namespace {

constexpr size_t kBlockedJobsTold = 3;

// Returns how many replicas can fail while the others still form a majority.
size_t tolerated_failures(size_t replica_count) { return (replica_count - 1) / 2; }

// The zones of a cluster, or its machines: groups of nodes that fail together. A node that names none is a domain of
// its own.
class FailureDomains {
 public:
  using RangesByDomain = std::map<std::string_view, std::vector<RangeId>>;
  // For each zone or machine, the ranges that would lose their majority if it failed.
  struct Dependents {
    RangesByDomain needless;  // A better placement on the existing nodes would avoid the dependency.
    RangesByDomain forced;
  };

  FailureDomains(const std::vector<AdviceFacts::Node>& nodes, std::string AdviceFacts::Node::*name) {
    for (const AdviceFacts::Node& node : nodes) {
      if (!(node.*name).empty()) domain_of_[node.id] = node.*name;
      if (node.stays) ++nodes_in_[node.*name];
    }
  }

  bool has_several() const { return nodes_in_.size() > 1; }

  Dependents dependents(const std::vector<AdviceFacts::Range>& ranges) const {
    Dependents found;
    if (domain_of_.empty()) return found;
    for (const AdviceFacts::Range& range : ranges) {
      std::map<std::string_view, size_t> copies;
      for (const NodeId node : range.voters) {
        if (const auto domain = domain_of_.find(node); domain != domain_of_.end()) ++copies[domain->second];
      }
      for (const auto& [domain, count] : copies) {
        if (count < 2 || count <= tolerated_failures(range.voters.size())) continue;
        // The planner has spread the voters of the system range as far as it can.
        const bool is_needless = range.id.value != 0 && can_spread(range.voters.size());
        (is_needless ? found.needless : found.forced)[domain].push_back(range.id);
      }
    }
    return found;
  }

 private:
  bool can_spread(size_t copies) const {
    size_t places = 0;
    for (const auto& [name, nodes] : nodes_in_)
      places += name.empty() ? nodes : std::min(nodes, tolerated_failures(copies));
    return places >= copies;
  }

  std::map<NodeId, std::string_view> domain_of_;  // Nodes that name no domain are left out.
  // The number of nodes in each domain, without those that are being decommissioned.
  std::map<std::string_view, size_t> nodes_in_;
};

class Adviser {
 public:
  explicit Adviser(const AdviceFacts& facts) : facts_(facts) {}

  Advice take() {
    report_silent_peers();
    report_jobs();
    report_addresses();
    report_zones();
    report_machines();
    report_stale_users();
    report_unconfirmed_users();
    report_versions();
    for (const AdviceFacts::Keyspace& keyspace : facts_.keyspaces) {
      report_size(keyspace);
      report_load(keyspace);
    }
    for (const AdviceFacts::Node& node : facts_.nodes) report_room(node);
    for (const AdviceFacts::Node& node : facts_.nodes) report_table_indexes(node);
    report_backups();
    return std::move(out_);
  }

 private:
  void warn(const char* name, std::string text, std::string hint) {
    out_.warnings.push_back({name, false, std::move(text), std::move(hint)});
  }
  void note(const char* name, std::string text, std::string hint) {
    out_.notes.push_back({name, false, std::move(text), std::move(hint)});
  }

  void report_silent_peers() {
    if (facts_.silent_peers.empty()) return;
    if (!facts_.rejecting_peers.empty()) return report_rejecting_peers();
    std::vector<std::string> names;
    std::vector<uint64_t> lost;
    for (const auto& [id, address] : facts_.silent_peers) {
      names.push_back(fmt::format("node {} ({})", id.value, address));
      lost.push_back(id.value);
    }
    for (const NodeId id : facts_.given_up) lost.push_back(id.value);
    warn(
        "node_unreachable",
        fmt::format("since its start this node has found no majority; no answer comes from {}", fmt::join(names, ", ")),
        fmt::format(
            "Start them again; if they have new addresses, start them with --join {}. That loses nothing. Only if they "
            "are lost permanently: `cairnd recover --lost {}` shows what a recovery would lose, and asks.",
            facts_.own_address, fmt::join(lost, ",")));
  }

  // A peer that refuses the handshake is not lost, so a recovery must not be advised.
  void report_rejecting_peers() {
    std::vector<std::string> names;
    for (const auto& [id, address] : facts_.silent_peers) {
      if (facts_.rejecting_peers.contains(id)) names.push_back(fmt::format("node {} ({})", id.value, address));
    }
    warn("node_rejects",
         fmt::format("since its start this node has found no majority; its handshake is refused by {}",
                     fmt::join(names, ", ")),
         kRejectedHint);
  }

  void report_jobs() {
    size_t blocked = 0;
    for (const Job& job : facts_.jobs) {
      if (job.kind == Job::Kind::kRecovery) {
        report_recovery();
      } else if (job.state == Job::State::kBlocked && blocked++ < kBlockedJobsTold) {
        warn("job_blocked", fmt::format("job {} is blocked: {}", job.id, job.blocked_by.front()),
             fmt::format("{} `cairnd job show {}` lists all reasons, and `cairnd job cancel` cancels a job.",
                         job.kind == Job::Kind::kDecommission
                             ? "Start or add a node, or keep fewer replicas (`cairnd keyspace set`)."
                         : job.kind == Job::Kind::kIndex ? "Fix one key, then drop and recreate the index."
                                                         : "It continues automatically once that is fixed.",
                         job.id));
      }
    }
  }

  void report_recovery() {
    std::vector<uint64_t> lost;
    for (const NodeId id : facts_.given_up) lost.push_back(id.value);
    warn("recovery_unfinished",
         fmt::format("a recovery is half done: node{} {} {} abandoned here, and the cluster has not resumed yet",
                     lost.size() == 1 ? "" : "s", fmt::join(lost, ", "), lost.size() == 1 ? "is" : "are"),
         fmt::format("Keep the lost nodes off, and start all others. `cairnd recover --lost {}` tells every survivor.",
                     fmt::join(lost, ",")));
  }

  void report_addresses() {
    for (const std::string& address : facts_.unanswered) {
      warn("address_unanswered", fmt::format("a new node wants to join, and nobody answers at its address {}", address),
           "Correct peer.advertise on that node and start it again, or open that port.");
    }
    if (!facts_.own_address_doubt.empty())
      warn("address_unanswered", facts_.own_address_doubt, "Correct it on this node and start it again.");
    if (facts_.own_address_untold) {
      warn("address_untold",
           fmt::format("this node has the new peer address {}, and reaches no member to tell", facts_.own_address),
           "If the others have new addresses too, start them with --join and this address. That loses nothing.");
    }
  }

  void report_zones() {
    const FailureDomains zones(facts_.nodes, &AdviceFacts::Node::zone);
    if (!zones.has_several()) return;
    std::vector<AdviceFacts::Range> spread = facts_.ranges;
    std::erase_if(spread, [](const AdviceFacts::Range& range) { return range.has_primary_zone; });
    const auto [needless, forced] = zones.dependents(spread);
    for (const auto& [zone, ranges] : needless)
      warn("zone_majority", loss_text("zone", zone, ranges), move_hint("zone"));
    for (const auto& [zone, ranges] : forced) {
      note("zone_majority", loss_text("zone", zone, ranges),
           is_only_system(ranges)
               ? "Range 0 holds no keys: only changes to the cluster would wait. Up to five nodes vote in it, "
                 "from as many zones as there are: add nodes in other zones."
               : "Look for a mistyped cluster.zone in `cairnd node list`, or add nodes in other zones. With two zones, "
                 "`cairnd config set cluster.primary_zone=ZONE` puts all majorities into one.");
    }
  }

  // Warns of ranges that depend on one machine, even if the cluster has no other. Many clusters use one zone on
  // purpose, but several nodes on one machine only look fault tolerant.
  void report_machines() {
    const FailureDomains machines(facts_.nodes, &AdviceFacts::Node::machine);
    const auto [needless, forced] = machines.dependents(facts_.ranges);
    for (const auto& [machine, ranges] : needless)
      warn("machine_majority", loss_text("machine", machine, ranges), move_hint("machine"));
    for (const auto& [machine, ranges] : forced) {
      note("machine_majority", loss_text("machine", machine, ranges),
           is_only_system(ranges)
               ? "Range 0 holds no keys: only changes to the cluster would wait. Up to five nodes vote in it, "
                 "from as many machines as there are: add nodes on other machines."
               : "Add nodes on other machines, or look for two machines with the same cluster.machine.");
    }
  }

  static bool is_only_system(const std::vector<RangeId>& ranges) {
    return ranges.size() == 1 && ranges.front().value == 0;
  }

  static std::string move_hint(std::string_view kind) {
    return fmt::format(
        "`cairnd range move` moves a replica to another {}. The planner does so automatically, but leaves a range for "
        "cluster.settle_time where an operator has put it.",
        kind);
  }

  static std::string loss_text(std::string_view kind, std::string_view name, const std::vector<RangeId>& ranges) {
    return fmt::format("if {} {} is lost, range {} {} no majority", kind, name, ranges.front().value,
                       ranges.size() == 1 ? "has" : fmt::format("and {} more have", ranges.size() - 1));
  }

  void report_stale_users() {
    for (const AdviceFacts::Node& node : facts_.nodes) {
      if (!node.stale_users) continue;
      warn("users_stale",
           fmt::format("node {} gets no answer from the system range, so its users may be outdated", node.id.value),
           "Restore its link, or a majority of the system range. After acl.max_staleness it refuses logins.");
    }
  }

  void report_unconfirmed_users() {
    for (const AdviceFacts::Node& node : facts_.nodes) {
      if (!node.unconfirmed_users) continue;
      warn("users_unconfirmed",
           fmt::format("node {} is unreachable, and is not known to have the current users. If it is running, it may "
                       "admit clients by older rules, or without a login if it has missed the first users",
                       node.id.value),
           "Restore its link, or stop it. An isolated node keeps its old users only for acl.max_staleness.");
    }
  }

  void report_versions() {
    std::map<std::pair<uint32_t, std::string_view>, std::vector<uint64_t>> builds;
    for (const AdviceFacts::Node& node : facts_.nodes) {
      if (node.stays && !node.version.empty()) builds[{node.level, node.version}].push_back(node.id.value);
    }
    if (builds.size() < 2) return;
    std::vector<std::string> parts;
    for (const auto& [build, nodes] : builds) {
      parts.push_back(fmt::format("{} (level {}) on node{} {}", build.second, build.first, nodes.size() == 1 ? "" : "s",
                                  fmt::join(nodes, ", ")));
    }
    note("versions_differ", fmt::format("the nodes run different builds: {}", fmt::join(parts, "; ")),
         "Give all nodes the same version, one at a time.");
  }

  static std::string crossing_text(const AdviceFacts::Keyspace& keyspace) {
    const std::string& prefix = keyspace.verdict.prefix;
    return fmt::format("commands{} use keys of several slots",
                       prefix.empty() ? "" : " on keys that begin with " + sharding::quoted(prefix));
  }

  // Advises on a keyspace with multi-slot commands that has outgrown the split size. Only its first split costs speed:
  // from then on, such commands run as distributed transactions anyway.
  void report_size(const AdviceFacts::Keyspace& keyspace) {
    const uint64_t limit = sharding::size_limit(facts_.split_bytes, keyspace.verdict.traffic);
    if (!keyspace.verdict.traffic.crosses || keyspace.largest_bytes <= facts_.split_bytes) return;
    const std::string remedy = fmt::format(
        "Give the keys that are used together one {{tag}}, or keep the ranges as they are with `cairnd keyspace set {} "
        "--rebalancing fixed`.",
        keyspace.name);
    const std::string size = size_text(keyspace.largest_bytes);
    if (keyspace.ranges > 1 || keyspace.largest_bytes < limit / 4 * 3) {
      return note("split_withheld",
                  fmt::format("a range of keyspace {} has {}, and splits only at {}, because {}", keyspace.name, size,
                              size_text(limit), crossing_text(keyspace)),
                  remedy);
    }
    warn("split_ahead",
         fmt::format("keyspace {} has {} in its only range, which splits at {}; its {}, and will then be several times "
                     "slower{}",
                     keyspace.name, size, size_text(limit), crossing_text(keyspace),
                     keyspace.verdict.too_large ? "; some exceed the limits of a transaction, and will then fail" : ""),
         remedy);
  }

  void report_load(const AdviceFacts::Keyspace& keyspace) {
    const sharding::Traffic& traffic = keyspace.verdict.traffic;
    if (keyspace.hot_load != 0) {
      note("split_withheld",
           fmt::format("a range of keyspace {} serves {} commands a second, and does not split, because {}",
                       keyspace.name, keyspace.hot_load,
                       traffic.split_is_costly ? crossing_text(keyspace) : "no less busy node could lead one half"),
           traffic.split_is_costly ? "Give the keys that are used together one {tag}. Then the range can split."
                                   : "Add a node if the cluster is too slow.");
    }
    if (keyspace.ranges_min > 1 && sharding::belongs_together(keyspace.bytes, facts_.split_bytes, traffic)) {
      note("ranges_cross",
           fmt::format("keyspace {} keeps at least {} ranges, and its {}, so they run as transactions", keyspace.name,
                       keyspace.ranges_min, crossing_text(keyspace)),
           fmt::format("In one range they are several times faster. `cairnd keyspace set {} --ranges-min 1` lets the "
                       "ranges merge.",
                       keyspace.name));
    }
  }

  void report_room(const AdviceFacts::Node& node) {
    constexpr uint64_t kLowShare = 10;
    constexpr std::array<std::string_view, 4> kParts{"its tables", "its log", "snapshots and files that readers hold",
                                                     "other files on its file system"};
    if (!node.disk || node.disk->room_bytes >= node.disk->scale_bytes / kLowShare) return;
    const size_t part = std::min<size_t>(static_cast<size_t>(node.disk->largest), kParts.size() - 1);
    warn("disk_low",
         fmt::format("the disk of node {} has {} left for writes; the largest part is {}, with {}", node.id.value,
                     size_text(node.disk->room_bytes), kParts.at(part), size_text(node.disk->largest_bytes)),
         "Delete keys or other files, grow the disk or disk.budget, or add a node. A full disk refuses writes that add "
         "data.");
  }

  void report_table_indexes(const AdviceFacts::Node& node) {
    if (!node.table_indexes) return;
    const auto [all_bytes, least_bytes, bytes_max] = *node.table_indexes;
    // Returns the memory budget that would fit `bytes` of SSTable indexes. They get half of the budget, and Bloom
    // filters are loaded only if an eighth of that half stays free.
    const auto budget_for = [](uint64_t bytes) { return size_text(bytes / 2 * 5 + (1U << 20)); };
    if (least_bytes <= bytes_max) {
      return note(
          "filters_on_disk",
          fmt::format("node {} keeps some filters of its SSTables on disk, so absent keys cost reads there: all "
                      "indexes and filters would take {}, and may take {}",
                      node.id.value, size_text(all_bytes), size_text(bytes_max)),
          fmt::format("If that is too slow, raise its memory.budget to {}, or add a node.", budget_for(all_bytes)));
    }
    warn("memory_low",
         fmt::format("the indexes of the SSTables on node {} take {}, which is more than half of its memory.budget; it "
                     "keeps serving, with less cache, and may exceed the budget",
                     node.id.value, size_text(least_bytes)),
         fmt::format(
             "Raise its memory.budget to {} at least, add a node, or delete keys. If the data were written "
             "with a larger budget or by an earlier version, `cairnd storage compact` makes the indexes smaller.",
             budget_for(least_bytes)));
  }

  void report_backups() {
    constexpr const char* kLookAndTry =
        "`cairnd backup status` shows the schedule and the last jobs, and `cairnd backup create` tries now.";
    for (const auto& [name, notes] : facts_.backups.notes) {
      if (!notes.gaps.empty()) {
        warn("backup_incomplete", fmt::format("in the newest backup in the store {}, {}", name, notes.gaps),
             "Bring the missing nodes back or remove them, free up full disks, and then run `cairnd backup create`. "
             "Older complete backups are kept until then.");
      }
      if (notes.lacks.empty()) continue;
      warn("backup_incomplete", fmt::format("the newest backup in the store {} lacks {}", name, notes.lacks),
           "Delete or replace these keys, perhaps with their values from an older backup. Then run `cairnd backup "
           "create`.");
    }
    for (const auto& [name, store] : facts_.backups.stores) {
      if (store.has_failed_when_due()) {
        warn("backup_failing", fmt::format("the scheduled backup to the store {} has failed: {}", name, store.failure),
             kLookAndTry);
      } else if (store.schedule.before_flush && !store.failure.empty() && !store.was_cancelled) {
        warn("backup_failing",
             fmt::format("flushes need a backup to the store {}, and the last one has failed: {}", name, store.failure),
             kLookAndTry);
      }
      if (const std::string text = jobs_of_newest_backup(facts_.backups, name).corruption(); !text.empty()) {
        warn("backup_corrupt", fmt::format("the newest backup in the store {} is corrupt: {}", name, text),
             "Take a new backup, with `cairnd backup create`. It writes the corrupt chunks again.");
      }
      if (const BackupCatalog::Ended* job = job_with_failed_retention(facts_.backups, name)) {
        warn("backup_retention_failing",
             fmt::format("old backups stay in the store {}: {}", name, job->retention_failure),
             "Let Cairn delete objects there. If the bucket has a lock, keep backups for longer than the lock lasts, "
             "with `cairnd backup schedule --keep-for`. The next backup tries again.");
      }
      if (!store.overdue(facts_.wall_ms)) continue;
      const uint64_t age_s = (facts_.wall_ms - std::max(store.good_ms, store.scheduled_ms)) / 1000;
      warn("backup_overdue",
           fmt::format("the store {} has had no good backup for {} s{}{}", name, age_s,
                       store.failure.empty() ? "" : ": ", store.failure),
           kLookAndTry);
    }
  }

  const AdviceFacts& facts_;
  Advice out_;
};

}  // namespace

void collect_keyspace_advice_inputs(const PlannerFacts& planner, AdviceFacts& facts) {
  const Directory& directory = *planner.directory;
  facts.split_bytes = planner.settings->split_bytes;
  for (const auto& [id, record] : directory.keyspaces()) {
    std::optional<WorkloadHistory::Verdict> verdict = planner.traffic_of(id);
    if (!verdict || !planner.settings->balance || directory.rebalancing(id) != sharding::Rebalancing::kDynamic)
      continue;
    const auto spans = directory.range_map().spans(id);
    AdviceFacts::Keyspace keyspace{is_default(id) ? "default" : record.name, std::move(*verdict), spans.size(),
                                   directory.ranges_min(id)};
    for (const sharding::RangeMap::Span& span : spans) {
      const RangeFacts* led = planner.led(*directory.find_range(span.range));
      if (led == nullptr) continue;
      keyspace.bytes += led->bytes;
      keyspace.largest_bytes = std::max(keyspace.largest_bytes, led->bytes);
      // A hot range whose leader is on the node of its clients is not split on purpose, until that node's event loop is
      // saturated.
      const bool is_at_clients = led->clients.node == led->leader && !planner.node(led->leader).loop_is_full;
      if (led->hot_split != 0 && led->healthy && !is_at_clients && !directory.with_orders().contains(span.range))
        keyspace.hot_load = std::max(keyspace.hot_load, led->load);
    }
    facts.keyspaces.push_back(std::move(keyspace));
  }
}

std::vector<HealthMessage> prefix_rule_warnings(const Directory& directory) {
  std::vector<HealthMessage> warnings;
  // Below this level the remedies are refused, and a rolling upgrade may be waiting for a status without warnings.
  if (directory.level() < kRuleUpkeepLevel) return warnings;
  for (const auto& [id, record] : directory.keyspaces()) {
    if (record.rules.empty()) continue;
    if (const auto old = std::ranges::find(record.rules, false, &PrefixRule::is_confirmed); old != record.rules.end()) {
      warnings.push_back(
          {"prefix_unconfirmed", false,
           fmt::format(
               "the prefix rule {} of keyspace {} is from an earlier version, so FLUSHDB in database 0 is refused",
               sharding::quoted(old->prefix), record.name),
           fmt::format("`cairnd keyspace confirm-prefixes {}` says what changes, and confirms the rule.",
                       record.name)});
    }
    if (record.number < kDatabases) {
      warnings.push_back(
          {"prefix_keyspace_number", false,
           fmt::format("keyspace {} has the keys with the prefix {}, and is also database {}, which another "
                       "application may select, fill or flush",
                       record.name, sharding::quoted(record.rules.front().prefix), record.number),
           fmt::format("`cairnd keyspace renumber {}` gives it a number from {} upward.", record.name, kDatabases)});
    }
  }
  return warnings;
}

Advice compute_tuning_advice(const AdviceFacts& facts) { return Adviser(facts).take(); }

}  // namespace cairn::server
