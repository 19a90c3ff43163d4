#include "server/cluster/status/job_history.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>

#include "base/assert.h"

namespace cairn::server {
namespace {

bool was_merged_into_new_range(const Directory& directory, RangeId range) {
  // The merged range has a new id, so the search begins with the highest.
  return std::ranges::any_of(std::views::reverse(directory.ranges()), [&](const auto& other) {
    return std::ranges::any_of(other.second.made_from, [&](const auto& parent) { return parent.first == range; });
  });
}

// Whether a range's order was cancelled, if the next entry has given the range the order `next`. An order that is
// carried out leaves the range without one, or leads to the next step of a merge, so a move can only have replaced it.
// The exception is an update of the keyspace's rules, which a newer update includes.
bool is_cancelled_by(const sharding::RangeOrder& order, const sharding::RangeOrder& next) {
  return next.kind == sharding::RangeOrder::Kind::kMove && !(order.fences && next.members == order.members);
}

}  // namespace

// Applies one change of the directory to a job that was running before it.
void JobHistory::update_job_from_directory(Entry& entry, const Directory& directory) {
  Job& job = entry.job;
  const bool merges = job.kind == Job::Kind::kMerge;
  const sharding::RangeDescriptor* row = directory.find_range(job.range);
  if (row == nullptr) {
    if (merges && was_merged_into_new_range(directory, job.range)) return job.mark_ended(Job::State::kDone);
    return job.mark_ended(Job::State::kFailed, fmt::format("range {} was deleted", job.range.value));
  }
  if (row->serial == job.serial && row->order.kind != sharding::RangeOrder::Kind::kNone) return;
  if (is_cancelled_by(entry.order, row->order))
    return job.mark_ended(row->decision.by_operator ? Job::State::kCancelled : Job::State::kFailed, row->decision.text);
  if (merges && row->order.merges() && row->order.other == entry.order.other) {
    job.serial = row->serial;
    entry.ids.push_back(job_id(row->id, row->serial));
    return;
  }
  if (merges) {
    return job.mark_ended(Job::State::kFailed,
                          fmt::format("range {} has changed meanwhile, so range {} did not merge with it",
                                      entry.order.other.value, job.range.value));
  }
  const bool is_carried_out = job.kind == Job::Kind::kSplit ? directory.find_range(entry.order.other) != nullptr
                                                            : row->members == entry.order.members;
  is_carried_out ? job.mark_ended(Job::State::kDone)
                 : job.mark_ended(Job::State::kFailed, "it was overtaken: " + row->decision.text);
}

void JobHistory::observe(const Directory& directory) {
  for (auto entry = running_.begin(); entry != running_.end();) {
    update_job_from_directory(entry->second, directory);
    if (entry->second.job.has_ended()) {
      record_ended(std::move(entry->second));
      entry = running_.erase(entry);
    } else {
      ++entry;
    }
  }
  for (const RangeId range : directory.with_orders()) {
    if (running_.contains(range)) continue;
    const sharding::RangeDescriptor& row = *directory.find_range(range);
    running_[range] = {.job = describe_range_change_job(row),
                       .ids = {job_id(range, row.serial)},
                       .number = ++orders_seen_,
                       .by_operator = row.decision.by_operator && !row.order.fences,
                       .order = row.order};
  }
  track_cancelled_decommissions(directory);
}

// The directory itself shows a decommission that runs or has succeeded.
void JobHistory::track_cancelled_decommissions(const Directory& directory) {
  for (const auto& [id, record] : directory.nodes()) {
    if (record.leaves()) {
      if (!leaving_.insert(id).second) continue;
      std::erase_if(ended_.back(),
                    [name = decommission_job_id(id)](const Entry& entry) { return entry.job.id == name; });
    } else if (leaving_.erase(id) != 0) {
      Entry entry{.job = describe_decommission_job(record), .ids = {decommission_job_id(id)}};
      entry.job.mark_ended(Job::State::kCancelled, "an operator has resumed the node");
      record_ended(std::move(entry));
    }
  }
}

void JobHistory::forget_running() {
  running_.clear();
  leaving_.clear();
}

void JobHistory::record_ended(Entry entry) {
  CAIRN_ASSERT(entry.job.has_ended());
  std::deque<Entry>& kept = ended_.at(entry.by_operator ? 1 : 0);
  // Both ranges of a merge have an order, but they are one job.
  if (entry.job.kind == Job::Kind::kMerge && !kept.empty()) {
    Entry& last = kept.back();
    if (last.job.kind == Job::Kind::kMerge && last.job.range == entry.order.other &&
        last.job.state == entry.job.state && last.job.text == entry.job.text) {
      last.ids.append_range(entry.ids);
      last.number = std::max(last.number, entry.number);
      return;
    }
  }
  entry.order = {};
  kept.push_back(std::move(entry));
  if (kept.size() > kEndedKept) kept.pop_front();
}

template <class Test>
const JobHistory::Entry* JobHistory::find_entry(const Test& test) const {
  for (const auto& [range, entry] : running_) {
    if (test(entry)) return &entry;
  }
  for (const std::deque<Entry>& kept : ended_) {
    if (const auto found = std::ranges::find_if(kept, test); found != kept.end()) return &*found;
  }
  return nullptr;
}

std::optional<Job> JobHistory::find(std::string_view id) const {
  const Entry* found = find_entry([&](const Entry& entry) { return std::ranges::count(entry.ids, id) != 0; });
  if (found == nullptr) return std::nullopt;
  Job job = found->job;
  job.id = id;
  return job;
}

std::vector<Job> JobHistory::ended_jobs() const {
  std::vector<Job> jobs;
  for (const std::deque<Entry>& kept : ended_) {
    for (const Entry& entry : kept) jobs.push_back(entry.job);
  }
  return jobs;
}

// A warning may follow the description of the order, after a semicolon.
std::optional<Job> JobHistory::find_by_description(std::string_view effect, uint64_t after) const {
  effect = effect.substr(0, effect.find(';'));
  const Entry* found = find_entry([&](const Entry& entry) {
    const std::string_view text = entry.job.text;
    return entry.number > after && text.substr(0, text.find(';')) == effect;
  });
  return found != nullptr ? std::optional(found->job) : std::nullopt;
}

}  // namespace cairn::server
