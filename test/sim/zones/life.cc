#include "test/sim/zones/life.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <functional>

#include "server/cluster/state/key_move.h"
#include "server/cluster/state/primary_zone.h"
#include "server/cluster/zones/two_zones.h"
#include "server/replica/replica.h"
#include "sharding/range_orders.h"
#include "test/sim/modes.h"
#include "test/sim/stays/cluster.h"
#include "test/sim/zones/late_import.h"
#include "test/sim/zones/ledger.h"
#include "test/sim/zones/witness.h"

namespace cairn::sim::zones {
namespace {
using Machines = std::vector<SimMachine*>;
using RequestKind = server::Request::Kind;

constexpr Duration kStep = 10 * kMillisecond, kReplaceAfter = 20 * kSecond, kSettleLimit = 90 * kSecond;
constexpr Duration kLagRefresh = 1500 * kMillisecond;  // The reported lag may have been measured so long ago.
constexpr Duration kCopyDelay =
    server::KeyMove::kUsualPauseMs * kMillisecond;  // A move copies a write this much later.

// The order is that of dimensions::kIncident.
enum class Incident : uint8_t { kCut, kLongCut, kDeadNode, kNarrowLink, kSwitchover, kNone };
// What changes in the metadata just before the disaster, while the leader of the system range alone has lost its links
// to the standby. The order is that of dimensions::kLateChange.
enum class LateChange : uint8_t { kNone, kSwitch, kPrefixRule, kDeletion, kNewKeyspace };
constexpr uint32_t kFreshNumber = 40;

struct ZonesPlan {
  size_t east = 2, west = 1;
  uint32_t replicas = 3, write_quorum = 0;
  consensus::Protocol protocol = consensus::Protocol::kRaft;
  Incident incident = Incident::kNone;
  Duration delay = 0;
  bool reshapes = false, switches_in_disaster = false, primary_keeps_running = false, outdates_standby = false;
  bool moves_keys = false, converts = false;  // The disaster strikes during the move of a prefix, or a conversion.
  LateChange late_change = LateChange::kNone;
  bool default_has_primary = true, imports = false;
  bool uses_setting = false;  // The operator names the primary in cluster.primary_zone, and not in each keyspace.

  ZonesPlan(uint64_t seed, const Aim& aim) {
    SeededRandom random(seed);
    west = 1 + aim.choose(dimensions::kZoneSizes, random.below(3));
    east = std::max<size_t>(west, 2);
    const size_t more = random.below(west);
    replicas = 3 + static_cast<uint32_t>(
                       std::min(west - 1, aim.choose(dimensions::kZoneReplicas, random.chance(0.3) ? 0 : more)));
    protocol = static_cast<consensus::Protocol>(
        aim.choose(dimensions::kLeaderProtocol, random.chance(0.3) ? 0 : random.below(3)));
    if (aim.choose("flexible", random.chance(0.5)) && protocol == consensus::Protocol::kMultiPaxos && east == 3 &&
        replicas > 3)
      write_quorum = replicas == 4 ? 2 : 4;
    incident = static_cast<Incident>(aim.choose(dimensions::kIncident, seed % dimensions::kIncident.values.size()));
    if ((incident == Incident::kSwitchover && west == 1) || (incident == Incident::kNarrowLink && is_synchronous()))
      incident = Incident::kCut;
    delay = random.between(5, 80) * kMillisecond;
    reshapes = aim.choose("reshapes", random.chance(0.7));
    switches_in_disaster = aim.choose("late-switchover", random.chance(0.25)) && west > 1;
    primary_keeps_running = random.chance(0.5);
    if (aim.choose("larger-primary", random.chance(0.4)) && west == 2 && incident != Incident::kSwitchover) east = 3;
    outdates_standby = aim.choose("outdated-standby", random.chance(0.4)) && !is_synchronous();
    moves_keys = aim.choose("key-move", random.chance(0.3)) && write_quorum == 0 && !switches_in_disaster;
    converts = moves_keys && random.chance(0.5);
    choose_late_change(random, aim);
    imports = outdates_standby && !moves_keys && random.chance(0.5);
    uses_setting = aim.choose("primary-setting", random.chance(0.7)) && default_has_primary;
  }

  void choose_late_change(Random& random, const Aim& aim) {
    const bool is_possible = !outdates_standby && !switches_in_disaster && random.chance(0.7);
    late_change = static_cast<LateChange>(aim.choose(dimensions::kLateChange, is_possible ? random.between(1, 4) : 0));
    if (late_change == LateChange::kNone) return;
    outdates_standby = switches_in_disaster = false;
    moves_keys = late_change == LateChange::kSwitch;
    converts = moves_keys && random.chance(0.5);
    if (moves_keys) write_quorum = 0;
    if (incident == Incident::kNarrowLink && is_synchronous()) incident = Incident::kCut;
    default_has_primary = aim.choose("default-has-primary", random.chance(0.7));
    if (!default_has_primary) incident = Incident::kNone;
  }

  bool is_synchronous() const { return write_quorum == 4 || (replicas == 4 && write_quorum == 0); }
  size_t replicas_in_primary() const { return write_quorum == 2 ? 3 : (replicas + 1) / 2; }
  std::string_view incident_name() const { return dimensions::kIncident.values.at(static_cast<size_t>(incident)); }

  // The founder is in the standby, so the system range begins in the wrong zone.
  std::vector<std::string> zones() const {
    std::vector<std::string> all(west, "west");
    all.resize(west + east, "east");
    return all;
  }

  server::NodeOptions options() const {
    server::NodeOptions options = Cluster::quiet_options();
    options.link = {};
    options.balance = true;
    options.follow_clients = false;
    options.replace_after = kReplaceAfter;
    if (outdates_standby) options.replica.catchup_bytes = 1 << 10;  // It then catches up by snapshots.
    return options;
  }

  std::string text() const {
    return fmt::format(
        "{} + {} nodes {} ms apart, {} with {} replicas and the write quorum {}, incident: {}{}{}{}{}, "
        "late change: {}{}",
        east, west, delay / kMillisecond, to_string(protocol), replicas, write_quorum, incident_name(),
        reshapes ? ", reshapes" : "", switches_in_disaster ? ", a late switchover" : "",
        outdates_standby ? ", an outdated standby" : "",
        converts     ? ", a conversion"
        : moves_keys ? ", a prefix move"
                     : "",
        dimensions::kLateChange.values.at(static_cast<size_t>(late_change)),
        uses_setting          ? ", cluster.primary_zone"
        : default_has_primary ? ""
                              : ", `default` has no primary");
  }
};

class ZonesLife {
 public:
  ZonesLife(uint64_t seed, const LifeOptions& options)
      : plan_(seed, options.aim), cluster_(seed, plan_.options(), plan_.zones(), options.verbose) {
    report_.seed = seed;
    for (const auto& machine : cluster_.machines())
      (machine->options().zone == "east" ? primary_ : standby_).push_back(machine.get());
  }

  LifeReport run() {
    try {
      open();
      go_through_incident();
      const Instant safe_before = lose_primary();
      recover();
      judge_recovery(safe_before);
      bring_primary_back();
    } catch (const Violation& violation) {
      report_.violations = {fmt::format("at {}: {}", stays::seconds_text(now()), violation.what()), plan_.text()};
    }
    count(plan_.incident_name());
    report_.acknowledged = report_.operations = ledger_ ? ledger_->acknowledged() : 0;
    report_.trace_hash = cluster_.world().hash();
    report_.simulated = now();
    report_.events = cluster_.world().events();
    return std::move(report_);
  }

 private:
  Instant now() { return cluster_.world().now(); }
  Random& random() { return cluster_.world().faults; }
  void count(std::string_view what) { ++report_.faults[fmt::format("({})", what)]; }
  static const std::string& zone_of(const Machines& machines) { return machines.front()->options().zone; }
  template <class Items>
  const auto& any_of(const Items& items) {
    return *std::next(items.begin(), static_cast<ptrdiff_t>(random().below(items.size())));
  }

  void pass(Duration time) {
    for (const Instant end = now() + time; now() < end; cluster_.run_for(kStep)) {
      if (ledger_) ledger_->step();
      if (witness_) witness_->step();
      if (is_reshaping_ && random().chance(0.1)) ask_for_reshape();
    }
  }

  void await(const std::function<std::string()>& obstacle, Duration limit = kSettleLimit) {
    for (const Instant end = now() + limit; !obstacle().empty(); pass(10 * kStep)) {
      if (now() > end) throw Violation(obstacle());
    }
  }

  // ---- the operator ----

  void ask_for_reshape() {
    const server::Directory& directory = cluster_.directory();
    const auto spans = directory.range_map().spans(directory.keyspace_named("ledger").value_or(keyspace_));
    const sharding::RangeDescriptor& row = *directory.find_range(any_of(spans).range);
    server::Request request{.kind = RequestKind::kMove,
                            .range = row.id,
                            .node = any_of(directory.nodes()).first,
                            .from = any_of(row.members).first};
    if (random().chance(0.2))
      request.kind = spans.size() < random().between(3, 7) ? RequestKind::kSplit : RequestKind::kMerge;
    if (random().chance(0.05)) request.kind = RequestKind::kTransfer;
    if (random().chance(0.05)) request.serial = row.serial;  // This cancels a move.
    cluster_.ask(request);
  }

  void begin_key_move() {
    server::KeyspaceRecord wanted{.strategy = {}, .name = plan_.converts ? "ledger" : "moved", .ranges = 2};
    wanted.replication.protocol = static_cast<consensus::Protocol>(random().below(3));
    if (!plan_.converts) wanted.rules = {{"counter:"}};
    cluster_.ask({.kind = RequestKind::kBeginKeyMove,
                  .serial = 1,
                  .text = server::KeyMoveOrder{plan_.converts, wanted.encode()}.encode()});
  }

  void change_default(const std::vector<std::string>& zones, SimMachine& machine) {
    server::KeyspaceRecord record = cluster_.directory().keyspace();
    record.leader_zones = zones;
    if (plan_.replicas == 4 && plan_.is_synchronous()) record.replication_factor = 4;
    machine.run_on_loop([node = machine.node(), record] {
      node->admin().store_default_keyspace_settings(record, [](const std::string&) {});
    });
    await([&] { return cluster_.directory().keyspace() == record ? "" : "the keyspace default is not changed"; });
  }

  // The value changes every time, so that each call shows that the system range takes writes.
  void store_primary_zone(const Machines& machines) {
    const bool names_standby = server::stored_primary_zones(cluster_.directory()).size() == 1;
    std::string value = zone_of(machines);
    if (names_standby) value += value == "east" ? ",west" : ",east";
    const std::string key(server::kPrimaryZoneKey);
    machines.front()->run_on_loop([node = machines.front()->node(), key, value] {
      node->data_plane().system_rows().change(
          server::ClusterWideValues::Name::kSettings,
          [=](std::string_view) {
            return server::changed_settings_row(node->directory(), {{key, value}});
          },
          [](std::string_view) {});
    });
    await([&] {
      server::StoredSettings stored = cluster_.directory().settings();
      return stored.values[key] == value ? "" : "the primary zone is not stored";
    });
  }

  void name_primary(const Machines& machines) {
    if (plan_.uses_setting) return store_primary_zone(machines);
    server::KeyspaceRecord record = cluster_.directory().keyspace(keyspace_);
    if (!record.leader_zones.empty() || !plan_.default_has_primary) {
      record.leader_zones = {zone_of(machines)};
      const auto reply = cluster_.ask({.kind = RequestKind::kChangeKeyspace, .text = record.encode()});
      await([&] { return reply->starts_with('+') ? "" : "the keyspace is not changed: " + *reply; });
    }
    if (plan_.default_has_primary) change_default({zone_of(machines)}, *machines.front());
  }

  // ---- the link ----

  static void for_links_between(const Machines& primaries, const Machines& standbys,
                                const std::function<void(const std::string&, const std::string&)>& change) {
    for (const SimMachine* standby : standbys) {
      for (const SimMachine* primary : primaries) {
        change(primary->address(), standby->address());
        change(standby->address(), primary->address());
      }
    }
  }

  void set_link(const Machines& standbys, bool is_cut, bool is_narrow = false) {
    set_links(primary_, standbys, is_cut, is_narrow);
  }

  void set_links(const Machines& primaries, const Machines& standbys, bool is_cut, bool is_narrow = false) {
    cluster_.world().trace(is_cut ? "the link is cut" : "the link is up");
    for_links_between(primaries, standbys, [&](const std::string& from, const std::string& to) {
      is_cut ? cluster_.network().cut(from, to) : cluster_.network().heal(from, to);
      for (const Channel channel : stays::kChannels) {
        wires_.path(from, to, channel) = {.gate = is_cut ? stays::Path::Gate::kSilent : stays::Path::Gate::kOpen,
                                          .narrow = is_narrow,
                                          .delay = plan_.delay};
      }
    });
  }

  // ---- placement and status ----

  size_t count_in(const Machines& machines, const std::vector<NodeId>& nodes) {
    return static_cast<size_t>(std::ranges::count_if(
        nodes, [&](NodeId node) { return cluster_.directory().all_nodes().at(node).zone == zone_of(machines); }));
  }

  std::string misplacement_of_system_range() {
    SimMachine* leader = cluster_.leader_of(server::kSystemRange);
    if (std::ranges::count(primary_, leader) == 0) return "the primary does not lead the system range";
    std::vector<NodeId> voters;
    for (const auto& voter : cluster_.replica(*leader, server::kSystemRange)->core().configuration().voters)
      voters.push_back(voter.node);
    if (count_in(primary_, voters) != count_in(standby_, voters) + 1)
      return fmt::format("the primary has {} of {} voters of the system range", count_in(primary_, voters),
                         voters.size());
    return {};
  }

  std::string misplacement() {
    if (std::string why = plan_.default_has_primary ? misplacement_of_system_range() : ""; !why.empty()) return why;
    for (const auto& [id, row] : cluster_.directory().ranges()) {
      const std::vector<NodeId> nodes = sharding::nodes_of(row.members);
      if (cluster_.directory().with_orders().contains(id)) return "an order is open: " + row.decision.text;
      if (is_default(row.keyspace_id) && !plan_.default_has_primary) continue;
      if (count_in(primary_, nodes) != (row.keyspace_id == keyspace_ ? plan_.replicas_in_primary() : 2) ||
          count_in(standby_, nodes) == 0)
        return fmt::format("the primary has {} of {} replicas of range {}", count_in(primary_, nodes), nodes.size(),
                           id.value);
      if (std::ranges::count(primary_, cluster_.leader_of(id)) == 0)
        return fmt::format("the primary does not lead range {}", id.value);
    }
    for (const auto& machine : cluster_.machines()) {
      if (const auto status = stays::status_of(*machine->node()); !status.empty())
        return machine->name() + " says: " + status.front().text;
      if (machine->node()->health().summary().standby_lag.value_or(kNever) > kSecond / 2)
        return machine->name() + " reports no small lag";
    }
    return {};
  }

  void await_rest() {
    uint64_t version = 0;
    Instant changed_at = now();
    await([&] {
      if (const uint64_t present = cluster_.directory().ranges_version(); std::exchange(version, present) != present)
        changed_at = now();
      return now() < changed_at + 6 * kSecond ? "the planner does not rest" : misplacement();
    });
  }

  void require_warning_without_blame(std::string_view words) {
    for (SimMachine* machine : primary_) {
      bool warns = false;
      for (const server::HealthMessage& message : stays::status_of(*machine->node())) {
        warns = warns || (message.name == "standby_lags" && message.text.contains(words));
        const bool blames_primary = count_in(primary_, message.nodes) != 0 && count_in(standby_, message.nodes) == 0;
        if (message.error || blames_primary) throw Violation(machine->name() + " says: " + message.text);
      }
      if (!warns) throw Violation(fmt::format("{} has no warning with \"{}\"", machine->name(), words));
      if (std::string why; !machine->node()->ready(&why)) throw Violation(machine->name() + " is not ready: " + why);
    }
  }

  // ---- the phases ----

  void open() {
    set_link(standby_, false);
    cluster_.settle();
    server::KeyspaceRecord record{.strategy = {}, .replication_factor = plan_.replicas, .name = "ledger", .ranges = 4};
    record.replication.protocol = plan_.protocol;
    record.replication.write_quorum = plan_.write_quorum;
    if (random().chance(0.5)) record.leader_zones = {"east", "west"};
    // The prefix of the counters can then move out of this keyspace, and that of a deleted keyspace can return to it.
    if (plan_.moves_keys || plan_.late_change == LateChange::kDeletion) record.rules = {{"c"}};
    cluster_.have_granted({.kind = RequestKind::kCreateKeyspace, .text = record.encode()});
    keyspace_ = cluster_.directory().keyspace_named(record.name).value_or(KeyspaceId());
    // If the keyspace names zones, the cluster begins like one of 0.33, and the setting must take both keyspaces over.
    if (plan_.uses_setting) change_default(record.leader_zones, *primary_.front());
    name_primary(primary_);
    await_rest();
    ledger_ = std::make_unique<Ledger>(cluster_, keyspace_);
    ledger_->connect(primary_);
    pass(2 * kSecond);
  }

  void cut_link_for(Duration time) {
    ledger_->tolerates_errors = plan_.is_synchronous();
    set_link(standby_, true);
    pass(time);
    name_primary(primary_);  // The metadata can still change.
    const bool is_rebuilt = time > kReplaceAfter && plan_.east == 3;
    if (!plan_.is_synchronous()) require_warning_without_blame(is_rebuilt ? "no voting replica" : "behind");
    for (SimMachine* machine : standby_) {
      if (machine->node()->ready(nullptr)) throw Violation(machine->name() + " is ready without the primary");
    }
    set_link(standby_, false);
  }

  void restart_primary_node() {
    Machines others = primary_;
    SimMachine* dead = any_of(primary_);
    std::erase(others, dead);
    ledger_->finish();
    ledger_->connect(others);
    dead->kill(true);
    pass(random().chance(0.5) ? 4 * kSecond : kReplaceAfter + 8 * kSecond);
    cluster_.start(*dead);
  }

  void overload_link() {
    const auto rate_over = [this](uint64_t seconds) {
      const uint64_t before = ledger_->acknowledged();
      pass(seconds * kSecond);
      return (ledger_->acknowledged() - before) / seconds;
    };
    ledger_->ballast_bytes = 48 << 10;
    const uint64_t usual = rate_over(2);
    set_link(standby_, false, true);
    if (const uint64_t rate = rate_over(12); 3 * rate < 2 * usual)
      throw Violation(fmt::format("the narrow link slows the primary from {} to {} commands a second", usual, rate));
    require_warning_without_blame("behind");
    ledger_->ballast_bytes = 0;
    set_link(standby_, false);
  }

  void go_through_incident() {
    switch (plan_.incident) {
      case Incident::kCut: cut_link_for(8 * kSecond); break;
      case Incident::kLongCut: cut_link_for(kReplaceAfter + 8 * kSecond); break;
      case Incident::kDeadNode: restart_primary_node(); break;
      case Incident::kNarrowLink: overload_link(); break;
      case Incident::kSwitchover:
        std::swap(primary_, standby_);
        name_primary(primary_);
        break;
      case Incident::kNone: return;
    }
    await_rest();
    ledger_->finish();
    ledger_->check_history();
    if (ledger_->bank_total(*primary_.front()) != 0) throw Violation("the incident has changed the bank's total");
    ledger_->connect(primary_);
  }

  bool knows_standby_voter(SimMachine* machine) {
    const consensus::Configuration& known = cluster_.replica(*machine, server::kSystemRange)->core().configuration();
    const auto is_standby = [&](const consensus::Member& voter) { return count_in(standby_, {voter.node}) != 0; };
    SimMachine* leader = cluster_.leader_of(server::kSystemRange);
    return leader != nullptr && known == cluster_.replica(*leader, server::kSystemRange)->core().configuration() &&
           std::ranges::any_of(known.voters, is_standby);
  }

  // The standby misses reshapes or is replaced, and has only begun to catch up when this returns.
  void outdate_standby() {
    const bool moves_first = plan_.moves_keys && random().chance(0.4);
    if (moves_first) {
      begin_key_move();
      pass(random().between(0, 6000) * kMillisecond);
    }
    set_link(standby_, true);
    if (plan_.moves_keys && !moves_first) begin_key_move();
    if (plan_.imports) import_ = std::make_unique<LateImport>(cluster_, *any_of(primary_));
    pass(random().chance(0.6) ? 8 * kSecond : kReplaceAfter + 8 * kSecond);
    set_link(standby_, false);
    // A standby that has lost its votes in the system range cannot be promoted until it has one again.
    await([&] {
      const auto knows = [&](SimMachine* machine) { return knows_standby_voter(machine); };
      return std::ranges::all_of(standby_, knows) ? "" : "the standby gets no vote in the system range";
    });
    if (import_ && random().chance(0.7))
      return void(cluster_.poll_until([&] { return import_->is_known_to(*standby_.front()); }, 5 * kSecond));
    // The standby gets the metadata first. The worst moment for a key move is before it has any of the data.
    const auto knows_last_switch = [this](SimMachine* machine) {
      return machine->node()->directory().key_moves().switches == cluster_.directory().key_moves().switches;
    };
    if (plan_.moves_keys && random().chance(0.5)) {
      for (const Instant end = now() + 5 * kSecond; now() < end && !std::ranges::all_of(standby_, knows_last_switch);)
        pass(kStep);
      return;
    }
    pass(random().between(0, plan_.moves_keys && random().chance(0.6) ? 500 : 2000) * kMillisecond);
  }

  // ---- late changes ----

  void prepare_late_change() {
    if (plan_.late_change == LateChange::kDeletion) {
      server::KeyspaceRecord spare{.strategy = {}, .name = "spare", .ranges = 1, .rules = {{"cold:"}}};
      if (!plan_.default_has_primary) spare.leader_zones = {zone_of(primary_)};
      cluster_.ask({.kind = RequestKind::kCreateKeyspace, .text = spare.encode()});
      await_rest();
    }
    await([&] {
      SimMachine* leader = cluster_.leader_of(server::kSystemRange);
      if (std::ranges::count(primary_, leader) != 0) return "";
      if (leader == nullptr) return "the system range has no leader";
      leader->run_on_loop([this, leader, to = any_of(primary_)->node()->identity().node] {
        cluster_.replica(*leader, server::kSystemRange)->step(consensus::Transfer{to});
      });
      return "the primary does not lead the system range";
    });
  }

  // The request goes to the leader, because the standby's nodes could not reach it.
  void ask_without_standby(const server::Request& request) {
    SimMachine* leader = cut_system_leader_from_standby();
    leader->run_on_loop([node = leader->node(), request] {
      node->admin().submit_operator_request(request, false, [](const std::string&) {});
    });
  }

  SimMachine* cut_system_leader_from_standby() {
    SimMachine* leader = cluster_.leader_of(server::kSystemRange);
    if (std::ranges::count(primary_, leader) == 0) leader = primary_.front();
    set_links({leader}, standby_, true);
    return leader;
  }

  // The witness begins as soon as its node knows the change, or not at all if the disaster comes first.
  void witness_change(uint32_t database, const std::string& prefix,
                      const std::function<bool(const server::Directory&)>& has_changed) {
    SimMachine* machine = any_of(primary_);
    for (const Instant end = now() + random().between(1000, 6000) * kMillisecond; now() < end; pass(kStep)) {
      if (!witness_ && has_changed(machine->node()->directory()))
        witness_ = std::make_unique<Witness>(cluster_, *machine, database, prefix);
    }
  }

  // Otherwise the cut would stop those ranges too, and their lag would keep the job from going on.
  void lead_away_from_system_leader() {
    SimMachine* leader = cluster_.leader_of(server::kSystemRange);
    for (const auto& [id, row] : cluster_.directory().ranges()) {
      if (leader == nullptr || is_default(row.keyspace_id) || row.preferred != leader->node()->identity().node)
        continue;
      const auto other = std::ranges::find_if(row.members, [&](const auto& member) {
        return member.first != row.preferred && count_in(primary_, {member.first}) != 0;
      });
      if (other != row.members.end()) cluster_.ask({.kind = RequestKind::kTransfer, .range = id, .node = other->first});
    }
  }

  void switch_without_standby() {
    begin_key_move();
    const auto is_fencing = [this] {
      const auto& move = cluster_.directory().key_moves().running;
      return move && move->stage >= server::KeyMove::Stage::kFencing;
    };
    for (const Instant end = now() + 15 * kSecond; now() < end && !cluster_.poll_until(is_fencing, kStep);) {
      ledger_->step();
      if (random().chance(0.1)) lead_away_from_system_leader();
    }
    cut_system_leader_from_standby();
    pass(random().between(1000, 9000) * kMillisecond);
  }

  void change_metadata_late() {
    server::KeyspaceRecord record = cluster_.directory().keyspace(keyspace_);
    switch (plan_.late_change) {
      case LateChange::kNone: return;
      case LateChange::kSwitch: return switch_without_standby();
      case LateChange::kPrefixRule:
        record.rules = {{"late:"}};
        ask_without_standby({.kind = RequestKind::kChangeKeyspace, .text = record.encode()});
        return witness_change(0, "late:", [this](const server::Directory& directory) {
          return std::ranges::any_of(directory.keyspace(keyspace_).rules, &server::PrefixRule::active);
        });
      case LateChange::kDeletion:
        record.name = "spare";
        ask_without_standby({.kind = RequestKind::kDeleteKeyspace, .text = record.encode()});
        return witness_change(
            0, "cold:", [](const server::Directory& directory) { return !directory.keyspace_named("spare"); });
      case LateChange::kNewKeyspace:
        record.name = "fresh";
        record.number = kFreshNumber;
        ask_without_standby({.kind = RequestKind::kCreateKeyspace, .text = record.encode()});
        return witness_change(kFreshNumber, "new:", [](const server::Directory& directory) {
          return directory.keyspace_named("fresh").has_value();
        });
    }
  }

  void judge_late_change(Instant safe_before) {
    if (!witness_) return;
    await([&] {
      const auto& rules = cluster_.directory().keyspace(keyspace_).rules;
      return std::ranges::all_of(rules, &server::PrefixRule::active) ? "" : "a prefix rule stays pending";
    });
    pass(2 * kSecond);  // The ranges learn which prefixes they have.
    const bool is_fresh = plan_.late_change == LateChange::kNewKeyspace;
    witness_->check_survivors(*any_of(standby_), safe_before,
                              is_fresh ? kFreshNumber : cluster_.directory().keyspace(keyspace_).number);
    if (witness_->acknowledged() != 0) count("writes after a late change");
  }

  // The standby's nodes lose the link one after another, so they know different parts of each log. Returns the time
  // before which no acknowledged write may be lost.
  Instant lose_primary() {
    if (plan_.late_change != LateChange::kNone) prepare_late_change();
    is_reshaping_ = plan_.reshapes;
    ledger_->tolerates_errors = false;
    pass(random().between(1000, 4000) * kMillisecond);
    if (plan_.switches_in_disaster) {
      name_primary(standby_);
      pass(random().between(0, 2000) * kMillisecond);
    }
    ledger_->tolerates_errors = true;
    Instant safe_before = now() - kSecond;
    change_metadata_late();
    if (plan_.moves_keys && !plan_.outdates_standby && plan_.late_change == LateChange::kNone) {
      begin_key_move();
      pass(random().between(0, 9000) * kMillisecond);
    }
    if (plan_.outdates_standby && !plan_.switches_in_disaster) outdate_standby();
    if (!cluster_.directory().with_orders().empty()) count("disaster during a reshape");
    std::ranges::rotate(standby_, standby_.begin() + static_cast<ptrdiff_t>(random().below(standby_.size())));
    for (SimMachine* machine : standby_) {
      set_link({machine}, true);
      if (random().chance(0.6)) pass(random().between(0, 600) * kMillisecond);
    }
    if (random().chance(0.6)) pass(random().between(0, 6000) * kMillisecond);
    for (const auto& machine : cluster_.machines()) {
      const std::optional<Duration> lag = machine->node()->health().summary().standby_lag;
      const Duration margin = kLagRefresh + (plan_.moves_keys ? kCopyDelay : 0);
      if (lag && !plan_.switches_in_disaster) safe_before = std::max(safe_before, now() - *lag - margin);
    }
    is_reshaping_ = false;
    ledger_->connect({});
    if (witness_) witness_->disconnect();
    ledger_->check_history();
    for (SimMachine* machine : primary_) {
      machine->abandoned = true;
      if (!plan_.primary_keeps_running) machine->kill(true);
    }
    cluster_.forget_leaders();
    return plan_.is_synchronous() ? kNever : safe_before;
  }

  // As `cairnd recover --lost-zone` does it: every survivor must accept a dry run, and then they are told one by one.
  void recover() {
    std::set<NodeId> lost;
    await(
        [&]() -> std::string {
          for (SimMachine* machine : standby_) {
            const auto losses = machine->node()->admin().assess_loss_of_nodes({}, zone_of(primary_));
            if (!losses) return "the recovery is refused: " + losses.error().message;
            lost = losses->named;
          }
          return {};
        },
        10 * kSecond);
    for (SimMachine* machine : standby_) {
      machine->run_on_loop([node = machine->node(), lost] { (void)node->admin().declare_nodes_lost(lost); });
      pass(random().between(1, 100) * kMillisecond);
    }
    await(
        [&]() -> std::string {
          for (SimMachine* machine : standby_) {
            const server::Directory& directory = machine->node()->directory();
            if (server::has_unrecorded_lost_nodes(lost, directory))
              return "the recovery does not end on " + machine->name();
            const std::vector<std::string>& own =
                directory.keyspace(directory.keyspace_named("ledger").value_or(keyspace_)).leader_zones;
            if ((plan_.default_has_primary && server::TwoZones(directory).leader_zones().at(0) != zone_of(standby_)) ||
                (!own.empty() && own.front() != zone_of(standby_)))
              return "the standby is not promoted";
          }
          return {};
        },
        5 * kSecond);
    count("forced recovery");
  }

  // The job fails if the standby has not learned of its switch, and otherwise deletes all old rows.
  void judge_key_move() {
    const auto moves = [this]() -> const server::KeyMoves& { return cluster_.directory().key_moves(); };
    await([&] { return moves().running ? "the key move does not end: " + moves().running->progress.waits_for : ""; });
    if (moves().ended.empty()) return;
    const bool is_done = moves().ended.back().outcome == server::KeyMove::Outcome::kDone;
    count(is_done ? "key move that has switched" : "key move that has failed");
    ledger_->counters_have_moved = is_done;
    if (is_done && !plan_.converts && ledger_->counters_in_own_keyspace(*any_of(standby_)) != 0)
      throw Violation("old rows of the moved keys are back");
  }

  void judge_recovery(Instant safe_before) {
    ledger_->note_recovered_ranges();
    judge_key_move();
    judge_late_change(safe_before);
    if (import_) count(import_->check_survivors(*any_of(standby_), safe_before) ? "partial import" : "whole import");
    for (const auto& [range, decision] : cluster_.directory().decisions()) {
      // The target of a failed key move has never served a client.
      if (plan_.moves_keys && cluster_.directory().find_range(range) == nullptr) continue;
      if (decision.text.contains("begins empty")) throw Violation(decision.text);
      if (decision.text.contains("outdated copy")) count("range from an outdated copy");
    }
    if (ledger_->check_survivors(*any_of(standby_), safe_before) != 0) count("writes within the lag lost");
    const int64_t total = ledger_->bank_total(*any_of(standby_));
    if (total != 0 && plan_.is_synchronous()) throw Violation("the recovery has changed the bank's total");
    ledger_->tolerates_errors = false;
    ledger_->connect(standby_);
    pass(3 * kSecond);
    await(
        [&]() -> std::string {
          const server::Directory& directory = cluster_.directory();
          if (!directory.with_orders().empty())
            return "an order stays open: " + directory.find_range(*directory.with_orders().begin())->decision.text;
          for (SimMachine* machine : standby_) {
            if (machine->node()->directory().ranges() != directory.ranges())
              return "the metadata differs on " + machine->name();
            if (std::string why; !machine->node()->cluster_ready(&why))
              return machine->name() + " is not ready: " + why;
          }
          return {};
        },
        10 * kSecond);
    ledger_->finish();
    ledger_->check_history();
    if (ledger_->bank_total(*any_of(standby_)) != total) throw Violation("the bank's total changes after the recovery");
    ledger_->connect({});
  }

  void bring_primary_back() {
    set_link(standby_, false);
    for (SimMachine* machine : primary_) cluster_.start(*machine);
    await([&] { return std::ranges::any_of(primary_, &SimMachine::running) ? "an abandoned node keeps running" : ""; },
          10 * kSecond);
    for (const SimMachine* machine : primary_) {
      if (!machine->retired && !machine->error().message.contains("given it up"))
        throw Violation(machine->name() + " ends with " + to_string(machine->error()));
    }
    ledger_->check_survivors(*any_of(standby_), kNever);
    cluster_.audit_rows();
  }

  const ZonesPlan plan_;
  Cluster cluster_;
  stays::Wires wires_{cluster_.world(), cluster_.network()};
  Machines primary_, standby_;
  KeyspaceId keyspace_;
  std::unique_ptr<Ledger> ledger_;
  std::unique_ptr<Witness> witness_;
  std::unique_ptr<LateImport> import_;
  bool is_reshaping_ = false;
  LifeReport report_;
};
}  // namespace

LifeReport run_life(uint64_t seed, const LifeOptions& options) { return ZonesLife(seed, options).run(); }

}  // namespace cairn::sim::zones
