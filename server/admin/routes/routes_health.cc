// Whether the node lives and serves, for load balancers and people; metrics; the version.
#include <fmt/format.h>

#include <algorithm>

#include "base/version.h"
#include "consensus/protocol.h"
#include "server/admin/admin_api.h"
#include "server/admin/catch_up_check.h"
#include "server/admin/loop_watchdog.h"
#include "server/call/internal_commands.h"
#include "server/cluster/status/write_blocks.h"
#include "server/cluster/wire/node_links.h"
#include "server/node/duties/readiness_check.h"
#include "server/node/node_admin.h"
#include "server/replica/range_status.h"
#include "server/resp/messages.h"
#include "server/runtime/event_loop.h"

namespace cairn::server {
namespace {

using nlohmann::json;

constexpr std::string_view kText = "text/plain";

const RealClock kProbeClock;

// Shows the node to the CatchUpCheck. Convergent ranges are left out: they have no leader to ask, and each of their
// replicas leads a log of its own, even on a node that is cut off.
class NodeCatchUpSource final : public CatchUpSource {
 public:
  explicit NodeCatchUpSource(NodeAdmin& node) : node_(node) {}

  // The range loop begins to run after the node has started, so the boot silence is over a promise's length later.
  void note_start() { silence_ends_ = node_.now() + LinkOptions{}.promise; }

  std::string obstacle() const override {
    if (std::string why; !node_.cluster_ready(&why)) return why;
    if (node_.identity().incarnation.value > 1 && node_.now() < silence_ends_)
      return "this node has just started again, and neither votes nor leads yet";
    const auto& nodes = node_.directory().nodes();
    const auto self = nodes.find(node_.identity().node);
    if (self == nodes.end()) return "this node has not read its own record yet";
    for (const auto& [id, record] : nodes) {
      if (id != self->first && record.leaves() && record.addresses.peer == self->second.addresses.peer)
        return fmt::format("the replicas of node {}, which this node replaces, are not all rebuilt yet", id.value);
    }
    return {};
  }

  std::vector<RangeId> ranges() const override {
    std::vector<RangeId> found{kSystemRange};
    for (const auto& [id, range] : node_.directory().ranges()) {
      const bool is_here = range.replica_on(node_.identity().node).value != 0;
      if (is_here && !consensus::is_convergent(range.keyspace_id)) found.push_back(id);
    }
    return found;
  }

  // A learner of the system range matters too, because the node's directory comes from it.
  void ask_leader(RangeId range, Answered done) override {
    const NodeId self = node_.identity().node;
    node_.confirmed_status(range, [range, self, done = std::move(done)](const std::optional<RangeStatus>& leader) {
      if (!leader) return done(std::nullopt);
      const bool matters = range == kSystemRange || leader->consensus.configuration.is_voter(self);
      done(LeaderAnswer{.commit = leader->consensus.commit, .matters = matters});
    });
  }

  bool has_applied(RangeId range, LogIndex index) const override {
    const std::optional<RangeStatus> own = node_.replica(range);
    return own && !own->consensus.suspect && !own->consensus.damaged && own->consensus.applied >= index;
  }

  bool knows_a_leader() const override {
    return std::ranges::any_of(ranges(), [this](RangeId range) {
      const std::optional<RangeStatus> own = node_.replica(range);
      return own && own->consensus.leader.value != 0;
    });
  }

 private:
  NodeAdmin& node_;
  Instant silence_ends_ = 0;
};

// A parameter that is switched on by its bare name, as in /livez?loop.
Parameter probe_option(std::string_view name, std::string_view help) {
  return {.name = name, .kind = ParameterKind::kChoice, .help = help, .example = "true", .choices = "true|false|"};
}

bool has_probe_option(const RouteCall& call, std::string_view name) {
  const std::string* value = call.text(name);
  return value != nullptr && *value != "false";
}

AdminReply probe_reply(const std::string& obstacle) {
  if (obstacle.empty()) return {200, std::string(kText), "ok\n"};
  return Problem{.status = 503, .detail = obstacle}.reply();
}

Handler liveness_handler(const AdminSources& s) {
  const auto watchdog = std::make_shared<LoopWatchdog>(kProbeClock);
  if (s.loop != nullptr) watchdog->watch(*s.loop);
  return [watchdog](const CallPointer& call, const AdminDone& done) {
    const std::optional<Duration> stall = has_probe_option(*call, "loop") ? watchdog->stall() : std::nullopt;
    done(probe_reply(stall ? fmt::format("the range loop has been stalled for {} s", *stall / kSecond) : ""));
  };
}

Handler readiness_handler(const AdminSources& s) {
  std::shared_ptr<CatchUpCheck> check;
  if (s.node != nullptr) {  // The table is also made without a node, for the documents.
    const auto source = std::make_shared<NodeCatchUpSource>(*s.node);
    if (s.loop != nullptr) s.loop->post([source] { source->note_start(); });
    check = std::make_shared<CatchUpCheck>(source, kProbeClock, *s.range_executor);
  }
  return [&s, check](const CallPointer& call, const AdminDone& done) {
    if (!has_probe_option(*call, "caught_up")) return done(probe_reply(s.node->readiness().obstacle()));
    if (s.stopping && s.stopping()) return done(probe_reply("the node is stopping"));
    if (const std::string why = s.node->readiness().expired_certificate(); !why.empty()) return done(probe_reply(why));
    check->run([done](const std::string& obstacle) { done(probe_reply(obstacle)); });
  };
}

// The probe writes outside the users' keys, so it passes through states that refuse or hold the writes of clients.
std::optional<Problem> problem_if_clients_cannot_write(const NodeAdmin& node) {
  const auto problem = [](const HealthMessage& message) {
    return Problem{.status = 503, .detail = message.text, .hint = message.hint};
  };
  for (const WriteBlock& block : node.write_blocks()) {
    if (block.reason != WriteBlock::Reason::kRanges) return problem(block.message);
  }
  const std::vector<HealthMessage>& messages = node.health().messages;
  const auto paused = std::ranges::find(messages, "clients_paused", &HealthMessage::name);
  return paused != messages.end() ? std::optional(problem(*paused)) : std::nullopt;
}

void probe(const AdminSources& s, bool only_ranges, const AdminDone& done) {
  std::string why;
  if (!s.node->cluster_ready(&why)) return done(Problem{.status = 503, .detail = why}.reply());
  s.node->probe([&s, only_ranges, done](const std::string& error) {
    if (!error.empty()) return done(Problem{.status = 503, .detail = std::string(first_line_of(error))}.reply());
    const std::optional<Problem> blocked = only_ranges ? std::nullopt : problem_if_clients_cannot_write(*s.node);
    done(blocked ? blocked->reply() : json_reply({{"ok", true}}));
  });
}

void metrics(const AdminSources& s, const CallPointer& call, const AdminDone& done) {
  s.range_executor->post([&s, call, done, host = host_facts(s.node->data_dir())] {
    const bool open = call->type == kOpenMetricsType;
    done({200, std::string(call->type),
          metrics_page(s, host, open ? MetricsFormat::kOpenMetrics : MetricsFormat::kPrometheus)});
  });
}

}  // namespace

void add_health_routes(RouteTable& table, const AdminSources& s) {
  table.push_back({.method = "GET",
                   .path = "/livez",
                   .id = "getLive",
                   .summary = "The process runs; asks neither disk nor peers",
                   .access = Access::kOpen,
                   .runs_on = RunsOn::kAdminThread,
                   .parameters = {probe_option(
                       "loop", "without a value, or true: fails too when the range loop has been stalled for 30 s")},
                   .body = {},
                   .answers = {{200, kText, "", "It does"}, {503, kProblemJson, "Problem", "The range loop hangs"}},
                   .run = liveness_handler(s)});
  table.push_back(
      {.method = "GET",
       .path = "/readyz",
       .id = "getReady",
       .summary = "The node serves keys, and its clients would not be better served by another node",
       .access = Access::kOpen,
       .runs_on = RunsOn::kRangeLoop,
       .parameters = {probe_option("caught_up",
                                   "without a value, or true: waits until the node's replicas have caught up; from "
                                   "then on it fails only while the node stops, knows no leader at all, "
                                   "or has an expired certificate")},
       .body = {},
       .answers = {{200, kText, "", "It does"}, {503, kProblemJson, "Problem", "Not yet, or no longer"}},
       .run = readiness_handler(s)});
  table.push_back({.method = "GET",
                   .path = "/metrics",
                   .id = "getMetrics",
                   .summary = "Counters, gauges and histograms of this node",
                   .access = Access::kViewer,
                   .runs_on = RunsOn::kAdminThread,
                   .parameters = {},
                   .body = {},
                   .answers = {{200, kPrometheusType, "", "Prometheus text or OpenMetrics, by Accept"},
                               {200, kOpenMetricsType, "", ""}},
                   .run = [&s](const CallPointer& call, const AdminDone& done) { metrics(s, call, done); }});
  table.push_back({.method = "POST",
                   .path = "/v1/probe",
                   .id = "postProbe",
                   .summary = "Writes one row outside the users' keys into every range, through this node",
                   .access = Access::kOperator,
                   .runs_on = RunsOn::kRangeLoop,
                   .parameters = {probe_option("only_ranges",
                                               "without a value, or true: succeeds even if an import, a restore, a "
                                               "size limit or a pause keeps clients from writing")},
                   .body = {},
                   .answers = {{200, kJson, "Done", "Every range acknowledged the write"},
                               {503, kProblemJson, "Problem", "A range did not, or clients cannot write"}},
                   .run = [&s](const CallPointer& call, const AdminDone& done) {
                     probe(s, has_probe_option(*call, "only_ranges"), done);
                   }});
  table.push_back({.method = "GET",
                   .path = "/v1/version",
                   .id = "getVersion",
                   .summary = "Version of this binary and of the Redis API it serves",
                   .access = Access::kViewer,
                   .runs_on = RunsOn::kAdminThread,
                   .parameters = {},
                   .body = {},
                   .answers = {{200, kJson, "Version", "The versions"}},
                   .run = [](const CallPointer&, const AdminDone& done) {
                     done(json_reply({{"cairn_version", kVersion}, {"redis_version", kRedisVersion}}));
                   }});
}

}  // namespace cairn::server
