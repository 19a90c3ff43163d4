// SCAN, CLUSTERSCAN, KEYS, RANDOMKEY, DBSIZE and FLUSHDB in a database 0 whose prefix rules send keys to other
// keyspaces. It asks their ranges for pages of keys, and takes those that belong to the database.
#pragma once

#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/commands/keyspaces/database_zero.h"
#include "server/routing/range_walk.h"
#include "server/session/shared/scan_share.h"

namespace cairn::server {

// A SCAN first passes the keyspaces with positions side by side (see stamp_of_cursors()), and then the others one
// after another, under cursors whose positions are kept. All other commands take one keyspace after another. The reply
// of DBSIZE and FLUSHDB is the number of keys that were counted or deleted.
class DatabaseWalk final : public RangeWalk {
 public:
  using RangeWalk::RangeWalk;
  // The walk covers the keys of `database` in these keyspaces and slots.
  void start(Argv argv, DatabaseZero database, const std::vector<KeyspaceId>& keyspaces, ScanShare::Slots slots);
  void leave_out(std::set<std::string, std::less<>> keys) { left_out_ = std::move(keys); }
  bool has_deleted() const { return found_ > 0; }  // Requires: the command is FLUSHDB.

 private:
  // Where the next page of a keyspace begins.
  struct Position {
    uint64_t cursor = 0;
    std::string after;  // The first key in an ordered keyspace, and the last row within a tag of a compound one.
  };
  struct Page {
    uint64_t looked_at = 0;
    std::optional<Position> next;   // None: the keyspace has ended.
    std::vector<std::string> keys;  // Those that belong to the walk.
  };
  using PageHandler = void (DatabaseWalk::*)(Page page);

  bool is_scan() const { return form_ == CommandForm::kScan || form_ == CommandForm::kClusterScan; }
  void begin_scan(Argv argv);
  void resume_scan(std::string_view kept);
  uint64_t first_own_position(uint64_t cursor) const;
  void enter_keyspace(size_t index);
  void ask() override;
  void rewind() override;
  void ask_for_page(KeyspaceId keyspace, PageHandler handler);
  std::optional<Page> parse_page(KeyspaceId keyspace, std::string_view reply) const;
  void take_page_beside_others(Page page);
  void take_page(Page page);
  void delete_keys(std::shared_ptr<Page> page, size_t first);
  void advance(const Page& page);
  void add_to_reply(std::string_view key);
  void finish_with_kept_cursor();
  void finish(uint64_t cursor);

  DatabaseZero database_;
  uint64_t stamp_ = 0;
  std::vector<KeyspaceId> side_by_side_, in_turn_;  // They are passed in this order.
  ScanShare::Slots slots_;
  std::set<std::string, std::less<>> left_out_;
  bool is_side_by_side_ = false;
  size_t index_ = 0;  // The keyspace of the next page, in one of the two lists.
  Position position_;
  // One round takes a page from each keyspace in `side_by_side_`, and ends where the shortest page does.
  uint64_t round_end_ = kScanCursorEnd, round_looked_at_ = 0;
  std::vector<std::string> round_keys_;
  uint64_t count_ = kScanPageKeysMax;  // The keys that a SCAN has yet to look at.
  uint64_t neighbours_ = 16;           // RANDOMKEY chooses among so many keys, unless they may share their position.
  bool is_from_start_ = true;          // RANDOMKEY searches the keyspace from its start, so it need not wrap around.
  std::string keys_;                   // The keys of the reply, as bulk strings.
  uint64_t found_ = 0;
};

}  // namespace cairn::server
