// The row `m` of the system range: the job that moves keys into another keyspace or converts a keyspace, and how the
// last such jobs have ended (docs/design/key-moves.md). Pure.
//
// Invariant: at most one job runs. Its source serves the keys before the stage kOpening, and its target from then on.
// Invariant: `epoch` never falls, and rises whenever writes to the target may be in flight that nobody waits for.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"
#include "server/commands/key_move/change_position.h"

namespace cairn::server {

struct KeyMove {
  // The numbers of both enums are stored.
  enum class Stage : uint8_t {
    kPreparing,   // The target is cleared, and each source range reports the position of its changes.
    kCopying,     // The rows are copied. From here on, the changes are copied too.
    kChecking,    // The counts and checksums of source and target are compared.
    kCatchingUp,  // The job waits for a moment at which the pause will be short.
    kPausing,     // The nodes hold new commands on the keys back, and finish the others.
    kFencing,     // The source ranges refuse the keys, and their last changes are copied.
    kReopening,   // The pause has failed, and the source ranges take the keys again.
    kOpening,     // The keys belong to the target, whose leaders are learning that.
    kCleaning,    // The clients continue, and the old rows are deleted.
    kUndoing,     // The job has ended without a switch, and the copied rows are deleted from a target that stays.
  };
  enum class Outcome : uint8_t { kNone, kRestart, kFailed, kCancelled, kDone };

  // How far one range of the source is copied.
  struct Part {
    RangeId range;
    uint64_t generation = 0;
    ChangePosition position = {};
    std::string cursor = {};  // The last row that was read.
    bool is_copied = false;   // All rows were read.
    // Not 0: the range had applied the order with this serial number and was fenced, and all its changes are copied.
    uint64_t fenced_serial = 0;
  };
  // What the leader of the system range has last reported. Another leader repeats the work since then.
  struct Progress {
    KeyspaceId rows_id = {};  // The keyspace id in the source's rows. It differs from `source` after some flushes.
    std::vector<Part> parts = {};
    uint64_t percent = 0;
    uint64_t keys = 0;           // The number of keys at the check.
    uint64_t pause_ms = 0;       // The length of the pause of the switch.
    std::string waits_for = {};  // Why the job cannot continue. Empty: it can.
  };
  static constexpr uint64_t kAttemptsMax = 10, kPausesMax = 10, kAllPercent = 100;
  static constexpr uint64_t kUsualPauseMs = 2000, kPauseMsMin = 10, kPauseMsMax = 60'000;

  uint64_t serial = 0;
  KeyspaceId source = {}, target = {};
  std::vector<std::string> prefixes = {};  // They are sorted. A conversion has only the empty one.
  std::string description = {};
  // The encoded KeyspaceRecord that a new target gets at the switch. Empty: the target has existed before the job.
  std::string settings = {};
  uint64_t max_pause_ms = kUsualPauseMs;
  uint64_t lost_nodes = 0;  // The size of ClusterRecord::given_up when the job began.

  Stage stage = Stage::kPreparing;
  Term term = {};  // The job is carried out by the leader of the system range in this term.
  uint64_t epoch = 0;
  uint64_t attempt = 1;  // How often the copy has begun.
  uint64_t pauses = 0;   // How many pauses have failed.
  Progress progress = {};
  Outcome after_reopening = Outcome::kNone;  // It also tells how the job ends after kUndoing.
  std::string reason = {};                   // Why the last attempt or pause has ended.
  uint64_t first_epoch = 0;                  // With a live target, the epoch in which the present copy has begun.

  bool is_conversion() const { return prefixes.front().empty(); }
  bool has_live_target() const { return settings.empty(); }  // The target serves other keys during the job.
  bool has_switched() const { return stage == Stage::kOpening || stage == Stage::kCleaning; }
  bool holds_clients() const { return stage >= Stage::kPausing && stage <= Stage::kOpening; }
  // The value of RowView::import in the ranges of a new target before the switch. Only writes of this epoch have it.
  uint64_t import() const;
};

std::string key_move_job_id(uint64_t serial);
inline constexpr std::string_view kKeyMoveJobPrefix = "key-move-";

struct KeyMoves {
  struct Ended {
    uint64_t serial = 0;
    KeyMove::Outcome outcome = KeyMove::Outcome::kDone;
    std::string description = {}, reason = {};
  };
  static constexpr size_t kEndedKept = 20, kSuccessorsMax = 1024;

  uint64_t last_serial = 0;
  std::optional<KeyMove> running = {};
  std::vector<Ended> ended = {};  // The oldest comes first.
  uint64_t switches = 0;          // How many jobs have switched, and how many keyspaces were renumbered.
  uint64_t last_done_ms = 0;      // When the last job that switched has ended.
  // For each keyspace that was converted, the one that has its name and number now.
  std::map<KeyspaceId, KeyspaceId> successors = {};

  bool is_source(KeyspaceId keyspace) const { return running && running->source == keyspace; }
  // Whether the keyspace serves clients while the job writes rows into it that do not count yet.
  bool is_receiving(KeyspaceId keyspace) const {
    return running && running->target == keyspace && running->has_live_target() && !running->has_switched();
  }
  // Whether the job depends on the present ranges of the keyspace, so that they must not split or merge.
  bool holds_ranges_of(KeyspaceId keyspace) const { return is_source(keyspace) || is_receiving(keyspace); }
  // Whether the keyspace has only some of its keys yet, so that clients must not use it.
  bool is_unfinished(KeyspaceId keyspace) const {
    return running && running->target == keyspace && !running->has_live_target() && !running->has_switched();
  }
  // Whether a backup or an export can be taken at this cluster level. Until the pause, the source has all keys, and
  // a new target can be left out. Later the keys are in two keyspaces, and a snapshot would not tell which one counts.
  bool allows_snapshots(uint32_t level) const;
  // Says which job runs, for a request that has to wait for it. Requires: one runs.
  std::string running_job_text() const;

  std::string encode() const;
  static std::optional<KeyMoves> decode(std::string_view row);
};

// The text of Request::Kind::kBeginKeyMove and kMovePrefixes.
struct KeyMoveOrder {
  bool converts = false;
  // An encoded KeyspaceRecord. A conversion takes only its name, sharding, ranges, rebalancing, protocol and write
  // quorum.
  std::string keyspace = {};
  uint64_t max_pause_ms = KeyMove::kUsualPauseMs;

  std::string encode() const;
  static std::optional<KeyMoveOrder> decode(std::string_view bytes);
};

// The text of Request::Kind::kAdvanceKeyMove. It counts only if the job still has this epoch and stage.
struct KeyMoveReport {
  enum class Event : uint8_t {
    kTakeOver,  // The system range has a new leader, or a write to the target may still be applied.
    kProgress,
    kStageDone,
    kPauseExceeded,
    kChangesLost,  // The copy has to begin again.
    kFailed,
  };
  Event event = Event::kProgress;
  uint64_t epoch = 0;
  KeyMove::Stage stage = KeyMove::Stage::kPreparing;
  KeyMove::Progress progress = {};
  std::string reason = {};

  std::string encode() const;
  static std::optional<KeyMoveReport> decode(std::string_view bytes);
};

}  // namespace cairn::server
