// Owns the shared log and the tablet store of a node, and runs the tasks that wait for that log to be durable.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "server/cluster/state/data_plane_part.h"

namespace cairn::storage {
class SharedLog;
class TabletStore;
}  // namespace cairn::storage

namespace cairn::server {

struct DataPlaneEnvironment;

// A node deletes the files in these folders that it does not know.
struct StoragePaths {
  std::string log, manifest, sstables, snapshots;
  std::string inventory;  // This file lies outside the folder of the log, so that it outlives that folder.
};

class NodeStorage : DataPlanePart {
 public:
  NodeStorage(const DataPlanePart& part, const DataPlaneEnvironment& env);
  ~NodeStorage();

  Result<void> create_folders() const;
  void set_shared_log(std::unique_ptr<storage::SharedLog> log);
  void set_tablet_store(std::unique_ptr<storage::TabletStore> store);
  bool has_log() const { return log_ != nullptr; }
  bool is_open() const { return store_ != nullptr; }
  storage::SharedLog& log() const { return *log_; }
  storage::TabletStore& store() const { return *store_; }
  const DataPlaneEnvironment& env() const { return env_; }
  const StoragePaths& paths() const { return paths_; }

  // `task` runs once the log is durable up to its present end, and never inside this call.
  void when_log_durable(Task task);
  void run_tasks_awaiting_durability(LogPosition position);
  bool log_moves() const;  // False: records have waited for the disk for seconds.
  bool log_rests() const { return loop_.now() > durable_moved_ + 3 * kSecond; }
  void watch_log_from_now() { durable_moved_ = loop_.now(); }

 private:
  const DataPlaneEnvironment& env_;
  StoragePaths paths_;
  std::unique_ptr<storage::SharedLog> log_;
  std::unique_ptr<storage::TabletStore> store_;
  std::multimap<LogPosition, Task> after_durable_;
  LogPosition seen_durable_;
  Instant durable_moved_ = 0;
};

}  // namespace cairn::server
