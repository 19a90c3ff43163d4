// Lists, follows and cancels jobs, through any node.
#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <iterator>

#include "base/text.h"
#include "server/admin/jobs/backup_results.h"
#include "server/admin/jobs/granted_jobs.h"
#include "server/admin/local_jobs.h"
#include "server/admin/node_names.h"
#include "server/cluster/backups/backup_catalog.h"
#include "server/node/duties/scrub_scheduler.h"
#include "server/node/node_admin.h"
#include "server/resp/messages.h"

namespace cairn::server {
namespace {

using nlohmann::json;

constexpr Duration kJobWaitMax = 60 * kSecond;
constexpr Duration kFirstJobPause = 5 * kMillisecond, kLongestJobPause = 250 * kMillisecond;
constexpr size_t kJobWaitersMax = 32;  // Each holds a connection, and half of those stay free for other requests.

// An id that ends with "@NODE" names the only node that knows the job. None: the id names no node.
std::optional<NodeId> owner_of_job(std::string_view id) {
  const size_t mark = id.rfind('@');
  NodeId owner;
  if (mark == std::string_view::npos || !parse_whole_text(id.substr(mark + 1), owner.value)) return std::nullopt;
  return owner;
}

// Whether other nodes may know this job if this one does not, because it lags or has restarted.
bool is_cluster_wide_job_id(std::string_view id) {
  return !id.contains('@') && (id.starts_with("range-") || id.starts_with("decommission-") ||
                               id.starts_with("backup-") || id.starts_with("index-") || id.starts_with("key-move-"));
}

std::vector<Job> jobs_of_directory(const NodeAdmin& node) {
  std::vector<Job> jobs = node.jobs();
  std::ranges::move(ended_jobs_in_directory(node.directory(), node.identity().given_up), std::back_inserter(jobs));
  return jobs;
}

// Returns all jobs that this node knows, the running ones first.
std::vector<Job> known_jobs(const AdminSources& sources) {
  std::vector<Job> jobs = jobs_of_directory(*sources.node);
  std::ranges::move(sources.node->job_history().ended_jobs(), std::back_inserter(jobs));
  std::ranges::move(sources.jobs->ended_and_running_jobs(), std::back_inserter(jobs));
  std::ranges::stable_partition(jobs, [](const Job& job) { return !job.has_ended(); });
  return jobs;
}

std::optional<Job> find_job(const AdminSources& sources, std::string_view id) {
  std::optional<Job> job = sources.jobs->find(id);
  if (job) return job;
  const std::optional<NodeId> owner = owner_of_job(id);
  if (owner && *owner != sources.node->identity().node) return std::nullopt;
  const std::string_view name = owner ? id.substr(0, id.rfind('@')) : id;
  const std::vector<Job> jobs = jobs_of_directory(*sources.node);
  const auto found = std::ranges::find(jobs, name, &Job::id);
  job = found != jobs.end() ? std::optional(*found) : sources.node->job_history().find(name);
  if (job) job->id = id;
  return job;
}

json job_json(const Directory& directory, const Job& job) {
  const std::string title =
      job.kind == Job::Kind::kBackup ? backup_job_title(BackupCatalog::of(directory), job.serial) : "";
  return {{"id", job.id},
          {"kind", to_string(job.kind)},
          {"state", to_string(job.state)},
          {"range", job.range.value},
          {"node", job.node.value},
          {"node_name", node_name(directory, job.node)},
          {"progress", {{"done", job.done}, {"total", job.total}, {"unit", job.progress_unit()}}},
          {"title", title.empty() ? job.text : title},
          {"text", job.text},
          {"reason", job.reason.empty() ? json(nullptr) : json(job.reason)},
          {"blocked_by", job.blocked_by}};
}

bool is_flag_set(const RouteCall& call, std::string_view name) {
  return call.text(name) != nullptr && *call.text(name) == "true";
}

AdminReply list_jobs(const AdminSources& s, bool all) {
  json list = json::array();
  for (const Job& job : all ? known_jobs(s) : s.node->jobs()) {
    if (all || !job.has_ended()) list.push_back(job_json(s.node->directory(), job));
  }
  return json_reply(list);
}

AdminReply job_not_found_reply() {
  return Problem{.status = 404,
                 .detail = "no such job is known",
                 .hint =
                     "Nodes keep only the newest results, and most of them only until they restart. /v1/jobs lists "
                     "what is under way.",
                 .field = "id"}
      .reply();
}

// Returns the node that a request for this job must go to, unless it is this one or the request has come from another.
std::optional<NodeId> remote_job_owner(const AdminSources& s, const RouteCall& call) {
  const std::optional<NodeId> owner = owner_of_job(*call.text("id"));
  return owner == s.node->identity().node || is_flag_set(call, "local") ? std::nullopt : owner;
}

// Makes the request for another node. With `local` that node passes it on no further.
AdminRequest make_forwarded_job_request(const RouteCall& call, std::string_view query) {
  AdminRequest request = call.request;
  if (request.method == "HEAD") request.method = "GET";
  request.target = fmt::format("/v1/jobs/{}?local=true&{}", percent_encode(*call.text("id")), query);
  request.body.clear();
  return request;
}

// Answers one request for a job, as soon as the job has ended or the deadline has passed.
class JobQuery : public std::enable_shared_from_this<JobQuery> {
 public:
  JobQuery(const AdminSources& sources, CallPointer call, Duration wait, AdminDone done)
      : s_(sources), call_(std::move(call)), deadline_(sources.node->now() + wait), done_(std::move(done)) {}

  void look() {
    const std::string& id = *call_->text("id");
    const std::optional<Job> job = find_job(s_, id);
    if (!job) {
      if (const auto owner = remote_job_owner(s_, *call_)) return s_.forward(*owner, passed_on(), done_);
      return is_cluster_wide_job_id(id) && !is_flag_set(*call_, "local") ? ask_other_nodes()
                                                                         : done_(job_not_found_reply());
    }
    if (job->has_ended() || time_left() == 0 || (s_.stopping && s_.stopping()))
      return done_(json_reply(job_json(s_.node->directory(), *job)));
    pause_ = std::min(2 * pause_, kLongestJobPause);
    s_.range_executor->run_after(std::min(pause_, time_left()), [self = shared_from_this()] { self->look(); });
  }

 private:
  Duration time_left() const { return deadline_ - std::min(deadline_, s_.node->now()); }
  AdminRequest passed_on() const {
    return make_forwarded_job_request(*call_,
                                      time_left() == 0 ? "" : fmt::format("wait={}ms", time_left() / kMillisecond));
  }

  // The first node that knows the job gives the answer. If one could not be asked, the job is not reported as unknown.
  void ask_other_nodes() {
    unanswered_ = 1;
    for (const PeerView& peer : s_.node->peers()) {
      if (!peer.reachable || peer.record.id == s_.node->identity().node) continue;
      ++unanswered_;
      s_.forward(peer.record.id, passed_on(), [self = shared_from_this()](AdminReply reply) {
        self->s_.range_executor->post([self, reply = std::move(reply)] { self->take(reply); });
      });
    }
    take(job_not_found_reply());
  }

  void take(const AdminReply& reply) {
    --unanswered_;
    if (reply.status == 200 || reply.status == 503 || reply.status == 504)
      answer_ = {.status = reply.status, .type = reply.type, .body = reply.body};
    if (done_ && (reply.status == 200 || unanswered_ == 0)) std::exchange(done_, nullptr)(answer_);
  }

  const AdminSources& s_;
  const CallPointer call_;
  const Instant deadline_;
  AdminDone done_;
  AdminReply answer_ = job_not_found_reply();  // The best answer from the other nodes so far.
  Duration pause_ = kFirstJobPause;
  size_t unanswered_ = 0;
};

void get_or_wait_for_job(const AdminSources& s, const std::shared_ptr<std::atomic<size_t>>& waiters,
                         const CallPointer& call, const AdminDone& done) {
  const auto wait = requested_wait(*call, 0, kJobWaitMax);
  if (!wait) return done(wait.error().reply());
  const bool is_full = *waiters >= kJobWaitersMax;
  // A node that asks several others would take a refusal for "not known here", so it gets the present state instead.
  if (*wait == 0 || (is_full && is_flag_set(*call, "local")))
    return std::make_shared<JobQuery>(s, call, 0, done)->look();
  if (is_full) {
    AdminReply refusal =
        Problem{.status = 503,
                .detail = fmt::format("{} requests wait for jobs at this node already", kJobWaitersMax),
                .hint = "Repeat the request later, or without `wait`.",
                .field = "wait"}
            .reply();
    refusal.headers.emplace_back("Retry-After", "1");
    return done(std::move(refusal));
  }
  ++*waiters;
  std::make_shared<JobQuery>(s, call, *wait, [waiters, done](AdminReply reply) {
    --*waiters;
    done(std::move(reply));
  })->look();
}

// Answers a cancellation that leaves nothing to wait for. `reply` is as in grants.h.
void answer_cancellation(const AdminSources& s, std::string_view reply, bool dry_run, const AdminDone& done) {
  if (dry_run || !reply.starts_with('+')) return done(grant_of(reply, "/v1/jobs"));
  const std::string effect(first_line_of(reply));
  const std::string job = s.jobs->record_completed_job({.id = {}, .kind = Job::Kind::kCancellation, .text = effect});
  done(accepted_reply({{"dry_run", false}, {"effect", effect}}, job));
}

void cancel_scrub_job(const AdminSources& s, const Job& job, bool dry_run, const AdminDone& done) {
  const bool runs = s.node->scrubs().status().state == storage::ScrubStatus::State::kRunning;
  if (!runs) return done(Problem{.status = 409, .detail = "it is too late: the scrub has ended"}.reply());
  if (!dry_run && s.node->scrubs().cancel()) s.jobs->end(job.id, Job::State::kCancelled, std::string(kCancelledReason));
  answer_cancellation(s, "+the scrub ends\r\n", dry_run, done);
}

void cancel_job(const AdminSources& s, const RouteCall& call, const AdminDone& done) {
  const bool dry_run = is_dry_run(call);
  const std::optional<Job> job = find_job(s, *call.text("id"));
  if (!job) {
    const std::optional<NodeId> owner = remote_job_owner(s, call);
    if (!owner) return done(job_not_found_reply());
    return s.forward(*owner, make_forwarded_job_request(call, fmt::format("dry_run={}", dry_run)), done);
  }
  if (job->kind == Job::Kind::kScrub && !job->has_ended()) return cancel_scrub_job(s, *job, dry_run, done);
  const Result<Request> request = cancellation_request_for(*job);
  if (request && job->kind != Job::Kind::kIndex && job->kind != Job::Kind::kKeyMove)
    return submit_request_as_job(s, *request, dry_run, done);
  const bool skips_undo = call.text("skip_undo") != nullptr && *call.text("skip_undo") == "true";
  s.node->cancel_job(
      *job, dry_run, [&s, dry_run, done](const std::string& reply) { answer_cancellation(s, reply, dry_run, done); },
      skips_undo);
}

}  // namespace

void add_job_routes(RouteTable& table, const AdminSources& sources) {
  const auto flag = [](std::string_view name, std::string_view help) {
    return Parameter{
        .name = name, .kind = ParameterKind::kChoice, .help = help, .example = "true", .choices = "true|false"};
  };
  const Parameter id{.name = "id", .help = "id of the job", .example = "range-99-1"};
  const Parameter local = flag("local", "true: the node asks no other node about a job that it does not know");
  const Answer unknown{404, kProblemJson, "Problem", "It never was, or its result is no longer kept"};
  table.push_back(
      {.method = "GET",
       .path = "/v1/jobs",
       .id = "listJobs",
       .summary = "Running jobs: decommissions, moves, splits and merges, and the snapshots of this node",
       .access = Access::kViewer,
       .parameters = {flag("all", "true: also this node's own jobs, such as scrubs, and the jobs that have ended")},
       .body = {},
       .answers = {{200, kJson, R"({"type": "array", "items": {"$ref": "#/components/schemas/Job"}})",
                    "Running and queued ones; with `all`, the others follow"}},
       .run = [&sources](const CallPointer& call, const AdminDone& done) {
         done(list_jobs(sources, is_flag_set(*call, "all")));
       }});
  table.push_back(
      {.method = "GET",
       .path = "/v1/jobs/{id}",
       .id = "getJob",
       .summary = "One job, with its result once it has ended",
       .access = Access::kViewer,
       .parameters = {id,
                      {.name = "wait", .help = "how long to wait for the job's end, at most 60s", .example = "30s"},
                      local},
       .body = {},
       .answers = {{200, kJson, "Job", "The job; it may still run when the wait is over"}, unknown},
       .run = [&sources, waiters = std::make_shared<std::atomic<size_t>>(0)](const CallPointer& call,
                                                                             const AdminDone& done) {
         get_or_wait_for_job(sources, waiters, call, done);
       }});
  table.push_back(
      {.method = "DELETE",
       .path = "/v1/jobs/{id}",
       .id = "cancelJob",
       .summary = "Cancels a job, or says why it is too late",
       .access = Access::kOperator,
       .parameters = {id,
                      dry_run_parameter(),
                      {.name = "skip_undo",
                       .kind = ParameterKind::kChoice,
                       .help = "true: a restore ends at once, and clients get its partial data",
                       .example = "false",
                       .choices = "true|false"},
                      local},
       .body = {},
       .answers = {{200, kJson, "Grant", "What would happen"},
                   {202, kJson, "Grant", "What happens now; `job` is the cancellation, such as the move back"},
                   unknown,
                   {409, kProblemJson, "Problem", "It cannot be taken back, and why"}},
       .run = [&sources](const CallPointer& call, const AdminDone& done) { cancel_job(sources, *call, done); }});
}

}  // namespace cairn::server
