// The snapshots that a store is installing. Internal to storage/.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include "base/result.h"
#include "base/types.h"

namespace cairn::storage {

class InstallJob;
class StoreImpl;
class TabletImpl;

// Runs each InstallJob in the background, and then gives its tables to the tablet. Thread safety: event loop only.
class Installations {
 public:
  // `tablets` and `reshaping` are the store's.
  Installations(StoreImpl& store, std::map<RangeId, std::shared_ptr<TabletImpl>>& tablets,
                const std::set<RangeId>& reshaping)
      : store_(store), tablets_(tablets), reshaping_(reshaping) {}

  void begin(std::shared_ptr<InstallJob> job, std::move_only_function<void(Result<void>)> done);
  Result<void> finish(InstallJob& job);  // Requires: the job has taken all its steps.
  void cancel(const std::set<RangeId>& ranges);
  bool is_installing(RangeId range) const;

 private:
  StoreImpl& store_;
  std::map<RangeId, std::shared_ptr<TabletImpl>>& tablets_;
  const std::set<RangeId>& reshaping_;
  std::vector<std::shared_ptr<InstallJob>> jobs_;  // The running installations.
};

}  // namespace cairn::storage
