#include "server/ranges/node_storage.h"

#include "server/cluster/state/node_state.h"
#include "storage/io/file_system.h"
#include "storage/log/shared_log.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {

NodeStorage::NodeStorage(const DataPlanePart& part, const DataPlaneEnvironment& env) : DataPlanePart(part), env_(env) {
  const std::string& data_dir = node_.options.data_dir;
  paths_.log = storage::join_path(data_dir, "log/0");
  paths_.manifest = storage::join_path(data_dir, "shard-0");
  paths_.sstables = storage::join_path(data_dir, "sst");
  paths_.snapshots = storage::join_path(data_dir, "snap");
  paths_.inventory = storage::join_path(data_dir, "SEGMENTS");
}

NodeStorage::~NodeStorage() = default;
void NodeStorage::set_shared_log(std::unique_ptr<storage::SharedLog> log) { log_ = std::move(log); }
void NodeStorage::set_tablet_store(std::unique_ptr<storage::TabletStore> store) { store_ = std::move(store); }

Result<void> NodeStorage::create_folders() const {
  for (const std::string& dir : {paths_.log, paths_.manifest, paths_.sstables, paths_.snapshots}) {
    CAIRN_TRY_VOID(env_.fs->create_dirs(dir));
  }
  return {};
}

void NodeStorage::when_log_durable(Task task) {
  const LogPosition end = log_->end();
  if (log_->durable() >= end) return env_.loop->post(std::move(task));
  after_durable_.emplace(end, std::move(task));
  log_->flush();
}

// A log that waits for free space does not count as stalled. The node reports a full disk separately, and still serves
// reads.
bool NodeStorage::log_moves() const {
  return log_->durable() >= log_->end() || loop_.now() < durable_moved_ + 2 * kSecond ||
         (!log_->writing() && !log_->has_room());
}

void NodeStorage::run_tasks_awaiting_durability(LogPosition position) {
  if (position > seen_durable_) {
    seen_durable_ = position;
    durable_moved_ = loop_.now();
  }
  while (!after_durable_.empty() && after_durable_.begin()->first <= position)
    after_durable_.extract(after_durable_.begin()).mapped()();
}

}  // namespace cairn::server
