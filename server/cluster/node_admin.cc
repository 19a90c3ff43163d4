#include "server/cluster/node_admin.h"

#include <algorithm>

#include "server/cluster/node.h"
#include "server/cluster/planner/grants.h"
#include "server/cluster/planner/keyspace_grants.h"
#include "server/cluster/shard/shard_facts.h"
#include "server/replica/replica.h"
#include "server/resp/reply_parser.h"
#include "storage/compaction/strategy.h"
#include "storage/io/paced_deleter.h"
#include "storage/tablet/tablet.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {
namespace {
constexpr Duration kSeenHere = 3 * kSecond;  // what the leader of group 0 has acknowledged reaches a healthy follower
constexpr Duration kRulesAwaited = 3 * kSecond;
}  // namespace

Instant NodeAdmin::now() const { return node_.now(); }
uint64_t NodeAdmin::wall_ms() const { return node_.env_.clock->wall_ms(); }
const Identity& NodeAdmin::identity() const { return node_.identity(); }
const Directory& NodeAdmin::directory() const { return node_.directory(); }
bool NodeAdmin::ready(std::string* why) const { return node_.ready(why); }
bool NodeAdmin::cluster_ready(std::string* why) const { return node_.cluster_ready(why); }
const HealthSummary& NodeAdmin::health() const { return node_.health().summary(); }
std::vector<PeerView> NodeAdmin::peers() const { return node_.peers(); }

PeerReportFacts NodeAdmin::report_of(NodeId node) const {
  const Health& health = node_.health();
  const NodeFacts* facts = health.facts(node);
  return {health.has_room(node), health.clock_ms(node), facts != nullptr ? std::optional(*facts) : std::nullopt};
}

const RangeFacts* NodeAdmin::range_facts(RangeId range) const {
  const auto found = node_.reports_.facts().find(range);
  return found == node_.reports_.facts().end() ? nullptr : &found->second;
}

std::vector<std::string> NodeAdmin::hindrances(NodeId leaving) const {
  return server::hindrances(leaving, node_.planner_.facts());
}

KeyspaceFacts NodeAdmin::keyspace(KeyspaceId id) const {
  return {.consensus = to_string(consensus::protocol_of(id)),
          .sharding = is_default(id) && directory().whole() ? Sharding::kWhole : directory().keyspace(id).sharding,
          .replication_factor = directory().cluster() ? directory().replication_factor(id) : 0,
          .ranges = directory().range_map().spans(id).size(),
          .strategy = node_.state_.compaction_strategy(id),
          .compression = node_.state_.compression(id),
          .rebalancing = directory().rebalancing(id),
          .chosen = directory().keyspace(id)};
}

KeyspaceFacts NodeAdmin::system_keyspace() const {
  const Replica* system = node_.system_replica();
  return {.consensus = to_string(consensus::Protocol::kRaft),
          .sharding = Sharding::kWhole,
          .replication_factor = system != nullptr ? system->core().configuration().voters.size() : 0,
          .ranges = 1,
          .strategy = node_.options().store.strategy,
          .compression = node_.options().store.compression,
          .chosen = {}};
}

KeyspaceId NodeAdmin::keyspace_of(KeyspaceId selected, std::string_view key) const {
  return node_.system_shard().router().hub().keyspaces.keyspace_of({.keyspace = selected}, key);
}

// ---- data ----

std::vector<RangeId> NodeAdmin::local_ranges() const {
  std::vector<RangeId> ranges;
  for (const auto& [range, replica] : node_.replicas()) ranges.push_back(range);
  return ranges;
}

std::optional<RangeStatus> NodeAdmin::replica(RangeId range) const {
  const Replica* found = node_.find_replica(range);
  return found != nullptr ? std::optional(found->status()) : std::nullopt;
}

TabletFacts NodeAdmin::tablet(RangeId range) const {
  storage::Tablet& tablet = node_.replicas().at(range)->tablet();
  TabletFacts facts{tablet.stats(), tablet.shape(), tablet.tables(), {}};
  const auto strategy = storage::make_strategy(facts.stats.strategy, node_.options().store.compaction);
  facts.next = strategy->pick({facts.tables, {}, facts.stats.applied.time_ms});
  return facts;
}

std::vector<HealthReport::Copy> NodeAdmin::convergent_copies(RangeId range) const {
  return node_.shard_of(range).convergent().copies(range);
}

std::optional<uint64_t> NodeAdmin::digest(RangeId range) const {
  return node_.shard_of(range).convergent().digest(range);
}

std::vector<ShardFacts> NodeAdmin::shards() const {
  std::vector<ShardFacts> all;
  for (const auto& shard : node_.shards()) {
    const CommandRouter& router = shard->router();
    storage::TabletStore& store = shard->store();
    const storage::PacedDeleter& deleter = store.deleter();
    all.push_back({.number = shard->number(),
                   .own = shard->counters(),
                   .forwarding = router.forwarding().metrics(),
                   .follower_reads = router.follower_reads().metrics(),
                   .convergent = shard->convergent().metrics(),
                   .hint_bytes = shard->convergent().hint_bytes(),
                   .snapshots = shard->snapshots().metrics(),
                   .closed_clients = router.hub().limits,
                   .paused_clients = router.hub().postponed(),
                   .slow_commands = router.hub().slow_log.entries().size(),
                   .log = shard->log().metrics(),
                   .store = store.metrics(),
                   .gauges = store.gauges(),
                   .amplification = store.amplification(),
                   .deletions = {deleter.waiting(), deleter.removed().get(), deleter.removed_bytes().get(),
                                 deleter.failures().get()}});
  }
  return all;
}

std::vector<SnapshotTransfer> NodeAdmin::transfers() const {
  std::vector<SnapshotTransfer> all;
  for (const auto& shard : node_.shards()) std::ranges::copy(shard->snapshots().transfers(), std::back_inserter(all));
  return all;
}

storage::ScrubStatus NodeAdmin::scrub_status() const { return node_.scrubs_.status(); }
Footprint NodeAdmin::footprint() const { return server::footprint(node_); }
uint64_t NodeAdmin::disk_bytes() const { return disk_footprint(node_).disk(); }
bool NodeAdmin::has_room() const { return node_.has_room(); }

bool NodeAdmin::has_memory() const {
  return std::ranges::all_of(node_.shards(), [](const auto& shard) { return shard->store().has_memory(); });
}

// ---- requests ----

void NodeAdmin::set_facts(NodeFacts facts) { node_.health_.set_own_facts(std::move(facts)); }

void NodeAdmin::confirmed_status(RangeId range, std::function<void(std::optional<RangeStatus>)> done) {
  node_.shard_of(range).router().confirmed_status(range, std::move(done));
}

void NodeAdmin::probe(std::function<void(std::string)> done) {
  struct Gather {
    size_t left = 1;
    std::string error;
  };
  auto gather = std::make_shared<Gather>();
  const auto arrived = [gather, done](std::string_view reply) {
    if (reply != "+OK\r\n" && gather->error.empty()) gather->error = reply;
    if (--gather->left == 0) done(gather->error);
  };
  const std::string value = std::to_string(identity().node.value);
  for (const auto& [range, descriptor] : directory().ranges()) {
    ++gather->left;
    node_.shard_of(range).router().ask_leader(kProbeCommand, range, arrived, value);
  }
  arrived("+OK\r\n");
}

void NodeAdmin::change_keyspace(const KeyspaceRecord& record, std::function<void(std::string)> done) {
  const std::string key = keyspace_row_key(), value = record.encode();
  const std::string_view argv[] = {kPutRowCommand.name, key, value};
  node_.system_shard().router().ask(
      {&kPutRowCommand, argv, {}, 2, {}}, kSystemRange,
      [this, alive = node_.alive_, record, done = std::move(done)](std::string_view reply) mutable {
        if (reply != "+OK\r\n") return done(std::string(reply.substr(0, reply.find('\r'))));
        if (!*alive || node_.stopped_) return done("-INDETERMINATE the node is shutting down");
        // The next question to this node shall see it.
        node_.poll_until(
            now() + kSeenHere, [this, record] { return directory().keyspace() == record; },
            [done = std::move(done)] { done(""); });
      });
}

void NodeAdmin::request(const Request& request, bool dry_run, std::function<void(std::string)> done) {
  if (dry_run || directory().level() < kOrdersLevel) return done(reply_of(grant(request, node_.planner_.facts())));
  node_.system_shard().request_of_group0(
      request, [done = std::move(done)](std::string_view reply) { done(std::string(reply)); });
}

Result<DirectoryChange> NodeAdmin::preview(const Request& request) const {
  return grant(request, node_.planner_.facts());
}

void NodeAdmin::find_key_with_prefix(KeyspaceId keyspace, const std::string& prefix, PrefixFound done) {
  server::find_key_with_prefix(node_.system_shard().router(), keyspace, prefix, std::move(done));
}

void NodeAdmin::await_rules(std::function<void()> done) {
  const auto settled = [this] {
    return std::ranges::all_of(directory().keyspaces(), [this](const auto& keyspace) {
      return std::ranges::all_of(keyspace.second.rules, &PrefixRule::active) &&
             fences_stand(directory(), keyspace.first);
    });
  };
  if (settled()) return done();
  node_.poll_until(now() + kRulesAwaited, settled,
                   [this, done = std::move(done)] { node_.system_shard().when_all_nodes_know(done); });
}

void NodeAdmin::walk(KeyspaceId keyspace, const std::vector<std::string>& words,
                     std::function<void(Result<Elements>)> done) {
  const std::vector<std::string_view> argv(words.begin(), words.end());
  node_.system_shard().router().walk({keyspace, 0}, argv, [done = std::move(done)](std::string_view reply) {
    if (reply.starts_with('-'))
      return done(Error{ErrorCode::kUnavailable, std::string(reply.substr(1, reply.find('\r') - 1))});
    const auto next = [&reply] {
      ReplyHead head;
      if (read_reply_head(reply, head) == ReplyState::kComplete) reply.remove_prefix(head.bytes);
      return head;
    };
    Elements elements(next().children);
    for (auto& element : elements) {
      if (const ReplyHead head = next(); head.number >= 0) element = head.text;
    }
    done(std::move(elements));
  });
}

bool NodeAdmin::has_password() const { return !node_.options().requirepass.empty(); }

Result<Losses> NodeAdmin::losses(const std::set<NodeId>& lost) const { return node_.survival_.losses(lost); }

Result<void> NodeAdmin::give_up(const std::set<NodeId>& lost) { return node_.survival_.give_up(lost); }

void NodeAdmin::flush(RangeId range) { node_.replicas().at(range)->tablet().flush(); }

void NodeAdmin::compact(RangeId range, std::move_only_function<void(Result<void>)> done) {
  node_.replicas().at(range)->tablet().compact(std::move(done));
}

bool NodeAdmin::start_scrub(const std::vector<RangeId>& ranges) { return node_.scrubs_.start(ranges); }
bool NodeAdmin::cancel_scrub() { return node_.scrubs_.cancel(); }

}  // namespace cairn::server
