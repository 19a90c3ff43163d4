// Owns the shared log and the tablet store of a shard, and runs the tasks that wait for that log to be durable.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "server/cluster/state/shard_part.h"

namespace cairn::storage {
class SharedLog;
class TabletStore;
}  // namespace cairn::storage

namespace cairn::server {

struct ShardEnvironment;

// A shard deletes the files in its folders that it does not know, so shards share no folder.
struct ShardPaths {
  std::string log, manifest, sstables, snapshots;
};

class ShardStorage : ShardPart {
 public:
  ShardStorage(const ShardPart& part, const ShardEnvironment& env, size_t number);
  ~ShardStorage();

  Result<void> create_folders() const;
  void adopt(std::unique_ptr<storage::SharedLog> log);
  void adopt(std::unique_ptr<storage::TabletStore> store);
  bool has_log() const { return log_ != nullptr; }
  bool is_open() const { return store_ != nullptr; }
  storage::SharedLog& log() const { return *log_; }
  storage::TabletStore& store() const { return *store_; }
  const ShardEnvironment& env() const { return env_; }
  const ShardPaths& paths() const { return paths_; }
  size_t number() const { return number_; }
  bool is_home_of(RangeId range) const;

  // `task` runs once the log is durable up to its present end, and never inside this call.
  void when_log_durable(Task task);
  void on_log_durable(LogPosition position);
  bool log_moves() const;  // False: records have waited for the disk for seconds.
  bool log_rests() const { return loop_.now() > durable_moved_ + 3 * kSecond; }
  void watch_log_from_now() { durable_moved_ = loop_.now(); }

 private:
  const ShardEnvironment& env_;
  const size_t number_;
  ShardPaths paths_;
  std::unique_ptr<storage::SharedLog> log_;
  std::unique_ptr<storage::TabletStore> store_;
  std::multimap<LogPosition, Task> after_durable_;
  LogPosition seen_durable_;
  Instant durable_moved_ = 0;
};

}  // namespace cairn::server
