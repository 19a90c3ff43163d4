#include "server/routing/range_walk.h"

#include <algorithm>
#include <array>

#include "consensus/protocol.h"
#include "server/call/internal_commands.h"
#include "server/call/outcome.h"
#include "server/commands/generic/spare_cursors.h"
#include "server/resp/messages.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {
constexpr Duration kScanTimeMax = 100 * kMillisecond;  // One SCAN call requests no further page after this time.
constexpr uint64_t kScanBytesMax = 4U << 20;  // One SCAN call requests no further page after this many bytes of keys.
constexpr std::string_view kCursorLifeSeconds = "3600";

std::string spare_cursor_key(uint64_t cursor) {
  return std::string(kSpareCursorPrefix) + std::to_string(cursor % kSpareCursors);
}
}  // namespace

RangeWalk::RangeWalk(const Loop& loop, Ask ask, const CommandCall& call, ReplyDone done, MemoryBudget* memory)
    : loop_(loop),
      form_(call.spec->form),
      place_(call.place),
      proto_(call.proto),
      done_(std::move(done)),
      ask_(std::move(ask)),
      consistency_(call.target.consistency),
      trace_(call.target.trace),
      memory_(memory) {}

bool RangeWalk::hold_reply(uint64_t bytes) {
  if (memory_.set_reply(bytes)) return true;
  rewind();
  memory_.turn() = {};
  if (!memory_.must_wait()) {
    fail(memory_.refuse());
    return false;
  }
  auto start = [this, self = shared_from_this()](MemoryReservation turn) {
    if (turn.bytes() == 0) return fail(memory_.refuse());
    memory_.begin();
    memory_.turn() = std::move(turn);
    ask();
  };
  memory_.budget().queue_for_command_memory(memory_.wanted_bytes(), loop_.unless_stopped(std::move(start)));
  return false;
}

bool RangeWalk::reserve_reply_memory_or_fail(uint64_t bytes) {
  memory_.turn() = {};
  MemoryBudget& budget = memory_.budget();
  if (budget.try_reserve(without_turn_, MemoryConsumer::kQueries, 2 * bytes)) return true;
  rewind();
  fail(budget.refuse(MemoryConsumer::kQueries));
  return false;
}

void RangeWalk::send(Argv argv, KeyPlace place, ReplyDone on_reply, std::function<void()> on_full_disk) {
  CommandCall call{find_client_or_internal_command(argv[0]), argv, place, 2, {}};
  call.target.trace = trace_;
  // The client's consistency level does not apply in an eventually consistent keyspace, where one replica serves each
  // page.
  if (place.keyspace == place_.keyspace && !consensus::is_convergent(place.keyspace))
    call.target.consistency = consistency_;
  ask_(call, [this, self = shared_from_this(), on_reply = std::move(on_reply),
              on_full_disk = std::move(on_full_disk)](std::string_view reply) {
    if (on_full_disk && reply.starts_with("-MISCONF ")) return on_full_disk();
    // The range has split or merged, and the local range map is outdated.
    const bool changed = outcome_of(reply) == Outcome::kRangeChanged;
    ask_until_ = changed ? std::min(ask_until_, loop_.now() + kRangesChangeMax) : kNever;
    if (changed && loop_.now() < ask_until_) return void(loop_.run_after(kRangesChangePause, [self] { self->ask(); }));
    reply.starts_with('-') && !reply.starts_with("-WRONGTYPE") ? done_(error_of_parts(reply, false)) : on_reply(reply);
  });
}

std::string RangeWalk::cursor_storage_key(uint64_t cursor) const {
  return std::to_string(place_.keyspace.value) + ":" + std::to_string(cursor);
}

void RangeWalk::keep_position(uint16_t slot, const std::string& position, std::function<void(uint64_t)> next) {
  const uint64_t cursor = kept_cursor(slot, loop_.random());
  const std::string key = cursor_storage_key(cursor);
  const std::array<std::string_view, 6> argv{"SET", key, position, "NX", "EX", kCursorLifeSeconds};
  send(
      argv, {kCursorKeyspace, sharding::key_slot(key)},
      [this, slot, position, cursor, next](std::string_view reply) {
        reply.starts_with('+') ? next(cursor) : keep_position(slot, position, next);
      },
      [this, slot, position, next] { keep_spare_position(slot, position, next); });
}

// The cursor's last bits name its key in the ring. The value begins with the whole cursor, because a later cursor takes
// that key over.
void RangeWalk::keep_spare_position(uint16_t slot, const std::string& position, std::function<void(uint64_t)> next) {
  const KeyPlace place{kCursorKeyspace, sharding::key_slot(kSpareCursorPrefix)};
  const std::array<std::string_view, 2> count{"INCR", kSpareCursorPrefix};
  send(count, place, [this, slot, position, place, next = std::move(next)](std::string_view reply) {
    const uint64_t number = static_cast<uint64_t>(take_head(reply).number) % kSpareCursors;
    const uint64_t cursor = kept_cursor(slot, loop_.random() * kSpareCursors + number);
    const std::string key = spare_cursor_key(cursor), value = cursor_storage_key(cursor) + ":" + position;
    const std::array<std::string_view, 5> store{"SET", key, value, "EX", kCursorLifeSeconds};
    send(store, place, [cursor, next](std::string_view) { next(cursor); });
  });
}

void RangeWalk::find_position(uint64_t cursor, ReplyDone next) {
  const std::string key = cursor_storage_key(cursor);
  const std::array<std::string_view, 2> argv{"GET", key};
  send(argv, {kCursorKeyspace, sharding::key_slot(key)},
       [this, cursor, next = std::move(next)](std::string_view reply) {
         const ReplyHead position = take_head(reply);
         position.type == '$' && position.number >= 0 ? next(position.text) : find_spare_position(cursor, next);
       });
}

void RangeWalk::find_spare_position(uint64_t cursor, ReplyDone next) {
  const std::string key = spare_cursor_key(cursor);
  const std::array<std::string_view, 2> argv{"GET", key};
  send(argv, {kCursorKeyspace, sharding::key_slot(key)},
       [this, cursor, next = std::move(next)](std::string_view reply) {
         const std::string name = cursor_storage_key(cursor) + ":";
         const ReplyHead value = take_head(reply);
         if (value.type == '$' && value.text.starts_with(name)) return next(value.text.substr(name.size()));
         if (moves_.was_converted) {
           rewind();
           return ask();
         }
         fail(is_ordered(place_.keyspace) ? "ERR invalid cursor: in an ordered keyspace a cursor holds for an hour"
                                          : "ERR invalid cursor: within a tag a cursor holds for an hour");
       });
}

void RangeWalk::filter_by(const ScanOptions& options) {
  pattern_ = options.pattern.value_or("*");
  // An empty type_ means no filter, so TYPE "" becomes a type that no key has.
  if (options.type) type_ = options.type->empty() ? "none" : *options.type;
}

bool RangeWalk::scan_goes_on(uint64_t keys_left, uint64_t bytes) {
  if (keys_left == 0 || bytes >= kScanBytesMax) return false;
  // The time limit starts only here, because most calls end after their first page.
  scan_until_ = std::min(scan_until_, loop_.now() + kScanTimeMax);
  return loop_.now() < scan_until_;
}

void RangeWalk::fail(std::string_view error) { done_(error_reply(error)); }

}  // namespace cairn::server
