// SCAN, CLUSTERSCAN, KEYS, RANDOMKEY and CAIRN.RANGE ask one range after another for pages of keys. KeyspaceWalk has
// a cursor by slot, and OrderedWalk has one by key.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "server/call/command_call.h"
#include "server/call/loop.h"
#include "server/call/peers.h"
#include "server/commands/generic/scan.h"

namespace cairn::server {

// The pause before a range that has split or merged is asked again.
inline constexpr Duration kRangesChangePause = 5 * kMillisecond;
// For this long one page is asked again while its range changes.
inline constexpr Duration kRangesChangeMax = 5 * kSecond;

// A walk lives until its reply is given, or nobody wants it any more. Thread safety: on the range loop.
class RangeWalk : public std::enable_shared_from_this<RangeWalk> {
 public:
  // This callback runs the call in the range that has its slot or key. `done` runs in a later iteration of the event
  // loop, and only if the reply is still wanted.
  using Ask = std::function<void(const CommandCall& call, ReplyDone done)>;
  // Requires: the arguments of `call` are valid. `done` gets the reply, never inside start().
  RangeWalk(const Loop& loop, Ask ask, const CommandCall& call, ReplyDone done, MemoryBudget* memory = nullptr);
  virtual ~RangeWalk() = default;

  // What key moves have done to the keyspace.
  struct Moves {
    bool was_converted = false;  // A cursor may be one of its predecessor. SCAN then starts over.
    bool has_old_rows = false;   // Some of its rows belong to keys that are in another keyspace now.
  };
  void set_moves(Moves moves) { moves_ = moves; }

 protected:
  static constexpr uint64_t kReplyMax = 256U << 20;  // The largest reply, in bytes.
  static constexpr std::string_view kBadPage = "ERR internal error: the keys of a range could not be read";

  virtual void ask() = 0;     // Asks for the page at the cursor.
  virtual void rewind() = 0;  // Drops all that KEYS or CAIRN.RANGE has gathered, and returns to its first key.
  // Reserves memory for a reply of this size. Returns false if the walk has failed, or has queued for memory and will
  // start over.
  bool hold_reply(uint64_t bytes);
  // Like hold_reply(), but never queues for memory. It is for a walk whose own commands may queue there, and would be
  // blocked by it. Returns false if the walk has failed.
  bool reserve_reply_memory_or_fail(uint64_t bytes);
  // Sends one command, whose reply goes to `on_reply`. An error ends the walk instead, and after a change of the range
  // ask() is called again. `on_full_disk`, if set, runs in place of a MISCONF error.
  void send(Argv argv, KeyPlace place, ReplyDone on_reply, std::function<void()> on_full_disk = {});
  // Stores a position that does not fit into a cursor's number, for an hour, in the keyspace `cursors`. `next` gets a
  // cursor of that slot which names it.
  void keep_position(uint16_t slot, const std::string& position, std::function<void(uint64_t cursor)> next);
  // Gives `next` the position that keep_position() has stored for the cursor. If there is none, the walk fails or
  // starts over.
  void find_position(uint64_t cursor, ReplyDone next);
  void filter_by(const ScanOptions& options);
  bool scan_goes_on(uint64_t keys_left, uint64_t bytes);
  void fail(std::string_view error);

  const Loop& loop_;
  const CommandForm form_;
  const KeyPlace place_;
  const int proto_;
  const ReplyDone done_;
  std::string pattern_ = "*", type_;
  Moves moves_;

 private:
  std::string cursor_storage_key(uint64_t cursor) const;
  void keep_spare_position(uint16_t slot, const std::string& position, std::function<void(uint64_t cursor)> next);
  void find_spare_position(uint64_t cursor, ReplyDone next);

  const Ask ask_;
  const Consistency consistency_;
  TraceId trace_;
  WorkMemory memory_;
  MemoryReservation without_turn_;
  Instant scan_until_ = kNever, ask_until_ = kNever;
};

}  // namespace cairn::server
