// Compares the counts and checksums of the source's and the target's keys, while the source takes writes
// (docs/design/key-moves.md#checking).
#pragma once

#include "server/cluster/backups/census.h"
#include "server/coordination/cut/cut.h"
#include "server/coordination/moves/key_copy.h"

namespace cairn::server {

class ConsistentCutCoordinator;

// The copy holds while the source's snapshot is taken, then copies the changes up to it, and holds again for the
// target's snapshot. Both snapshots are read after the copy has resumed.
class KeyCopyCheck : DataPlanePart {
 public:
  struct Verdict {
    uint64_t keys = 0;
    std::string difference;  // Empty: the keys are equal.
  };

  // `changed` runs when advance() or result() may have something new.
  KeyCopyCheck(const DataPlanePart& part, ConsistentCutCoordinator& cuts, KeyCopy& copy, const KeyMove& move,
               std::function<void()> changed);
  KeyCopyCheck(const KeyCopyCheck&) = delete;
  ~KeyCopyCheck();

  void advance();
  // None: the check still runs. An error: the keys could not be read, and another check may succeed.
  const std::optional<Result<Verdict>>& result() const { return result_; }

 private:
  struct Side {
    KeyspaceId keyspace;
    std::optional<Cut> cut = {};
    std::optional<Census> census = {};
  };
  void take_snapshot(Side& side);
  void count_keys(Side& side, uint64_t now_ms);
  Verdict compare() const;
  void fail(const Error& error);

  ConsistentCutCoordinator& cuts_;
  KeyCopy& copy_;
  const std::vector<std::string> prefixes_;
  const std::function<void()> changed_;
  Side source_, target_;
  bool is_busy_ = false;
  Instant keep_at_ = 0;
  std::optional<Result<Verdict>> result_;
  const Lifetime life_;
};

}  // namespace cairn::server
