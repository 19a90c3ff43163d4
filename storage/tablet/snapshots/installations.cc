#include "storage/tablet/snapshots/installations.h"

#include <algorithm>
#include <string>
#include <utility>

#include "storage/tablet/snapshots/install.h"
#include "storage/tablet/tablet_impl.h"

namespace cairn::storage {

void Installations::begin(std::shared_ptr<InstallJob> job, std::move_only_function<void(Result<void>)> done) {
  if (const RangeId range = job->range(); reshaping_.contains(range)) {
    const Error busy{ErrorCode::kUnavailable, "range " + std::to_string(range.value) + " is being reshaped"};
    return answer_later(*store_.env().loop, std::move(done), busy);
  }
  auto callback = std::make_shared<std::move_only_function<void(Result<void>)>>(std::move(done));
  jobs_.push_back(job);
  store_.space().make_room_for_edit();
  store_.env().background->submit(JobPriority::kHigh,
                                  [job, callback, this, loop = store_.env().loop, alive = store_.alive()] {
                                    if (job->step()) return true;
                                    loop->post([this, job, callback, alive] {
                                      if (alive.expired()) return;
                                      std::erase(jobs_, job);
                                      (*callback)(finish(*job));
                                    });
                                    return false;
                                  });
}

// The range may have been dropped or replaced since the job committed, so check the manifest first.
Result<void> Installations::finish(InstallJob& job) {
  if (!job.result()) return job.result();
  if (!store_.shared()->manifest->has(job.life())) {
    job.discard();
    return Error{ErrorCode::kUnavailable, "the range was dropped or replaced meanwhile"};
  }
  auto& tablet = tablets_[job.range()];
  auto version = make_version(std::move(job.installed()), store_.options().families);
  if (tablet) {
    tablet->replace(job.life(), std::move(version), job.position(), job.rows());
  } else {
    tablet = std::make_shared<TabletImpl>(store_, job.range(), job.life(), std::move(version), job.position());
  }
  tablet->set_stored_state(job.state());
  return {};
}

void Installations::cancel(const std::set<RangeId>& ranges) {
  for (const auto& job : jobs_) {
    if (ranges.contains(job->range())) job->cancel();
  }
}

bool Installations::is_installing(RangeId range) const {
  return std::ranges::any_of(jobs_, [range](const auto& job) { return job->range() == range; });
}

}  // namespace cairn::storage
