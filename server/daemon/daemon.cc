#include "server/daemon/daemon.h"
#include "config/memory_budget.h"

#include <fmt/format.h>
#include <sys/random.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <boost/asio/signal_set.hpp>
#include <csignal>
#include <cstdio>
#include <optional>
#include <thread>

#include "server/admin/admin_api.h"
#include "server/backup/job/backup_service.h"
#include "server/daemon/cluster_config.h"
#include "server/daemon/configured_options.h"
#include "server/daemon/credentials.h"
#include "server/daemon/live_config.h"
#include "server/daemon/load_progress.h"
#include "server/daemon/memory_trimmer.h"
#include "server/daemon/migration_check.h"
#include "server/daemon/node_locks.h"
#include "server/daemon/node_secrets.h"
#include "server/daemon/notify.h"
#include "server/daemon/process_fields.h"
#include "server/daemon/user_records.h"
#include "server/http/http_server.h"
#include "server/net/client_server.h"
#include "server/net/endpoints.h"
#include "server/net/loading_server.h"
#include "server/net/peer_listener.h"
#include "server/net/peer_transport.h"
#include "server/node/membership/cluster_join.h"
#include "server/node/membership/startup_responder.h"
#include "server/node/migration/migration.h"
#include "server/node/node.h"
#include "server/observe/logging.h"
#include "server/observe/process_facts.h"
#include "server/runtime/adaptive_log_writer.h"
#include "server/runtime/aio_reader.h"
#include "server/runtime/background_pool.h"
#include "server/runtime/event_loop.h"
#include "server/runtime/polled_reads.h"
#include "server/runtime/thread_coroutines.h"
#include "server/runtime/thread_priority.h"
#include "server/runtime/thread_writer.h"
#include "server/runtime/uring_reader.h"
#include "storage/io/real_file_system.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {
namespace {

constexpr Duration kDrainLimit = 2 * kSecond;
constexpr Duration kFlushLimit = 1500 * kMillisecond;
constexpr Duration kLoadingPatience = 500 * kMillisecond;
constexpr Duration kLeaveLimit = 500 * kMillisecond;
constexpr Duration kFinishLimit = kSecond;  // for clients to take their last replies
// Commands that have begun may run for so long after the signal. With kLeaveLimit that keeps the promised 5 s.
constexpr Duration kCommandsLimit = 4 * kSecond;

int exit_code(const Error& error) {
  if (error.code == ErrorCode::kInUse) return kExitInUse;
  if (error.code == ErrorCode::kInvalidArgument) return kExitConfiguration;
  return kExitRunTime;
}

int give_up(const Error& error) {
  log_line(LogLevel::kError, to_string(error));
  std::fprintf(stderr, "cairnd: %s\n", to_string(error).c_str());
  return exit_code(error);
}

[[noreturn]] void die(const Error& error, int code) {
  log_line(LogLevel::kError, "fatal: " + to_string(error));
  flush_log();
  std::fprintf(stderr, "cairnd: %s\n", to_string(error).c_str());
  std::fflush(stderr);
  ::_exit(code);
}

uint64_t entropy() {
  uint64_t seed = 0;
  if (getrandom(&seed, sizeof seed, 0) != static_cast<ssize_t>(sizeof seed))
    die({ErrorCode::kIoError, "getrandom failed"}, kExitRunTime);
  return seed;
}

// The keys for the creation of a cluster that are set, and say neither how this cluster began nor how it is now.
std::vector<std::string_view> unheeded_keys(const config::NodeConfig& config, const Directory& directory) {
  const ClusterRecord& cluster = *directory.cluster();
  const config::NodeSettings& set = config.node;
  const std::pair<std::string_view, bool> heeded[] = {
      {"cluster.sharding", set.whole == cluster.whole},
      {"cluster.ranges", cluster.whole || set.ranges == directory.ranges_min() ||
                             (set.ranges == cluster.ranges && cluster.ranges_min == 0)},
      {"cluster.rebalancing", set.rebalancing == cluster.rebalancing || set.rebalancing == directory.rebalancing()},
      {"cluster.replication_factor", set.replication_factor == cluster.replication_factor ||
                                         set.replication_factor == directory.replication_factor()}};
  std::vector<std::string_view> keys;
  for (const auto& [key, holds] : heeded) {
    if (!holds && config.is_stated(key)) keys.push_back(key);
  }
  return keys;
}

void log_unheeded(std::string_view key) {
  log_line(LogLevel::kWarn, "configuration: this has no effect here: " + config::creation_only_text(key));
}

// A change of users was judged at the node that took it. What it means here depends on this node's configuration.
void log_opened_access(const acl::AccessSettings& before, const acl::AccessSettings& after) {
  const auto remarks = acl::check_access_change(before, after, {.may_open = true});
  if (!remarks)
    return log_line(LogLevel::kWarn, "users: this node would have refused the change: " + remarks.error().message);
  for (const std::string& remark : *remarks) log_line(LogLevel::kWarn, "users: " + remark);
}

struct Signals {
  boost::asio::signal_set stop, early_stop, hang_up;
};

// The orderly end of the process.
struct Ending {
  const bool zero_only_if_removed = false;  // See StartFlags.
  std::atomic<int> exit_code = zero_only_if_removed ? kExitStopped : kExitClean;
  bool has_begun = false;
};

// The time in which the process reads its data directory.
struct Loading {
  const Instant began;
  const LoadProgress progress;
  std::atomic<bool> goes_on = true;
};

struct ScriptThreads {
  BackgroundPool long_runs{kScriptThreads, 0};
  ThreadCoroutines waiting_runs;
};

// Everything of the process, in the order in which it has to go away again.
class Daemon {
 public:
  Daemon(const config::NodeConfig& config, const config::LoadRequest& loaded_from, const StartFlags& flags,
         const std::string& cluster_address)
      : live_(config, loaded_from, [this](const config::NodeConfig& changed) { apply(changed); }),
        config_(live_.current()),
        ending_{flags.exit_zero_only_if_removed},
        random_(entropy()),
        fs_(storage::make_real_file_system()),
        loop_(clock_),
        link_loop_(clock_),
        admin_loop_(clock_),
        pool_(config.runtime.background_threads, static_cast<double>(config.runtime.background_headroom) / 100,
              processors_of(config)),
        credentials_(config_, clock_, admin_loop_),
        data_net_(loop_, credentials_.peer_secrets(), log_line, &credentials_.tls()),
        link_net_(link_loop_, credentials_.peer_secrets(), log_line, &credentials_.tls()),
        node_(environment(), node_options(config, flags, cluster_address)),
        clients_(loop_, data_plane_.router(), &stats_, client_options(config)),
        listener_(
            link_loop_, credentials_.peer_secrets(),
            [this](PeerSocket socket, const PeerHello& hello) { hand_over(std::move(socket), hello); }, log_line,
            &credentials_.tls()),
        http_(
            admin_loop_,
            [this](AdminRequest request, AdminDone done) {
              if (!loading_.goes_on || answers_while_loading(request.target)) {
                return api_.handle(std::move(request), std::move(done));
              }
              done(loading_reply());
            },
            &credentials_.tls(), [](const std::string& line) { log_line(LogLevel::kWarn, line); }),
        api_(sources(), guard_options(config, credentials_.generated())),
        facts_({&data_plane_.router().hub().slow_log, &clients_, &stats_, &live_, &clock_}),
        signals_{.stop{loop_.context(), SIGTERM, SIGINT},
                 .early_stop{admin_loop_.context(), SIGTERM, SIGINT},
                 .hang_up{loop_.context(), SIGHUP}} {
    data_plane_.router().hub().set_parameters(cluster_config_.editor());
    data_plane_.router().hub().stats = &stats_;
    data_plane_.router().hub().saves = &backups_;
    apply(config_);
    live_.admit = [this](const config::NodeConfig& next, const ConfigValues& requested) {
      return admit(next, requested);
    };
    data_net_.set_events(&data_plane_);
    node_.on_removed = [this] {
      ending_.exit_code = kExitClean;
      loop_.post([this] { shut_down(); });
    };
    listener_.on_other_cluster = [this](const PeerHello& hello) {
      loop_.post([this, hello] { node_.bootstrap_check().claimed(hello.cluster, hello.from.node, hello.to); });
    };
    node_.on_identity = [this](const Identity& identity) { named(identity); };
    node_.open_cluster_port = [this](const Directory& directory, NodeId self) {
      const auto listen = [this](const std::string& address) -> Result<void> {
        if (is_bound_before_listening(config_, address)) return Error{ErrorCode::kInUse, address};
        return clients_.listen_for_cluster_clients(address);
      };
      return cluster_port(config_).open(directory, self, listen, log_line);
    };
    node_.memory().process_bytes = [this] {
      const uint64_t needed = memory_.keep_within_budget(node_.memory_budget().has_waiting_turns());
      node_.memory_budget().set_resident(memory_.last_resident_bytes());
      return needed;
    };
    if (const auto warning = config::memory_budget_warning(config_.node.memory_budget_bytes, machine_memory());
        !warning.empty())
      log_line(LogLevel::kWarn, warning);
    node_.extend_info = [this](std::string_view section, InfoFields& fields) { facts_.extend(section, fields); };
  }

  int run() {
    // Addresses first: a second process must not touch the data.
    const auto listen = [&]() -> Result<void> {
      CAIRN_TRY_VOID(credentials_.start(config_));
      credentials_.report_to(node_.admin());
      CAIRN_TRY_VOID(listener_.listen(config_.peer_listen));
      http_.accept_uploads(node_.memory_budget(), [this](AdminRequest request, AdminDone done) {
        loading_.goes_on ? done(loading_reply()) : api_.admit_header(std::move(request), std::move(done));
      });
      CAIRN_TRY_VOID(http_.listen(config_.admin_listen));
      if (config_.has_tls_port())
        CAIRN_TRY_VOID(clients_.listen_for_tls(config_.client_tls_listen, credentials_.tls(), log_line));
      for (const auto& [kind, address] : late_ports(config_)) {
        if (config::is_address(address)) CAIRN_TRY_VOID(clients_.bind_port(kind, address));
      }
      return clients_.listen(config_.has_plain_port() ? config_.client_listen : "");
    };
    if (const auto done = listen(); !done) return give_up(done.error());
    cluster_config_.recall();
    if (const auto known = recall_users(); !known) return give_up(known.error());
    if (const auto answers = answer_early(); !answers) return give_up(answers.error());
    std::thread link_thread([this] {
      pthread_setname_np(pthread_self(), "cairn-link");
      if (!prefer_this_thread()) log_line(LogLevel::kInfo, "heartbeats have no priority here: LimitNICE=-5 allows it");
      link_loop_.run_singly();
    });
    std::thread admin_thread([this] {
      pthread_setname_np(pthread_self(), "cairn-admin");
      admin_loop_.run([] {});
    });
    std::vector<LoadedClient> clients;
    if (const auto loaded = load(clients); !loaded) {
      link_loop_.stop();
      admin_loop_.stop();
      link_thread.join();
      admin_thread.join();
      return give_up(loaded.error());
    }
    follow_cluster();
    clients_.on_connections = [this](size_t count) {
      data_plane_.store().set_open_tables_max(descriptors_for_tables(count));
    };
    serve_once_joined(clients, clock_.now() + client_patience());
    signals_.stop.async_wait([this](const boost::system::error_code& error, int) {
      if (!error) shut_down();
    });
    wait_hang_up();
    loop_.post([this] { watch_ready(); });
    loop_.post([this] { feed_watchdog(); });
    loop_.post([this] { sample(); });
    loop_.post([this] { compare_with_cluster(); });
    log_line(LogLevel::kInfo, fmt::format("clients on {}, peers on {}, admin on {}", client_ports_text(config_),
                                          config_.peer_listen, config_.admin_listen));
    loop_.run([this] {
      // Commands that waited for replies to leave run while these are sent.
      clients_.end_turn();
      do {
        loop_.lap(LoopProfile::Phase::kReplies);
        data_plane_.end_turn();
        loop_.lap(LoopProfile::Phase::kCommit);
      } while (clients_.end_turn());
      loop_.lap(LoopProfile::Phase::kReplies);
    });
    link_loop_.post([this] {
      if (node_.links() != nullptr) node_.links()->stop(true);
      listener_.close();
      link_net_.close_all();
    });
    link_loop_.stop();
    admin_loop_.stop();
    link_thread.join();
    admin_thread.join();
    http_.close();
    data_net_.close_all();
    backups_.stop();
    script_threads_.long_runs.stop();
    long_commands_.stop();
    pool_.stop();
    log_line(LogLevel::kInfo, "stopped");
    flush_log();
    return ending_.exit_code;
  }

 private:
  // Before anybody is served.
  Result<void> recall_users() {
    CAIRN_TRY_VOID(records_.start(config_.audit_file));
    Users& users = data_plane_.router().hub().users;
    records_.prepare(users);
    api_.adopt_users(records_.at_start);
    credentials_.generated().give_to(credentials_.peer_secrets(), users);
    users.changed = [this, &locks = users.locks, last = users.table()](const Users::Table& table) mutable {
      if (table == nullptr) return api_.adopt_users(nullptr);
      log_opened_access({*last, locks}, {*table, locks});
      last = table;
      api_.adopt_users(table);
      records_.file.save(table);
      if (!loading_.goes_on)
        follow_secrets();  // Now, because the OK of a new password promises that all ports are closed.
    };
    return {};
  }

  // Other nodes may ask who this one is before it has loaded anything.
  Result<void> answer_early() {
    CAIRN_TRY(const bool exists, fs_->exists(storage::join_path(config_.data_dir, "IDENTITY")));
    if (!exists) return {};
    bool fresh = false;
    CAIRN_TRY(Identity identity, load_identity(*fs_, config_.data_dir, random_, &fresh));
    CAIRN_TRY(std::vector<PeerHint> peers, load_peers(*fs_, config_.data_dir));
    records_.audit_log.set_node(identity.node);
    if (identity.node.value != 0 && identity.level_in_force() < kGeneratedSecretLevel) {
      credentials_.generated().admit_previous_release();
      credentials_.generated().give_to(credentials_.peer_secrets(), node_.admin().users());
    }
    const uint32_t level = migrated(identity).level;  // Old builds are refused from the first moment.
    data_net_.set_level(level);
    link_net_.set_level(level);
    listener_.set_level(level);
    early_calls_.emplace(std::move(identity), std::move(peers), random_.next() | 1);
    link_net_.set_events(&*early_calls_);
    return {};
  }

  Result<void> check_migration() {
    if (!early_calls_ || !needs_migration(early_calls_->identity())) return {};
    const Identity& identity = early_calls_->identity();
    const NodeOptions& options = node_.options();
    return ask_peers_before_migration(
        identity,
        addresses_to_ask_before_migration(identity, early_calls_->peers(), options.join, options.addresses.peer),
        link_loop_, link_net_);
  }

  // Opens log and tables, which can take minutes. Meanwhile clients and the admin API are told so.
  Result<void> load(std::vector<LoadedClient>& clients) {
    signals_.early_stop.async_wait([this](const boost::system::error_code& error, int) {
      if (error || !loading_.goes_on) return;  // signals_.stop gets it too
      log_line(LogLevel::kInfo, "stopped while loading data");
      flush_log();
      ::_exit(ending_.exit_code);  // as after a crash: nothing that was acknowledged is lost
    });
    const ClientServer::Options limits = client_options(config_);
    LoadingServer::Options options;
    options.clients_max = limits.clients_max;
    options.keepalive = limits.keepalive;
    options.patience = client_patience();
    options.session.limits = limits.limits;
    options.session.local_address = config_.client_listen;
    options.tls_acceptor = clients_.door();
    options.tls_address = config_.client_tls_listen;
    options.requirepass = config_.node.requirepass;
    options.second_password = config_.sessions.second_password;
    options.prepare_users = [this](Users& users) {
      records_.prepare(users);
      users.set_staleness_limit(config_.sessions.users_staleness_max);
    };
    options.parameters = cluster_config_.editor().list();
    options.progress = [this] { return std::pair(loading_.progress.loaded_bytes(), loading_.progress.total_bytes()); };
    options.new_session_id = [this] { return data_plane_.router().new_session_id(); };
    LoadingServer server(clock_, std::move(options));
    CAIRN_TRY_VOID(server.start(clients_.listening()));
    Result<void> started = check_migration();
    if (started) started = node_.start();
    clients = server.stop();
    loading_.goes_on = false;
    if (!started) {
      for (const LoadedClient& client : clients) ::close(client.fd);
      return started;
    }
    const Duration took = clock_.now() - loading_.began;
    if (took >= kSecond) log_line(LogLevel::kInfo, fmt::format("the data were loaded in {} ms", took / kMillisecond));
    return {};
  }

  Duration client_patience() const { return std::min(kLoadingPatience, config_.node.wait_for_leader); }

  // A new node learns the cluster's Redis version when it is accepted, and clients remember the first one that they
  // see. Requires: `clients` outlives the run of the loop.
  void serve_once_joined(std::vector<LoadedClient>& clients, Instant deadline) {
    if (ending_.has_begun) return;
    if (node_.identity().node.value != 0 || clock_.now() >= deadline) return clients_.serve(std::move(clients));
    loop_.run_after(kMillisecond, [this, &clients, deadline] { serve_once_joined(clients, deadline); });
  }

  static bool answers_while_loading(std::string_view target) {
    const std::string_view path = target.substr(0, target.find('?'));
    return path == "/livez" || path == "/" || path.starts_with("/console") || path == "/favicon.svg";
  }

  AdminReply loading_reply() const {
    const Duration since = clock_.now() - loading_.began;
    AdminReply reply =
        Problem{.status = 503,
                .detail = fmt::format("the node is loading its data: {} of {} MiB of the log in {} s",
                                      loading_.progress.loaded_bytes() >> 20, loading_.progress.total_bytes() >> 20,
                                      since / kSecond),
                .hint = "It starts serving automatically when it is done. /livez says whether the process runs."}
            .reply();
    reply.headers.emplace_back("Retry-After", "1");
    return reply;
  }

  NodeEnvironment environment() {
    if (config_.log_writer == "thread") {
      writer_ = std::make_unique<ThreadDurableWriter>(loop_);
    } else if (config_.log_writer == "uring") {
      writer_ = make_adaptive_log_writer(loop_, [this] {
        const KeyLookupMetrics& lookups = node_.data_plane().counters().replica.lookups;
        return lookups.hits.get() + lookups.misses.get();
      });
    }
    if (!writer_) writer_ = std::make_unique<storage::InlineDurableWriter>();
    DataPlaneEnvironment env;
    env.clock = &clock_;
    env.random = &random_;
    env.loop = &loop_;
    env.background = &pool_;
    env.long_commands = &long_commands_;
    env.long_scripts = &script_threads_.long_runs;
    env.coroutines = &script_threads_.waiting_runs;
    env.processor_time = &thread_processor_time;
    env.fs = fs_.get();
    env.writer = writer_.get();
    reader_ = UringReader::create(loop_, thread_reader_);
    env.reader = reader_.get();
    if (!reader_) reader_ = AioReader::create(loop_, thread_reader_);
    env.direct_reader = reader_.get();
    if (config_.runtime.polled_reads && processors_of(config_) >= 2) env.cached_reader = &polled_reads_;
    env.data = &data_net_;
    env.log = log_line;
    env.fatal = [this](const Error& error) {
      die(error, ending_.zero_only_if_removed && node_.joining().refused_as_removed() ? kExitClean : exit_code(error));
    };
    env.session_output = [this](uint64_t session) { clients_.output_ready(session); };
    return {.data_plane = env, .link_loop = &link_loop_, .links = &link_net_};
  }

  AdminSources sources() {
    AdminSources s;
    s.node = &node_.admin();
    s.backups = &backups_;
    s.clients = &clients_;
    s.data_net = &data_net_;
    s.link_net = &link_net_;
    s.loop = &loop_;
    s.loops = {{"range", &loop_}, {"link", &link_loop_}, {"admin", &admin_loop_}};
    s.range_executor = &loop_;
    s.admin_executor = &admin_loop_;
    s.background = &long_commands_;
    s.memory = &node_.memory_budget();
    s.stats = &stats_;
    s.config = &config_;
    s.live.change_config = [this](const ConfigRequest& request, const ConfigDone& done) {
      cluster_config_.editor().change(request, done);
    };
    s.live.shown_config = [this] { return cluster_config_.editor().shown_config(); };
    s.live.slow_log = &data_plane_.router().hub().slow_log;
    s.http = &http_.metrics();
    s.tls = &credentials_.tls();
    s.tls_findings = [this] { return credentials_.watch().findings(); };
    s.started = clock_.now();
    s.stopping = [this] { return ending_.has_begun; };
    s.audit_lines_lost = &records_.audit_log.lost();
    if (!config_.audit_file.empty())
      s.audit = [this](const AuditEvent& event, bool often) { records_.audit_log.note(event, often); };
    return s;
  }

  void named(const Identity& identity) {
    const PeerIdentity self{identity.node, identity.incarnation};
    records_.audit_log.set_node(identity.node);
    data_net_.set_level(identity.level);
    data_net_.set_identity(identity.cluster, self);
    link_loop_.post([this, cluster = identity.cluster, self, level = identity.level, links = node_.links()] {
      link_net_.set_level(level);
      listener_.set_level(level);
      link_net_.set_events(links);
      link_net_.set_identity(cluster, self);
      listener_.set_identity(cluster, self);
    });
  }

  // On the link loop: a checked connection goes to the loop of its channel.
  void hand_over(PeerSocket socket, const PeerHello& hello) {
    const bool early = loading_.goes_on && early_calls_ && hello.channel == kCallChannel;
    if (early || hello.channel == static_cast<uint8_t>(Channel::kLink)) {
      link_net_.adopt(std::move(socket), hello);
      return;
    }
    boost::system::error_code error;
    const int fd = socket.next().release(error);
    if (error) return;
    loop_.post([this, fd, tls = socket.take_tls(), hello]() mutable {
      if (auto moved = socket_of(loop_.context(), fd))
        data_net_.adopt(PeerSocket(std::move(*moved), std::move(tls)), hello);
    });
  }

  void watch_ready() {
    if (node_.ready(nullptr)) {
      std::printf("READY\n");
      std::fflush(stdout);
      log_line(LogLevel::kInfo, "ready");
      notify_manager("READY=1");
      return;
    }
    loop_.run_after(20 * kMillisecond, [this] { watch_ready(); });
  }

  // From the range loop: if that hangs, the manager ends this process, and the peers carry on.
  void feed_watchdog() {
    const Duration period = watchdog_period();
    if (period == 0) return;
    notify_manager("WATCHDOG=1");
    loop_.run_after(period, [this] { feed_watchdog(); });
  }

  void shut_down() {
    if (std::exchange(ending_.has_begun, true)) return;
    notify_manager("STOPPING=1");
    log_line(LogLevel::kInfo, "stopping: handing over leadership");
    clients_.stop_accepting();
    // The node leaves when both its flushes and its clients are done.
    const auto leave = [this, open = std::make_shared<int>(2)] {
      if (--*open > 0) return;
      node_.leave(kLeaveLimit, [this] {
        node_.stop();
        clients_.close_all();
        loop_.stop();
      });
    };
    node_.drain(kDrainLimit, [this, leave, commands_until = data_plane_.router().now() + kCommandsLimit] {
      node_.flush_all(kFlushLimit, leave);
      clients_.finish(kFinishLimit, leave, commands_until);
    });
    signals_.stop.async_wait([](const boost::system::error_code& error, int) {
      if (!error) ::_exit(kExitRunTime);  // asked twice: at once
    });
  }

  // The last check of every change of the configuration.
  Result<void> admit(const config::NodeConfig& next, const ConfigValues& requested) {
    const Users& users = data_plane_.router().hub().users;
    const acl::NodeLocks locks = locks_of(next);
    // The sender was admitted by users that may be outdated, so it must not extend the time for which they are used.
    const Duration limit = config_.sessions.users_staleness_max, wanted = next.sessions.users_staleness_max;
    if (!requested.empty() && limit != 0 && (wanted == 0 || wanted > limit) && !users.store->has_lease()) {
      return Error{ErrorCode::kUnavailable,
                   "`acl.max_staleness` cannot be raised while the system range does not confirm this node's users. "
                   "Change it in the file, and send SIGHUP"};
    }
    CAIRN_TRY(
        const std::vector<std::string> remarks,
        acl::check_access_change({*users.table(), users.locks}, {*users.table(), locks}, intent_of(next, requested)));
    const uint64_t plain = data_net_.metrics().plain_accepted.get() + link_net_.metrics().plain_accepted.get();
    CAIRN_TRY_VOID(credentials_.change(next, node_.admin(), plain));
    for (const std::string& remark : remarks) log_line(LogLevel::kWarn, "configuration: " + remark);
    return {};
  }

  // Makes a configuration effective; what needs a restart is the same in it.
  void apply(const config::NodeConfig& c) {
    node_.reconfigure(node_settings(c));
    data_plane_.router().hub().users.locks = locks_of(c);
    api_.set_node_has_password(!c.node.requirepass.empty());
    loading_.goes_on ? credentials_.generated().give_to(credentials_.peer_secrets(), node_.admin().users())
                     : follow_secrets();
    credentials_.report_to(node_.admin());
    data_net_.follow_tls();
    link_loop_.post([this] { link_net_.follow_tls(); });
    data_plane_.router().hub().set_settings(c.sessions);
    clients_.set_options(client_options(c));
    loop_.set_spin(c.runtime.spin);
    set_log_level(log_level_named(c.log_level).value_or(LogLevel::kInfo));
  }

  void wait_hang_up() {
    signals_.hang_up.async_wait([this](const boost::system::error_code& error, int) {
      if (error) return;
      records_.audit_log.reopen();
      reload();
      credentials_.look_at_files();
      wait_hang_up();
    });
  }

  void reload() {
    const auto done = live_.reload();
    if (!done) return log_line(LogLevel::kError, "configuration not reloaded: " + done.error().message);
    for (const ConfigChange& change : done->applied) {
      if (records_.audit) records_.audit({"config", "(SIGHUP)", {}, change.key, "ok"});
      log_line(LogLevel::kInfo,
               fmt::format("configuration: {} was '{}', is '{}'", change.key, change.before, change.after));
    }
    for (const std::string& key : done->waiting) {
      log_line(LogLevel::kWarn, fmt::format("configuration: {} has changed in the file; it needs a restart", key));
    }
    for (const std::string& key : done->unheeded) log_unheeded(key);
    for (const std::string& key : done->kept)
      log_line(LogLevel::kWarn, fmt::format("configuration: {} stays as it was set; write that into the file", key));
    log_line(LogLevel::kInfo, fmt::format("configuration reloaded, {} changes", done->applied.size()));
  }

  // It waits until the node has read the row of its cluster.
  void compare_with_cluster() {
    if (ending_.has_begun) return;
    if (!node_.ready(nullptr) || !node_.directory().cluster())
      return void(loop_.run_after(500 * kMillisecond, [this] { compare_with_cluster(); }));
    for (const std::string_view key : unheeded_keys(config_, node_.directory())) log_unheeded(key);
  }

  void follow_secrets() {
    const Users& users = node_.admin().users();
    NodeSecrets& secrets = credentials_.generated();
    secrets.follow(node_.admin(), credentials_.peer_secrets());
    secrets.give_to(credentials_.peer_secrets(), users);
    data_net_.follow_secrets(clock_.now());
    link_loop_.post([this] { link_net_.follow_secrets(clock_.now()); });
    if (!users.loaded()) return;  // The others would be told that this node lets everybody in.
    ConfigFacts facts{live_.own_settings(),
                      !acl::lets_anybody_do_everything(*users.table(), node_.admin().has_password())};
    facts.has_admin_token = users.locks.admin_token;
    secrets.add_to(facts);
    node_.report_config(std::move(facts));
  }

  void follow_cluster() {
    if (ending_.has_begun) return;
    cluster_config_.tick();
    follow_secrets();
    loop_.run_after(credentials_.generated().is_settled() ? 500 * kMillisecond : 20 * kMillisecond,
                    [this] { follow_cluster(); });
  }

  void sample() {
    facts_.sample();
    if (!ending_.has_begun) credentials_.watch().look(config_, node_.admin(), data_net_);
    credentials_.report_to(node_.admin());
    memory_.trim(clock_.now());
    loop_.run_after(500 * kMillisecond, [this] { sample(); });
  }

  LiveConfig live_;
  const config::NodeConfig& config_;  // of live_: as it is now
  Ending ending_;
  RealClock clock_;
  Loading loading_{clock_.now(), LoadProgress(config_.data_dir)};
  SeededRandom random_;
  std::unique_ptr<storage::FileSystem> fs_;  // tasks that loops and pool forget at their end may still close files
  EventLoop loop_, link_loop_, admin_loop_;
  BackgroundPool pool_;
  BackgroundPool long_commands_{2, 0};
  ScriptThreads script_threads_;
  std::unique_ptr<storage::DurableWriter> writer_;
  storage::BackgroundReader thread_reader_{pool_, loop_};
  std::unique_ptr<storage::AsyncReader> reader_;  // Null if the kernel offers neither io_uring nor AIO.
  PolledReads polled_reads_{clock_, [this] { return pool_.idle(); }};
  std::optional<StartupResponder> early_calls_;
  Credentials credentials_;
  PeerTransport data_net_, link_net_;
  CommandStats stats_;
  MemoryTrimmer memory_{pool_, config_.node.memory_budget_bytes};
  UserRecords records_{config_.data_dir, clock_};
  Node node_;
  DataPlane& data_plane_ = node_.data_plane();
  ClusterConfig cluster_config_{live_, node_.admin(), data_plane_.system_rows()};
  backup::BackupService backups_{{node_.admin(), data_plane_.cuts(), data_plane_.system_rows(), data_plane_.router(),
                                  loop_, clock_, config_.backup, [this] { return node_.data_plane().leads_system(); },
                                  node_.memory_budget()}};
  ClientServer clients_;
  PeerListener listener_;
  HttpServer http_;
  AdminApi api_;
  ProcessFields facts_;
  Signals signals_;
};

}  // namespace

int run_daemon(const config::NodeConfig& config, const config::LoadRequest& loaded_from, const StartFlags& flags) {
  (void)std::signal(SIGPIPE, SIG_IGN);  // The reader of the log may end, and libcurl leaves the signal to its caller.
  if (const auto logging = start_logging(config.log_file, config.log_level); !logging) {
    std::fprintf(stderr, "cairnd: %s\n", to_string(logging.error()).c_str());
    return kExitConfiguration;
  }
  raise_descriptor_limit();
  if (const uint64_t most = descriptors_for_clients(); config.connections.clients_max > most) {
    log_line(LogLevel::kWarn,
             fmt::format("client.max is {}, but this process may have {} descriptors: {} clients at most",
                         config.connections.clients_max, descriptor_limit(), most));
  }
  const Result<std::string> offered = offered_cluster_address(config);
  return offered ? Daemon(config, loaded_from, flags, *offered).run() : give_up(offered.error());
}

}  // namespace cairn::server
