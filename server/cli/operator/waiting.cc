#include "server/cli/operator/waiting.h"

#include <fmt/format.h>
#include <poll.h>
#include <unistd.h>

#include <algorithm>

#include "server/cli/parts/terminal_text.h"

namespace cairn::server {
namespace {

using nlohmann::json;
using std::chrono::steady_clock;

constexpr auto kLinePause = std::chrono::seconds(2);
constexpr auto kAbsenceBorne = std::chrono::seconds(15);
constexpr int kFirstLookMs = 20, kLookMsMax = 500;
constexpr std::string_view kEraseLine = "\r\x1b[K";

bool stderr_is_terminal() { return ::isatty(STDERR_FILENO) != 0; }

WorkLeft progress_of_job(const json& job) {
  const json& progress = job.at("progress");
  const json blocked_by = job.value("blocked_by", json::array());
  return {progress.at("done").get<uint64_t>(), progress.at("total").get<uint64_t>(),
          progress.at("unit").get<std::string>(), blocked_by.empty() ? "" : blocked_by.front().get<std::string>()};
}

// Returns what is left of a job, nothing if it has succeeded, and an error if it has failed or was cancelled.
Result<std::optional<WorkLeft>> remaining_work_or_error(const json& job) {
  const json& state = job.at("state");
  if (state == "failed" || state == "cancelled")
    return Error{ErrorCode::kUnsupported, "it was not carried out: " + value_cell(job.at("reason"))};
  return state == "done" ? std::nullopt : std::optional(progress_of_job(job));
}

// Only the two ends of a snapshot know how far it is.
class SnapshotWatch {
 public:
  explicit SnapshotWatch(const AdminClient& asked) : asked_(asked) {}

  std::optional<WorkLeft> look(const json& move) {
    const auto node = move.at("node").get<uint64_t>();
    if (node == 0 || move.at("state") != "running" || move.at("kind") == "decommission") return std::nullopt;
    if (std::exchange(node_, node) != node) {
      const auto members = fetch_cluster_members(asked_, node);
      receiver_ = members && members->front().client ? std::optional(*members->front().client) : std::nullopt;
    }
    if (!receiver_) return std::nullopt;
    for (const json& job : receiver_->get("/v1/jobs").value_or(json::array())) {
      if (job.at("kind") == "snapshot_receive" && job.at("range") == move.at("range")) return progress_of_job(job);
    }
    return std::nullopt;
  }

 private:
  const AdminClient& asked_;
  uint64_t node_ = 0;
  std::optional<AdminClient> receiver_;
};

}  // namespace

ProgressLine::~ProgressLine() {
  if (stderr_is_terminal() && !line_.empty()) std::fwrite(kEraseLine.data(), 1, kEraseLine.size(), stderr);
}

void ProgressLine::show(const WorkLeft& work) {
  const std::string_view erase = stderr_is_terminal() ? kEraseLine : "";
  if (std::exchange(blocked_by_, work.blocked_by) != work.blocked_by && !blocked_by_.empty()) {
    fmt::print(stderr, "{}{}\n", erase, terminal_text(what_ + " is blocked: " + blocked_by_));
    line_.clear();
  }
  std::string line =
      terminal_text(what_ + ": " + progress_text(work.done, work.total, work.unit, stderr_is_terminal()));
  if (line == line_ || (!stderr_is_terminal() && steady_clock::now() < line_at_ + kLinePause)) return;
  fmt::print(stderr, "{}{}{}", erase, line, stderr_is_terminal() ? "" : "\n");
  line_ = std::move(line);
  line_at_ = steady_clock::now();
}

Result<void> wait_for_work(const OperatorCall& call, const std::string& what, const WorkLook& poll_remaining,
                           uint64_t limit_s) {
  if (call.input.has("--no-wait")) return {};
  const bool limited = limit_s != 0 || call.input.has("--timeout");
  const uint64_t limit = call.number("--timeout", limit_s);
  const auto began = steady_clock::now();
  std::optional<steady_clock::time_point> answered_at;
  ProgressLine line(what);
  for (int pause_ms = kFirstLookMs;; pause_ms = std::min(pause_ms + pause_ms / 2, kLookMsMax)) {
    const auto left = poll_remaining();
    if (left && !*left) return {};
    if (left) {
      answered_at = steady_clock::now();
      line.show(**left);
    } else if (left.error().code != ErrorCode::kUnavailable || !answered_at ||
               steady_clock::now() > *answered_at + kAbsenceBorne) {
      return left.error();
    }
    const auto waited = std::chrono::duration_cast<std::chrono::seconds>(steady_clock::now() - began);
    if (limited && static_cast<uint64_t>(waited.count()) >= limit)
      return Error{ErrorCode::kUnavailable, fmt::format("{}: not done after {} s; it continues", what, limit)};
    ::poll(nullptr, 0, pause_ms);
  }
}

Result<void> wait_for_jobs(const OperatorCall& call, const AdminClient& node, const std::string& what,
                           const std::function<bool(const json&)>& wanted) {
  SnapshotWatch snapshot(node);
  uint64_t most = 0;
  return wait_for_work(call, what, [&]() -> Result<std::optional<WorkLeft>> {
    CAIRN_TRY(const json all, node.get("/v1/jobs"));
    std::vector<json> jobs;
    std::ranges::copy_if(all, std::back_inserter(jobs), wanted);
    if (jobs.empty()) return std::optional<WorkLeft>();
    if (jobs.size() == 1) return std::optional(snapshot.look(jobs.front()).value_or(progress_of_job(jobs.front())));
    most = std::max<uint64_t>(most, jobs.size());
    WorkLeft left{most - jobs.size(), most, "jobs"};
    for (const json& job : jobs) {
      if (left.blocked_by.empty()) left.blocked_by = progress_of_job(job).blocked_by;
    }
    return std::optional(left);
  });
}

Result<void> wait_for_job_result(const OperatorCall& call, const AdminClient& node, const std::string& id) {
  SnapshotWatch snapshot(node);
  return wait_for_work(call, id, [&]() -> Result<std::optional<WorkLeft>> {
    CAIRN_TRY(const json job, node.get("/v1/jobs/" + url_text(id)));
    const bool may_copy = job.at("kind") == "move" || job.at("kind") == "merge";
    if (const auto copying = may_copy ? snapshot.look(job) : std::nullopt) return copying;
    return remaining_work_or_error(job);
  });
}

Result<void> wait_for_backup_job(const OperatorCall& call, const AdminClient& node, const std::string& id) {
  json job;
  CAIRN_TRY_VOID(wait_for_work(call, id, [&]() -> Result<std::optional<WorkLeft>> {
    CAIRN_TRY(const json jobs, node.get("/v1/backup-jobs"));
    const auto found = std::ranges::find_if(jobs, [&](const json& one) { return one.at("id") == id; });
    if (found == jobs.end())
      return Error{ErrorCode::kNotFound, fmt::format("`cairnd backup status` shows no job '{}'", id)};
    job = *found;
    return job.at("state") == "running" || job.at("state") == "queued" ? std::optional(progress_of_job(job))
                                                                       : std::nullopt;
  }));
  const auto text = job.at("text").get<std::string>();
  if (job.at("state") != "done") return Error{ErrorCode::kUnavailable, text};
  call.print_response(job, [&](const json&) { return terminal_text(text) + "\n"; });
  return {};
}

Result<void> wait_for_decommission(const OperatorCall& call, const AdminClient& watcher, uint64_t node) {
  const std::string id = fmt::format("decommission-{}", node);
  const auto began = steady_clock::now();
  bool seen = false;
  return wait_for_work(call, id, [&]() -> Result<std::optional<WorkLeft>> {
    const Result<json> job = watcher.get("/v1/jobs/" + id);
    if (!job && job.error().code == ErrorCode::kNotFound) {
      // Another node learns of the job a moment after the asked one.
      if (!seen && watcher.address != call.client.address && steady_clock::now() < began + kLinePause)
        return std::optional(WorkLeft{0, 0, "ranges"});
      return Error{ErrorCode::kNotFound,
                   fmt::format("node {} is not leaving: no decommission was requested, or it was cancelled", node)};
    }
    if (!job) return job.error();
    seen = true;
    return remaining_work_or_error(*job);
  });
}

Result<AdminClient> other_than(const AdminClient& asked, uint64_t node) {
  CAIRN_TRY(const json cluster, asked.get("/v1/cluster"));
  if (cluster.at("node") != node) return asked;
  CAIRN_TRY(const std::vector<ClusterMember> members, fetch_cluster_members(asked));
  for (const ClusterMember& member : members) {
    if (member.id == node || !member.client) continue;
    if (Result<AdminClient> direct = member.client->connect_directly())
      return direct;  // The asked node is about to stop.
  }
  return asked;
}

}  // namespace cairn::server
