// The admin API: its operations, who may ask, and the router in front of them. No sockets here.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/executor.h"
#include "base/memory_budget.h"
#include "server/admin/admin_forwarder.h"
#include "server/admin/admin_logins.h"
#include "server/admin/admin_sessions.h"
#include "server/admin/live_sources.h"
#include "server/admin/metrics_text.h"
#include "server/http/http_guard.h"
#include "server/http/http_server.h"
#include "server/http/router.h"
#include "server/observe/process_facts.h"
#include "server/runtime/spare_memory_purger.h"

namespace cairn::config {
struct NodeConfig;
}  // namespace cairn::config

namespace cairn::server {

struct TlsFindings;

namespace backup {
class BackupService;
}
class ClientServer;
class EventLoop;
class LocalJobs;
class NodeAdmin;
class NodeTls;
class PeerTransport;
struct AuditEvent;
struct CommandStats;

// Of remote write and read.
struct PrometheusMetrics {
  Counter stored, refused;  // samples
  Counter skipped;          // fields that are no samples
  Counter busy;             // requests
};

// What the page of metrics and the API look at. All outlive the API; what is null is left out.
struct AdminSources {
  NodeAdmin* node = nullptr;
  ClientServer* clients = nullptr;
  PeerTransport* data_net = nullptr;
  PeerTransport* link_net = nullptr;
  EventLoop* loop = nullptr;                                         // the range loop
  std::vector<std::pair<const char*, const EventLoop*>> loops = {};  // by name, for profiles
  Executor* range_executor = nullptr;                                // runs what looks at `node`
  Executor* admin_executor = nullptr;                                // runs AdminApi::handle()
  BackgroundExecutor* background = nullptr;                          // decodes and encodes large bodies
  MemoryBudget* memory = nullptr;
  CommandStats* stats = nullptr;
  const config::NodeConfig* config = nullptr;  // read on the range loop
  LiveSources live = {};
  const HttpMetrics* http = nullptr;
  const NodeTls* tls = nullptr;
  std::function<TlsFindings()> tls_findings = {};  // on the range loop
  const GuardMetrics* guard = nullptr;
  PrometheusMetrics* prometheus = nullptr;
  LocalJobs* jobs = nullptr;  // on the range loop
  Instant started = 0;
  // On any thread. `often`: equal events are counted together, as failures are.
  std::function<void(const AuditEvent&, bool often)> audit = {};
  // Has another node answer a request, whose login that node judges anew. On any thread; see AdminForwarder.
  std::function<void(NodeId, AdminRequest, AdminDone)> forward = {};
  const Counter* audit_lines_lost = nullptr;
  backup::BackupService* backups = nullptr;  // on the range loop
  std::function<bool()> stopping = {};       // Whether the process has begun to shut down. On the range loop.
};

// Thread safety: handle() on `admin_executor`; its `done` is called once, on any thread.
class AdminApi {
 public:
  AdminApi(const AdminSources& sources, GuardOptions guard);
  void handle(AdminRequest request, AdminDone done) const;
  // Checks only the login of a request whose body has not arrived. A caller who may go on gets the status 100.
  void admit_header(AdminRequest request, AdminDone done) const;
  const RouteTable& routes() const { return router_->routes(); }
  void adopt_users(AdminLogins::Table table) { logins_.adopt(std::move(table)); }  // on any thread
  void set_node_has_password(bool has_password) { logins_.set_node_has_password(has_password); }

 private:
  void serve(AdminRequest request, AdminDone done) const;  // Runs the request on this node.
  void forward(AdminRequest request, AdminDestination destination, AdminDone done) const;
  AdminDone audited(const AdminRequest& request, const Route* route, AdminDone done) const;

  AdminSources sources_;
  HttpGuard guard_;
  AdminLogins logins_{sources_, guard_};
  AdminSessions sessions_;
  std::unique_ptr<AdminForwarder> forwarder_;
  PrometheusMetrics prometheus_;
  std::shared_ptr<LocalJobs> jobs_;
  std::unique_ptr<Router> router_;
};

// The operations by topic (routes_*.cc). `sources` outlives the table.
void add_health_routes(RouteTable& table, const AdminSources& sources);
void add_cluster_routes(RouteTable& table, const AdminSources& sources);
void add_keyspace_routes(RouteTable& table, const AdminSources& sources);
void add_key_routes(RouteTable& table, const AdminSources& sources);
void add_command_routes(RouteTable& table, const AdminSources& sources);
void add_series_routes(RouteTable& table, const AdminSources& sources);
void add_prometheus_routes(RouteTable& table, const AdminSources& sources);
void add_range_routes(RouteTable& table, const AdminSources& sources);
void add_event_routes(RouteTable& table, const AdminSources& sources);
void add_ring_routes(RouteTable& table, const AdminSources& sources);
void add_placement_routes(RouteTable& table, const AdminSources& sources);
void add_recovery_routes(RouteTable& table, const AdminSources& sources);
void add_upgrade_routes(RouteTable& table, const AdminSources& sources);
void add_job_routes(RouteTable& table, const AdminSources& sources);
void add_backup_routes(RouteTable& table, const AdminSources& sources);
void add_storage_routes(RouteTable& table, const AdminSources& sources);
void add_scrub_routes(RouteTable& table, const AdminSources& sources);
void add_node_routes(RouteTable& table, const AdminSources& sources);
void add_live_routes(RouteTable& table, const AdminSources& sources);
void add_transaction_routes(RouteTable& table, const AdminSources& sources);
void add_hot_key_routes(RouteTable& table, const AdminSources& sources);
void add_index_routes(RouteTable& table, const AdminSources& sources);
void add_user_routes(RouteTable& table, const AdminSources& sources);
void add_console_routes(RouteTable& table);

nlohmann::json keyspaces_json(const NodeAdmin& node);  // without the system's
// Of an error that the leader of group 0 has answered (grants.h). `lists`: the routes that show what there is.
AdminReply refusal_of(std::string_view reply, std::string_view lists);
AdminReply grant_of(std::string_view reply, std::string_view lists);  // The same, or the answer to a dry run.
Parameter dry_run_parameter();
bool is_dry_run(const RouteCall& call);

// What the kernel says. It may take its time: not on the range loop.
struct HostFacts {
  ProcessFacts process;
  uint64_t open_files = 0;
  AllocatorFacts allocator;
  uint64_t disk_free_bytes = 0, disk_size_bytes = 0;
};
HostFacts host_facts(const std::string& data_dir);
// The page of GET /metrics; every name begins with cairn_. On the range loop.
std::string metrics_page(const AdminSources& sources, const HostFacts& host,
                         MetricsFormat format = MetricsFormat::kPrometheus);

}  // namespace cairn::server
