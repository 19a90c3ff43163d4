// Keyspace notifications: the classes of `notify-keyspace-events`, and how an evaluator sends one.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "server/commands/command.h"

namespace cairn::server {

enum EventClass : uint32_t {
  kOnKeyspaceChannel = 1u << 0,  // K
  kOnEventChannel = 1u << 1,     // E
  kGenericEvent = 1u << 2,       // g
  kStringEvent = 1u << 3,        // $
  kListEvent = 1u << 4,          // l
  kSetEvent = 1u << 5,           // s
  kHashEvent = 1u << 6,          // h
  kSortedSetEvent = 1u << 7,     // z
  kExpiredEvent = 1u << 8,       // x
  kEvictedEvent = 1u << 9,       // e
  kStreamEvent = 1u << 10,       // t
  kModuleEvent = 1u << 11,       // d; the types that Redis has as modules
  kNewKeyEvent = 1u << 12,       // n
  kKeyMissEvent = 1u << 13,      // m
};
// To send one of these, a command has to read a key before it overwrites it.
inline constexpr uint32_t kEventsOfOldRow = kNewKeyEvent | kExpiredEvent;
std::optional<uint32_t> parse_event_classes(std::string_view letters);  // None: a letter is unknown.
std::string event_classes_text(uint32_t classes);                       // Returns the letters as CONFIG GET shows them.

// Returns what RowView::events needs for the feed of a range. Requires: the range has had one.
uint32_t event_classes_needed_by_feed(const sharding::RangeDescriptor& range);
void emit_keyspace_event(EvalContext& ctx, EventClass event_class, std::string_view event, std::string_view key);
// Sends an event to the feed alone. That is for a change of which Redis sends no notification.
void send_feed_event(EvalContext& ctx, EventClass event_class, std::string_view event, std::string_view key);
// Tells the feed, if there is one, that keys have changed without events. `erases_queue`: its own rows have gone too.
void send_feed_gap(EvalContext& ctx, std::string_view reason, bool erases_queue);
// Events enter the queue with the log entry of their command. If a command has events and no effects, as a SET whose
// expiry has passed, this gives it an effect that changes nothing.
void force_entry_for_feed_events(RowView& rows);

// Whether one of these classes is on, and somebody may listen or a feed needs it.
inline bool notifies(const EvalContext& ctx, uint32_t classes) { return (ctx.rows.events & classes) != 0; }

// Queues a keyspace notification. It is sent when the evaluation's writes are committed, and never if they are undone.
inline void notify(EvalContext& ctx, EventClass of, std::string_view event, std::string_view key) {
  if (notifies(ctx, of)) [[unlikely]]
    emit_keyspace_event(ctx, of, event, key);
}

}  // namespace cairn::server
