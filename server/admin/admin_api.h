// The admin API: its operations, who may ask, and the router in front of them. No sockets here.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/executor.h"
#include "server/admin/admin_logins.h"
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
class NodeAdmin;
class NodeTls;
class PeerTransport;
struct AuditEvent;
struct CommandStats;

// The counters of Prometheus' remote write and remote read.
struct PrometheusMetrics {
  Counter stored, refused;  // Samples that were stored, and samples that were refused.
  Counter skipped;          // Fields of a request that were skipped because they are no samples.
  Counter busy;             // Requests that were turned away because the node was busy.
};

// The parts of a node that the API and the metrics page look at. All outlive the API. A null part is left out.
struct AdminSources {
  NodeAdmin* node = nullptr;
  ClientServer* clients = nullptr;
  PeerTransport* data_net = nullptr;
  PeerTransport* link_net = nullptr;
  EventLoop* loop = nullptr;                                         // The range loop.
  std::vector<std::pair<const char*, const EventLoop*>> loops = {};  // All event loops with their names, for profiles.
  Executor* range_executor = nullptr;                                // Whatever looks at `node` must run here.
  Executor* admin_executor = nullptr;                                // AdminApi::handle() runs here.
  BackgroundExecutor* background = nullptr;                          // Large bodies are decoded and encoded here.
  CommandStats* stats = nullptr;
  const config::NodeConfig* config = nullptr;  // Read it only on the range loop.
  LiveSources live = {};
  const HttpMetrics* http = nullptr;
  const NodeTls* tls = nullptr;
  std::function<TlsFindings()> tls_findings = {};  // Call it only on the range loop.
  const GuardMetrics* guard = nullptr;
  PrometheusMetrics* prometheus = nullptr;
  Instant started = 0;
  // Writes a line of the audit log, on any thread. With `often`, equal events are counted together.
  std::function<void(const AuditEvent&, bool often)> audit = {};
  const Counter* audit_lines_lost = nullptr;
  backup::BackupService* backups = nullptr;  // Use it only on the range loop.
};

// Takes a parsed HTTP request, checks who has sent it, and runs the handler of its route.
// Thread safety: call handle() on `admin_executor`. Its `done` is called once, on any thread.
class AdminApi {
 public:
  AdminApi(const AdminSources& sources, GuardOptions guard);
  void handle(AdminRequest request, AdminDone done) const;
  const RouteTable& routes() const { return router_->routes(); }
  void adopt_users(AdminLogins::Table table) { logins_.adopt(std::move(table)); }  // Any thread may call this.

 private:
  AdminDone audited(const AdminRequest& request, const Route* route, AdminDone done) const;

  AdminSources sources_;
  HttpGuard guard_;
  AdminLogins logins_{sources_, guard_};
  PrometheusMetrics prometheus_;
  std::unique_ptr<Router> router_;
};

// Each function adds the routes of one topic (routes_*.cc). `sources` outlives the table.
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
void add_job_routes(RouteTable& table, const AdminSources& sources);
void add_backup_routes(RouteTable& table, const AdminSources& sources);
void add_storage_routes(RouteTable& table, const AdminSources& sources);
void add_scrub_routes(RouteTable& table, const AdminSources& sources);
void add_node_routes(RouteTable& table, const AdminSources& sources);
void add_live_routes(RouteTable& table, const AdminSources& sources);
void add_transaction_routes(RouteTable& table, const AdminSources& sources);
void add_index_routes(RouteTable& table, const AdminSources& sources);
void add_user_routes(RouteTable& table, const AdminSources& sources);
void add_console_routes(RouteTable& table);

nlohmann::json keyspaces_json(const NodeAdmin& node);  // Lists the keyspaces, without the system's own.
// Turns an error that the leader of group 0 has answered (grants.h) into an HTTP reply. `lists` names the routes that
// show what exists.
AdminReply refusal_of(std::string_view reply, std::string_view lists);
// Turns any answer of the leader of group 0, error or not, into an HTTP reply.
AdminReply grant_of(std::string_view reply, bool dry_run, std::string_view lists);
Parameter dry_run_parameter();
bool is_dry_run(const RouteCall& call);

// What the kernel says about the process and its disk. Asking may be slow, so do not call host_facts() on the range
// loop.
struct HostFacts {
  ProcessFacts process;
  AllocatorFacts allocator;
  uint64_t disk_free_bytes = 0, disk_size_bytes = 0;
};
HostFacts host_facts(const std::string& data_dir);
// Returns the page of GET /metrics, on which every name begins with cairn_. Call it on the range loop.
std::string metrics_page(const AdminSources& sources, const HostFacts& host,
                         MetricsFormat format = MetricsFormat::kPrometheus);

}  // namespace cairn::server
