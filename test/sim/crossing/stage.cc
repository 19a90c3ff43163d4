#include "test/sim/crossing/stage.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/cluster/state/key_move.h"
#include "sharding/slot.h"

namespace cairn::sim::crossing {
namespace {
constexpr uint32_t kOwnNumber = 20;
constexpr std::string_view kOwnPrefix = "r:";

// Both clusters get the same limit, because a packed collection lists its members in another order than rows do.
server::NodeOptions with_packing(uint64_t seed, server::NodeOptions options) {
  constexpr std::array<uint32_t, 3> kLimits{64, 300, server::RowLimits().packed_bytes_max};
  options.replica.packed_bytes_max = kLimits.at(seed % kLimits.size());
  return options;
}

server::NodeOptions plain_options() {
  server::NodeOptions options = Cluster::quiet_options();
  options.whole = true;
  options.replication_factor = 1;
  options.replica.work_here_max = server::WorkBudget::kBackground / 1024;
  return options;
}
}  // namespace

Stage::Stage(uint64_t seed, const Choices& life, bool verbose)
    : life_(life),
      random_(seed),
      number_(life.is(kPlace, "default") ? 0
              : in_default()             ? 1
                                         : kOwnNumber),
      commands_(random_, setting()),
      subject_(random_.next(), with_packing(seed, subject_options()), {"east", "west", "east", "west"}, verbose),
      plain_(seed, with_packing(seed, plain_options()), {""}, false),
      gathers_leaders_(any_slots() && seed % 2 == 0) {}

CommandDraw::Setting Stage::setting() const {
  return {fmt::format("{}{}", by_rule() ? kOwnPrefix : "", own_mark()),
          has_databases() ? fmt::format("{0}|{1}|{0}|{1}|99", number_, kSpareDatabase) : "6|7|99"};
}

server::NodeOptions Stage::subject_options() {
  server::NodeOptions options = Cluster::quiet_options();
  options.whole = whole();
  if (life_.is(kRanges, "one")) options.ranges = 1;
  options.asks_for_users = restricted();
  options.store.block_bytes = 512;
  options.store.block_cache_bytes = 4 << 10;
  options.store.hot_row_bytes = 0;
  if (life_.is(kRows, "on disk")) options.store.large_blocks_from_bytes = options.store.index_bytes_max = 0;
  options.store.strategy = storage::kStrategyKinds[random_.below(std::size(storage::kStrategyKinds))];
  server::ReplicaOptions& replica = options.replica;
  if (is_tiny("chunked")) {
    replica.whole_bytes_max = random_.between(0, 40);
    replica.chunk_bytes = static_cast<uint32_t>(random_.between(10, 100));
    replica.block_samples_min = static_cast<uint32_t>(random_.between(1, 6));
    replica.json_piece_bytes = 3 * replica.chunk_bytes / 2;
  }
  if (is_tiny("bulk")) {
    replica.work_here_max = random_.between(1, 120);
    replica.bulk_piece_bytes = random_.between(100, 1000);
  }
  if (is_tiny("long")) replica.arguments_here_max = random_.below(5);
  if (is_tiny("in parts")) {
    replica.applied_whole_max = random_.below(200);
    replica.applied_at_once_max = replica.applied_whole_max / 3;
    replica.operations_at_once = random_.between(1, 3);
    replica.batch_bytes_max = random_.between(1, 500);
  }
  if (is_tiny("small entries")) replica.entry_rows_max = static_cast<uint32_t>(random_.between(20, 200));
  if (is_tiny("waiting")) replica.guessing_runs = 0;
  if (!life_.is(kSize, "as released")) replica.hinted_members_min = 0;
  if (is_tiny("paged")) {
    replica.applied_at_once_max = 0;
    replica.first_page_rows = random_.between(1, 3);
    replica.block_samples_min = 2;
    replica.json_piece_bytes = 24;
    replica.origin_rows_max = static_cast<uint32_t>(random_.between(1, 8));
    options.store.scan_steps_max = random_.between(2, 30);
    options.store.due_rows_bytes = uint64_t{1} << random_.between(6, 11);
    options.store.due_pass = {.leg_bytes_min = 1, .free_bytes = 0, .bytes_per_second = 32 << 10};
    options.store.start_filter_bytes = 0;
    options.store.table_rows_max = 40;
    options.memory_budget_bytes = 256 << 10;
    options.cache_follows_budget = true;
    options.open_tables_at_start = 2;
  }
  return options;
}

Cluster& Stage::plain() {
  if (plain_.world().now() < subject_.world().now()) plain_.run_for(subject_.world().now() - plain_.world().now());
  return plain_;
}

KeyspaceId Stage::create(server::KeyspaceRecord record) {
  if (record.sharding == server::Sharding::kWhole || record.sharding == server::Sharding::kRange) record.ranges = 1;
  subject_.have_granted({.kind = server::Request::Kind::kCreateKeyspace, .text = record.encode()});
  const KeyspaceId id = *subject_.directory().keyspace_named(record.name);
  if (const uint32_t given = subject_.directory().keyspace(id).number; given == 0 || given > kNeighbour)
    throw Violation(fmt::format("a keyspace gets the number {}", given));
  return id;
}

void Stage::open_place() {
  server::KeyspaceRecord record{.strategy = {}};
  record.replication.protocol = static_cast<consensus::Protocol>(life_.index(kProtocol));
  if (!life_.is(kDurability, "quorum"))
    record.replication.gate = {.mode = static_cast<server::Durability>(life_.index(kDurability))};
  if (in_default()) {
    SimMachine& machine = *subject_.machines().front();
    const auto error = std::make_shared<std::optional<std::string>>();
    machine.run_on_loop([&machine, record, error] {
      machine.node()->admin().store_default_keyspace_settings(record,
                                                              [error](std::string text) { *error = std::move(text); });
    });
    if (!subject_.run_until([&] { return error->has_value(); }, Cluster::kPatience) || !(*error)->empty())
      throw Violation("the keyspace default is not changed: " + error->value_or(""));
    return;
  }
  record.name = "crossed";
  record.number = number_;
  record.sharding = static_cast<server::Sharding>(life_.index(kSharding));
  record.ranges = life_.is(kRanges, "one") ? 1 : 2;
  if (is_convergent(record.replication.protocol) && record.sharding == server::Sharding::kHash && random_.chance(0.5))
    record.rebalancing = sharding::Rebalancing::kProportional;
  if (!has_retention() && random_.chance(0.2)) {
    record.strategy = storage::StrategyKind::kTwcs;
    record.window_ms = 10'000;
  }
  if (by_rule()) record.rules = {{std::string(kOwnPrefix)}};
  if (has_retention()) {
    // It hides the first three samples of a filled series, and no further one for as long as a life lasts.
    record.retention_ms = (kWorldEpochSeconds * 1000) - (5 * kSampleStepMs / 2);
    record.strategy = storage::StrategyKind::kTwcs;
    const server::KeyspaceRecord plain{.strategy = record.strategy,
                                       .name = record.name,
                                       .number = number_,
                                       .sharding = server::Sharding::kWhole,
                                       .ranges = 1,
                                       .retention_ms = record.retention_ms};
    plain_.have_granted({.kind = server::Request::Kind::kCreateKeyspace, .text = plain.encode()});
  }
  keyspace_ = create(record);
}

void Stage::open() {
  subject_.settle();
  plain_.settle();
  const auto zoned = [](const auto& node) { return !node.second.zone.empty(); };
  subject_.poll_until([&] { return std::ranges::all_of(subject_.directory().nodes(), zoned); }, Cluster::kPatience);
  open_place();
  server::KeyspaceRecord neighbour{
      .strategy = {}, .name = "neighbour", .number = kNeighbour, .sharding = server::Sharding::kWhole};
  create(neighbour);
  stranger_has_rule_ = (by_rule() || number_ == 0) && random_.chance(0.5);
  if (stranger_has_rule_) {
    create({.strategy = {},
            .name = "strangers",
            .number = kOwnNumber + 1,
            .sharding = server::Sharding::kWhole,
            .rules = {{std::string(kStranger.substr(0, 2))}}});
  }
  const Words settings{"CONFIG", "SET", "notify-keyspace-events", "KEA"};
  connect(0)->require(settings);
  const auto source = connect_plain(0);
  source->require(settings);
  if (restricted()) {
    const Words tenant{"ACL", "SETUSER", "tenant", "on", ">secret", "~" + commands_.key("*"), "&*", "+@all", "-acl"};
    connect(0)->require(tenant);
    source->require(tenant);
  }
  for (const std::string_view group : {"string", "hash", "list", "set", "sorted-set", "timeseries", "json", "bf"}) {
    const std::string key = commands_.key("dumped");
    for (const Command& command : commands_.fill(group, key, false)) source->require(command.words());
    commands_.add_payload(source->require({"DUMP", key}).text);
  }
  source->require({"FLUSHALL"});
}

Words Stage::login() const { return restricted() ? Words{"AUTH", "tenant", "secret"} : Words{"PING"}; }

std::string Stage::key_with_tag(uint64_t tag, std::string_view name) const {
  return fmt::format("{}{{{}}}{}", by_rule() ? kOwnPrefix : "", tag, name);
}

KeyspaceId Stage::keyspace() {
  const std::map<KeyspaceId, KeyspaceId>& successors = subject_.directory().key_moves().successors;
  return successors.contains(keyspace_) ? successors.at(keyspace_) : keyspace_;
}

RangeId Stage::range_of(const std::string& key) {
  return subject_.directory().range_map().locate({keyspace(), sharding::key_slot(key)}, key).value_or(RangeId());
}

RangeId Stage::stranger_range() {
  const server::Directory& directory = subject_.directory();
  const KeyspaceId keyspace = stranger_has_rule_ ? *directory.keyspace_named("strangers") : KeyspaceId{};
  return directory.range_map().locate({keyspace, sharding::key_slot(kStranger)}).value_or(RangeId());
}

std::unique_ptr<Connection> Stage::connect(SimMachine& machine, uint32_t selected) {
  auto connection = std::make_unique<Connection>(subject_, machine);
  connection->require({"HELLO", "3"});
  connection->require({"SELECT", std::to_string(selected)});
  return connection;
}

std::unique_ptr<Connection> Stage::connect(uint32_t selected) {
  for (;;) {
    if (SimMachine& machine = subject_.any_running(random_); &machine != avoided_) return connect(machine, selected);
  }
}

std::unique_ptr<Connection> Stage::connect_plain(uint32_t selected) {
  auto connection = std::make_unique<Connection>(plain(), *plain_.machines().front());
  connection->require({"HELLO", "3"});
  connection->require({"SELECT", std::to_string(selected)});
  return connection;
}

void Stage::keep_index() {
  if (!indexed()) return;
  const auto create = [&](Connection& connection, const std::string& scope) {
    if (!connection.require({"FT._LIST"}).items.empty()) return false;
    connection.require({"FT.CREATE", std::string(kIndexName), "PREFIX", "1", commands_.key(""), "SCOPE", scope,
                        "SCHEMA", "a", "TAG", "INDEXMISSING", "b", "TAG", "1", "AS", "n", "NUMERIC"});
    return true;
  };
  if (create(*connect_plain(plain_number()), "LOCAL")) plain_.settle();
  if (create(*connect(number_), indexed_globally() ? "GLOBAL" : "LOCAL")) subject_.settle();
  if (subject_.world().now() < plain_.world().now()) subject_.run_for(plain_.world().now() - subject_.world().now());
}

void Stage::arrange_ranges() {
  const auto spans = [&] { return subject_.directory().range_map().spans(keyspace()); };
  while (life_.is(kRanges, "one") && spans().size() > 1)
    subject_.have_granted({.kind = server::Request::Kind::kMerge, .range = spans().front().range});
  SimMachine* first = gathers_leaders_ ? subject_.leader_of(spans().front().range) : nullptr;
  for (size_t i = 1; first != nullptr && i < spans().size(); ++i) {
    const server::Replica* replica = subject_.replica(*first, spans()[i].range);
    if (replica == nullptr || replica->leads()) continue;
    server::Request transfer{.kind = server::Request::Kind::kTransfer, .range = replica->range()};
    transfer.node = first->node()->identity().node;
    if (subject_.would_grant(transfer)) subject_.have_granted(transfer);
  }
}

void Stage::wipe() {
  connect(0)->require({"FLUSHALL"});
  connect_plain(0)->require({"FLUSHALL"});
  subject_.settle();
}

}  // namespace cairn::sim::crossing
