#include "server/admin/jobs/granted_jobs.h"

#include <fmt/format.h>

#include "server/admin/local_jobs.h"
#include "server/admin/node_names.h"
#include "server/call/internal_commands.h"
#include "server/node/node_admin.h"
#include "server/replica/range_status.h"
#include "server/resp/messages.h"

namespace cairn::server {
namespace {

constexpr Duration kGrantedJobLimit = 300 * kSecond;
constexpr Duration kGrantedJobPause = 20 * kMillisecond;
constexpr Duration kGrantArrivesWithin = 3 * kSecond;

// Watches a drain or a transfer. The directory only says who should lead, so this asks the ranges who does.
class LeadershipWatch : public std::enable_shared_from_this<LeadershipWatch> {
 public:
  LeadershipWatch(const AdminSources& sources, Request request, std::string job)
      : s_(sources), request_(std::move(request)), job_(std::move(job)), began_(sources.node->now()) {}

  // A round asks the ranges that were not ready in the last one. Only a round over all ranges can end the job.
  void ask() {
    is_grant_seen_ = is_grant_seen_ || is_wanted();
    asks_all_ = pending_.empty();
    const std::vector<RangeId> ranges = asks_all_ ? concerned_ranges() : std::exchange(pending_, {});
    unanswered_ = ranges.size() + 1;
    for (const RangeId range : ranges) {
      if (range != kSystemRange && directory().find_range(range) == nullptr) {
        answered();
        continue;
      }
      s_.node->confirmed_status(range, [self = shared_from_this(), range](const std::optional<RangeStatus>& status) {
        if (!status || (status->consensus.leader == self->request_.node) == self->drains())
          self->pending_.push_back(range);
        self->answered();
      });
    }
    answered();
  }

 private:
  const Directory& directory() const { return s_.node->directory(); }
  bool drains() const { return request_.kind == Request::Kind::kDrain; }

  std::vector<RangeId> concerned_ranges() const {
    if (!drains()) return {request_.range};
    std::vector<RangeId> ranges{kSystemRange};
    for (const auto& [id, row] : directory().ranges()) {
      if (!consensus::is_convergent(row.keyspace_id) && row.replica_on(request_.node).value != 0) ranges.push_back(id);
    }
    return ranges;
  }

  // Whether the directory still asks for what the request has asked for.
  bool is_wanted() const {
    if (drains()) {
      const auto record = directory().nodes().find(request_.node);
      return record == directory().nodes().end() || record->second.membership != Membership::kUp;
    }
    const sharding::RangeDescriptor* row = directory().find_range(request_.range);
    return row != nullptr && row->preferred == request_.node;
  }

  void end_as_overtaken() const {
    if (drains()) return s_.jobs->end(job_, Job::State::kCancelled, "an operator has resumed the node");
    const sharding::RangeDescriptor* row = directory().find_range(request_.range);
    if (row == nullptr)
      return s_.jobs->end(job_, Job::State::kFailed, fmt::format("range {} is gone", request_.range.value));
    s_.jobs->end(job_, row->decision.by_operator ? Job::State::kCancelled : Job::State::kFailed,
                 "it was overtaken: " + row->decision.text);
  }

  void answered() {
    Job* job = --unanswered_ == 0 ? s_.jobs->running(job_) : nullptr;
    if (job == nullptr) return;
    job->total = std::max<uint64_t>(job->total, pending_.size());
    job->done = job->total - pending_.size();
    const Duration age = s_.node->now() - began_;
    // A snapshot empties the directory for a moment, and a node that lags may not have applied the grant yet.
    const bool is_loaded = !directory().ranges().empty();
    const bool has_ranges = is_loaded && (drains() || directory().find_range(request_.range) != nullptr);
    if (pending_.empty() && asks_all_ && has_ranges) return s_.jobs->end(job_, Job::State::kDone);
    const bool is_rechecking = pending_.empty() && !asks_all_;
    if (is_loaded && !is_rechecking && !is_wanted() && (is_grant_seen_ || age >= kGrantArrivesWithin))
      return end_as_overtaken();
    if (age >= kGrantedJobLimit && !pending_.empty()) {
      return s_.jobs->end(job_, Job::State::kFailed,
                          fmt::format("range {} does not have the wanted leader after {} s; the cluster keeps trying",
                                      pending_.front().value, kGrantedJobLimit / kSecond));
    }
    const Duration pause = is_rechecking ? 0 : kGrantedJobPause + age / 50 + pending_.size() * kMillisecond;
    s_.range_executor->run_after(pause, [self = shared_from_this()] { self->ask(); });
  }

  const AdminSources& s_;
  const Request request_;
  const std::string job_;
  const Instant began_;
  std::vector<RangeId> pending_;  // These ranges do not have the wanted leader yet.
  size_t unanswered_ = 0;
  bool asks_all_ = true, is_grant_seen_ = false;
};

// If this node's replica of the system range lags, a request can be granted before the node knows the id of the
// resulting move, split or merge. The caller then gets a local job, into which this function copies the state of the
// real one.
void track_range_change_job(const AdminSources& s, const std::string& id, uint64_t orders_seen, Instant deadline) {
  Job* job = s.jobs->running(id);
  if (job == nullptr) return;
  if (const std::optional<Job> order = s.node->job_history().find_by_description(job->text, orders_seen)) {
    job->range = order->range;
    job->serial = order->serial;
    if (order->has_ended()) return s.jobs->end(id, order->state, order->reason);
  } else if (s.node->now() >= deadline) {
    return s.jobs->end(id, Job::State::kFailed,
                       "this node has lost track of the order, which may have been carried out");
  }
  s.range_executor->run_after(
      10 * kGrantedJobPause, [&s, id, orders_seen, deadline] { track_range_change_job(s, id, orders_seen, deadline); });
}

std::string job_id_for_accepted_request(const AdminSources& s, const Request& request, const std::string& effect,
                                        uint64_t orders_seen) {
  using Kind = Request::Kind;
  if (request.kind == Kind::kDecommission) return decommission_job_id(request.node);
  Job job{.id = {}, .text = effect, .range = request.range, .node = request.node};
  if (request.kind == Kind::kResume) {
    job.kind = Job::Kind::kResume;
    return s.jobs->record_completed_job(std::move(job));
  }
  if (request.kind == Kind::kDrain || request.kind == Kind::kTransfer) {
    job.kind = request.kind == Kind::kDrain ? Job::Kind::kDrain : Job::Kind::kTransfer;
    std::string id = s.jobs->begin(std::move(job));
    std::make_shared<LeadershipWatch>(s, request, id)->ask();
    return id;
  }
  if (const std::optional<Job> order = s.node->job_history().find_by_description(effect, orders_seen)) return order->id;
  if (request.kind != Kind::kMove) job.kind = request.kind == Kind::kSplit ? Job::Kind::kSplit : Job::Kind::kMerge;
  std::string id = s.jobs->begin(std::move(job));
  track_range_change_job(s, id, orders_seen, s.node->now() + kGrantedJobLimit);
  return id;
}

}  // namespace

void submit_request_as_job(const AdminSources& sources, const Request& request, bool dry_run, const AdminDone& done) {
  const bool needs_watch = request.kind == Request::Kind::kDrain || request.kind == Request::Kind::kTransfer;
  if (const auto full = sources.jobs->refusal(); full && needs_watch && !dry_run) return done(full->reply());
  const uint64_t orders_seen = sources.node->job_history().orders_seen();
  sources.node->submit_operator_request(
      request, dry_run, [&s = sources, request, dry_run, orders_seen, done](const std::string& reply) {
        if (!reply.starts_with('+')) return done(refusal_of(reply, "/v1/ranges, /v1/nodes or /v1/jobs"));
        std::string effect(first_line_of(reply));
        // Add the node's name and address, because operators easily confuse node numbers.
        if (request.range == RangeId{}) effect += "; " + node_identity_text(s.node->directory(), request.node);
        const nlohmann::json body = {{"dry_run", dry_run}, {"effect", effect}};
        done(dry_run ? json_reply(body)
                     : accepted_reply(body, job_id_for_accepted_request(s, request, effect, orders_seen)));
      });
}

}  // namespace cairn::server
