// The work on a store that is under way, and who does what of it (docs/internals/decisions/backups.md). Pure.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/types.h"

namespace cairn::server {

struct BackupOrder {
  enum class Kind : uint8_t { kCreate, kVerify, kDelete, kRestore };
  Kind kind = Kind::kCreate;
  std::string store = {};
  std::string backup = {};             // its id. Empty: the newest; a new one gets its id at the start
  std::string keyspace = {}, as = {};  // to restore only this one, perhaps under another name
  bool deep = false, users = false;
};
std::string_view to_string(BackupOrder::Kind kind);

struct BackupJob {
  // The leader of group 0 does the first, third and fifth; every node does its shares of the other two. Each may be
  // done again.
  enum class Stage : uint8_t { kOpen, kMeasure, kAdmit, kCopy, kFinish };
  struct Part {
    RangeId range;
    std::vector<NodeId> able;  // nodes that could copy it
    uint64_t copies = 1;       // so many of them must; 0: all that are left
  };
  struct Share {
    NodeId node;
    std::vector<RangeId> ranges = {};  // none: they have gone to others
    bool done = false;                 // with this stage
    uint64_t bytes = 0, moved = 0;
  };
  static constexpr uint64_t kAttemptsMax = 5;

  uint64_t serial = 0;
  BackupOrder order;
  uint64_t began_ms = 0;
  Stage stage = Stage::kOpen;
  uint64_t attempt = 1;
  uint64_t cut = 0;  // 0: none
  std::vector<Part> parts = {};
  std::vector<Share> shares = {};
  uint64_t bytes = 0, moved = 0;  // of the leader's stage
  std::string trouble = {};       // why a node has last given up

  std::string id() const { return "backup-" + std::to_string(serial); }
  std::string text() const;
  bool is_shared() const { return stage == Stage::kMeasure || stage == Stage::kCopy; }
  std::pair<uint64_t, uint64_t> progress() const;  // bytes: moved, and all
  bool can_be_cancelled() const { return stage != Stage::kFinish || order.kind == BackupOrder::Kind::kRestore; }

  void open(uint64_t of_cut, std::vector<Part> all);
  void tell(size_t share, uint64_t has_moved, uint64_t of_bytes);
  void finish_share(size_t share, uint64_t has_moved, uint64_t of_bytes);
  void begin_again(std::string why);
  // The node does no more in this attempt, and others get what it has not copied. If there are none, the next attempt
  // begins.
  void drop(NodeId node, std::string why);

 private:
  void share_out();
  void advance();
};

}  // namespace cairn::server
