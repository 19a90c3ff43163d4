// The cluster's part in an import that ends in the old data if it fails (docs/design/backups.md#loads).
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server/call/peers.h"
#include "server/cluster/state/data_plane_part.h"

namespace cairn::server {

class CommandRouter;
class ConsistentCutCoordinator;
class LocalSession;
class Ranges;
class SessionHub;

// Each node reports the importers of RDB files that are connected to it. The leader of the system range aborts such an
// import when it hears no report, and undoes every import that was aborted. Another leader repeats an undo from its
// start. Thread safety: on the range loop.
class ImportSupervisor : DataPlanePart {
 public:
  static constexpr Duration kAbandonedAfter = 30 * kSecond;

  ImportSupervisor(const DataPlanePart& part, Ranges& ranges, ClusterWideValues& shared, ConsistentCutCoordinator& cuts,
                   CommandRouter& router, SessionHub& hub);

  void tick(Instant now);

 private:
  // All keys of the undo log are deleted before any gets its old value, because a UNIQUE index could refuse that value
  // while an imported key has it.
  enum class Pass : uint8_t { kFlush, kDelete, kRestore, kDropLog, kEnd };
  struct Undo {
    std::string id;
    std::vector<uint64_t> databases;  // They are sorted.
    Pass pass = Pass::kFlush;
    size_t next = 0;  // The index of the next database to flush, or of the next page of the undo log.
    bool is_waiting = false;
    std::shared_ptr<LocalSession> session = {};
  };
  using Next = std::function<void(std::string_view replies)>;

  std::vector<uint64_t> databases_of(const std::string& id) const;
  void store_fence(const std::string& id, const ReplyDone& done);
  void report_connected_importers(Instant now);
  void abort_abandoned_imports(Instant now);
  void rename_import(const std::string& id, const std::string& new_id);
  void choose_undo();
  void continue_undo();
  void apply_log_page(std::string_view reply);
  // Calls `next` if no command has failed. Otherwise a later tick repeats the step.
  void run_in_database(uint64_t database, const std::string& commands, const Next& next);
  void run(const std::string& commands, const Next& next);

  Ranges& ranges_;
  ConsistentCutCoordinator& cuts_;
  CommandRouter& router_;
  SessionHub& hub_;
  Instant next_look_ = 0, next_report_ = 0;
  uint64_t heartbeat_hash_ = 0;
  std::map<std::string, Instant> heard_at_;  // by the id of the import
  std::optional<Undo> undo_;
  std::string logged_trouble_;
  bool is_renaming_ = false;
};

}  // namespace cairn::server
