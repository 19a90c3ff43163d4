// The open cursors of FT.AGGREGATE on one node (docs/using/search-queries.md).
#pragma once

#include <map>

#include "base/memory_budget.h"
#include "base/types.h"
#include "server/call/loop.h"
#include "server/call/peers.h"
#include "server/commands/search/query/search_request.h"

namespace cairn::server {

// A cursor holds the rest of a finished aggregation in memory, so later writes, splits and failovers do not change its
// rows. Every `done` runs once, in a later iteration of the event loop. Thread safety: on the range loop.
class SearchCursors {
 public:
  static constexpr size_t kCursorsMax = 512;
  // A cursor that was idle for this long may be closed to free memory.
  static constexpr Duration kAbandonedAfter = 5 * kSecond;

  // A command finds a cursor only through the index that it was opened on. The prefixes belong to that identity,
  // because the rights of users are checked against them.
  struct Owner {
    KeyspaceId keyspace;
    std::string index;
    std::vector<std::string> prefixes;
    uint32_t index_id = 0;  // It tells the index from a later one of the same name.
    friend bool operator==(const Owner&, const Owner&) = default;
  };
  struct Cursor {
    Owner owner;
    std::shared_ptr<const search::SearchRequest> request;  // It must outlive `rows`.
    std::unique_ptr<search::SearchReplyBuilder> rows;
    MemoryReservation memory;
    TimerId idle_timer = 0;  // It is 0 exactly while another thread makes a reply of `rows`.
    Instant idle_since = 0;
  };

  SearchCursors(const Loop& loop, MemoryBudget& memory) : loop_(loop), memory_(memory) {}

  void open_and_send_first_rows(Cursor cursor, int proto, ReplyDone done);  // Answers with the first rows.
  // Answers with the next rows. A `count` of 0 stands for that of WITHCURSOR.
  void read_next_rows(const Owner& owner, uint64_t id, uint64_t count, int proto, ReplyDone done);
  bool remove(const Owner& owner, uint64_t id);  // False: there is no such cursor.

  bool close_oldest_abandoned();  // Closes the abandoned cursor that has been idle longest. False: there is none.
  void close_cursors_of_dropped_indexes(const std::function<bool(const Owner&)>& index_exists);

  size_t size() const { return cursors_.size(); }
  size_t count_owned_by(const Owner& owner) const;

 private:
  bool has(const Owner& owner, uint64_t id) const;
  void send_rows(uint64_t id, uint64_t count, int proto, ReplyDone done);
  // Keeps the cursor for its next read, or closes it. Returns the whole reply for `rows`.
  std::string finish_read_and_build_reply(uint64_t id, Cursor& cursor, const std::string& rows);
  void close(uint64_t id);
  void deliver_error_later(std::string_view error, ReplyDone done) const;

  const Loop& loop_;
  MemoryBudget& memory_;
  std::map<uint64_t, std::shared_ptr<Cursor>> cursors_;
};

}  // namespace cairn::server
