// Opening a data directory: identity, log, manifest, replicas; then joining or bootstrapping if it is new.
#include <fmt/format.h>

#include <algorithm>

#include "base/paranoid_checks.h"
#include "server/node/migration/migration.h"
#include "server/node/node.h"
#include "server/replica/replica.h"
#include "sharding/range_map_invariants.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {

using storage::join_path;

namespace {
// A node can do without these files. Naming the missing ones helps to find out what else has touched the directory.
std::string missing_auxiliary_files(storage::FileSystem& fs, const NodeOptions& options) {
  std::string missing;
  for (const std::string_view name : {"LOCK", "PEERS", "RESERVE", "SCRUB", "shard-0/ROWS"}) {
    if (name == "PEERS" && options.join.empty() && options.initial_nodes <= 1) continue;
    const auto status = fs.status(join_path(options.data_dir, name));
    if (!status || (status->bytes == 0 && name != "LOCK")) missing.append(missing.empty() ? "" : ", ").append(name);
  }
  return missing;
}

// Whether leaders on this node answer reads without a quorum, or writes before their commit.
bool uses_leases(const NodeState& node, const DataPlaneMetrics& counters, Instant now) {
  constexpr Duration kWeakWritesRemembered = 600 * kSecond;
  const auto is_weak_keyspace = [&](const auto& keyspace) { return is_weak(node.gate(keyspace.first).mode); };
  const Instant weak_write_at = counters.replica.weak_write_at;
  return node.options.failures.lease_reads || std::ranges::any_of(node.directory.keyspaces(), is_weak_keyspace) ||
         (weak_write_at != 0 && now < weak_write_at + kWeakWritesRemembered);
}
}  // namespace

Result<void> Node::start() {
  CAIRN_TRY_VOID(env_.fs->create_dirs(state_.options.data_dir));
  const std::string missing = missing_auxiliary_files(*env_.fs, state_.options);
  CAIRN_TRY(lock_, env_.fs->lock(join_path(state_.options.data_dir, "LOCK")));
  CAIRN_TRY_VOID(bootstrap_check_.load());
  CAIRN_TRY(state_.identity, load_identity(*env_.fs, state_.options.data_dir, *env_.random, &state_.first_life));
  // IDENTITY is written before anything else. A new node must not take over the replicas and votes of an unknown one.
  CAIRN_TRY(const bool has_data, env_.fs->exists(join_path(state_.options.data_dir, "shard-0/CURRENT")));
  if (state_.first_life && has_data) {
    return Error{ErrorCode::kCorruption,
                 join_path(state_.options.data_dir, "IDENTITY") +
                     " is missing, but the directory holds the data of a node. Restore that file, or empty the "
                     "directory and join as a new node"};
  }
  if (state_.identity.node.value == 0 && !state_.options.bootstrap && state_.options.join.empty()) {
    return Error{ErrorCode::kInvalidArgument,
                 state_.options.data_dir +
                     " holds no node yet: start with --bootstrap to create a cluster or --join to join one"};
  }
  if (state_.identity.node.value != 0 && !missing.empty())
    loop_.note(LogLevel::kInfo, "these files are missing or empty, and are written when they are needed: " + missing);
  if (needs_migration(state_.identity)) {
    loop_.note(LogLevel::kInfo, fmt::format("upgrading the data directory to level {}", kBuildLevel));
    state_.identity = migrated(std::move(state_.identity));
  }
  // Durable before the log is opened, and before the first message of this life.
  state_.identity.incarnation = state_.identity.incarnation.next();
  data_plane_.range_router().forwarding().begin_life(state_.identity.incarnation);
  disk_.begin_start();
  auto saved = save_identity(*env_.fs, state_.options.data_dir, state_.identity);
  if (!saved && saved.error().code == ErrorCode::kNoSpace && disk_.make_room())
    saved = save_identity(*env_.fs, state_.options.data_dir, state_.identity);
  CAIRN_TRY_VOID(saved);
  CAIRN_TRY_VOID(joining_.load());
  CAIRN_TRY_VOID(open_storage());
  scrubs_.load();
  if (state_.identity.node.value != 0) {
    CAIRN_TRY_VOID(joining_.come_back());
  } else if (state_.options.bootstrap) {
    CAIRN_TRY_VOID(bootstrap_check_.begin());
  } else {
    loop_.run_later([this] { joining_.ask(0); });
  }
  loop_.run_later([this] { tick(); });
  return {};
}

Result<void> Node::open_storage() {
  CAIRN_TRY_VOID(env_.fs->create_dirs(join_path(state_.options.data_dir, "log")));
  CAIRN_TRY_VOID(data_plane_.storage().create_folders());
  CAIRN_TRY_VOID(data_plane_.open());
  disk_.end_start();
  return {};
}

// From here on this node has a name: links, handshakes and its replica of the system range.
Result<void> Node::adopt_identity() {
  links_ = std::make_unique<LinkDriver>(
      link_env_, state_.identity.node, state_.identity.incarnation, state_.options.link, state_.first_life,
      [this](const PeerReport& report) { on_liveness(report); },
      [this] {
        // A loop that only ends turns, and never gets to its timers, makes no progress.
        const bool moves = std::exchange(ticked_, false) && data_plane_.storage().log_moves();
        const double delay = std::max(0.0, data_plane_.admission().write_delay());
        return LinkDriver::Pulse{moves, data_plane_.storage().log_rests(), static_cast<uint64_t>(delay * kPicoseconds),
                                 uses_leases(state_, data_plane_.counters(), data_plane_.router().now())};
      });
  data_plane_.storage().watch_log_from_now();
  if (on_identity) on_identity(state_.identity);
  CAIRN_TRY_VOID(data_plane_.ranges().begin_system());
  joining_.update_peers();
  link_env_.link_loop->post([links = links_.get()] { links->start(); });
  load_directory();
  return {};
}

// The system range's rows as the tablet holds them; entries that are replayed meanwhile are newer.
void Node::load_directory() {
  state_.directory_loaded = false;
  rows_since_load_.clear();
  storage::FetchRequest request;
  request.prefixes.push_back({});
  const auto loaded = [this](Result<storage::FetchResult> rows) {
    if (!rows) {
      // A snapshot mends it, and it is read again.
      if (rows.error().code == ErrorCode::kCorruption) return;
      env_.fatal(with_context(rows.error(), "reading the system range"));
      return;
    }
    for (const auto& [key, value] : rows->prefixes.front()) {
      if (rows_since_load_.find(key) == rows_since_load_.end()) state_.directory.apply(key, value);
    }
    state_.directory_loaded = true;
    rows_since_load_.clear();
    admin_.job_history().observe(state_.directory);
    directory_changed();
  };
  data_plane_.system_replica()->tablet().fetch(std::move(request), loop_.unless_stopped(loaded));
}

void Node::system_replaced() {
  state_.directory.clear();
  admin_.job_history().forget_running();
  load_directory();
}

void Node::system_applied(std::string_view operations) {
  storage::BatchReader reader(operations);
  storage::Op op;
  bool changed = false;
  while (reader.next(op)) {
    if (op.kind != storage::OpKind::kPut && op.kind != storage::OpKind::kDelete) continue;
    if (!state_.directory_loaded) rows_since_load_.emplace(op.key);
    const auto value = op.kind == storage::OpKind::kPut ? std::optional(op.value) : std::nullopt;
    if (!state_.directory.apply(op.key, value)) {
      loop_.note(LogLevel::kWarn, "the system range holds a row this version cannot read");
    }
    changed = true;
  }
  if (!changed) return;
  assert_if_paranoid([&] {
    return state_.directory_loaded ? sharding::check_invariants(directory().range_map(), directory().ranges())
                                   : nullptr;
  });
  if (state_.directory_loaded) admin_.job_history().observe(state_.directory);
  // At once: the next command is routed by this map, and its client would seem to ignore a map that it has.
  data_plane_.router().hub().cluster_clients.set_map(state_.directory.slot_map().version);
  // Posted: replicas are not created in the middle of a core's step.
  loop_.run_later([this] { directory_changed(); });
}

void Node::directory_changed() {
  joining_.update_peers();
  const Directory& directory = state_.directory;
  if (open_cluster_port && !state_.cluster_address && state_.directory_loaded && !state_.draining &&
      directory.is_loaded() && !directory.foreign() && directory.range_map().covers({}))
    state_.cluster_address = open_cluster_port(directory, state_.identity.node);
  data_plane_.directory_changed();
  leaderships_.hand_back();
  const auto self = state_.directory.all_nodes().find(state_.identity.node);
  if (self == state_.directory.all_nodes().end() || self->second.membership != Membership::kGone ||
      std::exchange(removed_, true))
    return;
  const Error removed{ErrorCode::kInvalidArgument, removed_text(state_.identity.node)};
  if (!on_removed) return env_.fatal(removed);
  loop_.note(LogLevel::kInfo, removed.message);
  on_removed();
}

}  // namespace cairn::server
