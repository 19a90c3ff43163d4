#include "server/commands/events.h"

#include <algorithm>

#include "server/commands/databases.h"
#include "server/commands/messages/subscriber_counts.h"
#include "server/commands/rows/feed.h"
#include "sharding/range_descriptor.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {
constexpr uint32_t kAllEvents = kGenericEvent | kStringEvent | kListEvent | kSetEvent | kHashEvent | kSortedSetEvent |
                                kExpiredEvent | kEvictedEvent | kStreamEvent | kModuleEvent;
// In the order in which Redis writes them.
constexpr std::pair<char, uint32_t> kEventLetters[] = {
    {'A', kAllEvents},         {'g', kGenericEvent},   {'$', kStringEvent},    {'l', kListEvent},
    {'s', kSetEvent},          {'h', kHashEvent},      {'z', kSortedSetEvent}, {'x', kExpiredEvent},
    {'e', kEvictedEvent},      {'t', kStreamEvent},    {'d', kModuleEvent},    {'n', kNewKeyEvent},
    {'K', kOnKeyspaceChannel}, {'E', kOnEventChannel}, {'m', kKeyMissEvent}};

// The events of a key that a confirmed prefix rule has taken from database 0 stay on the channels of that database.
// They are not repeated under the number of the keyspace, because many subscribers listen to all databases.
uint32_t database_of_events(const EvalContext& ctx, std::string_view key) {
  const uint32_t selected = selected_database_number(ctx);
  const bool spans = ctx.rows.spanned != nullptr;
  if (!spans && (ctx.rows.range == nullptr || is_default(ctx.rows.range->keyspace_id))) return selected;
  const std::shared_ptr<const DatabaseZero> database = ctx.rows.audience->database_zero();
  const DatabaseZero::Route* route = database->route_of(key);
  if (route == nullptr || (!spans && route->keyspace != ctx.rows.range->keyspace_id)) return selected;
  return route->is_confirmed ? 0 : route->number;
}
}  // namespace

std::optional<uint32_t> parse_event_classes(std::string_view letters) {
  uint32_t classes = 0;
  for (const char letter : letters) {
    const auto* found = std::ranges::find(kEventLetters, letter, &std::pair<char, uint32_t>::first);
    if (found == std::end(kEventLetters)) return std::nullopt;
    classes |= found->second;
  }
  return classes;
}

std::string event_classes_text(uint32_t classes) {
  std::string letters;
  for (const auto& [letter, bits] : kEventLetters) {
    if ((classes & bits) != bits) continue;
    letters += letter;
    classes &= ~bits;
  }
  return letters;
}

uint32_t event_classes_needed_by_feed(const sharding::RangeDescriptor& range) {
  return Feed::decode(range.feed).classes;
}

void send_feed_event(EvalContext& ctx, EventClass event_class, std::string_view event, std::string_view key) {
  if (ctx.rows.range == nullptr) return;
  const std::string& settings = ctx.rows.spanned != nullptr ? ctx.rows.spanned->feed_of(key) : ctx.rows.range->feed;
  if (settings.empty()) return;
  if (const Feed feed = Feed::decode(settings); (feed.classes & event_class) != 0 && key.starts_with(feed.prefix))
    ctx.rows.notices.push_back({Notice::Kind::kFeedEvent, std::string(key), std::string(event), 0, ctx.database});
}

void send_feed_gap(EvalContext& ctx, std::string_view reason, bool erases_queue) {
  if (ctx.rows.range == nullptr || !Feed::decode(ctx.rows.range->feed).is_on()) return;
  ctx.rows.notices.push_back(
      {.kind = Notice::Kind::kFeedGap, .name = std::string(reason), .number = erases_queue ? 1U : 0U});
}

void force_entry_for_feed_events(RowView& rows) {
  constexpr std::string_view kAbsentRow = "\xff\xff\xff\xff\001event";  // Nobody writes this row.
  if (std::ranges::count(rows.notices, Notice::Kind::kFeedEvent, &Notice::kind) != 0) rows.remove(kAbsentRow);
}

void emit_keyspace_event(EvalContext& ctx, EventClass event_class, std::string_view event, std::string_view key) {
  // The old rows of a key that has moved may expire before they are deleted.
  if (ctx.keyspace == kCursorKeyspace || is_key_routed_to_other_keyspace(ctx, key)) return;
  if (ctx.rows.spanned != nullptr || (ctx.rows.range != nullptr && !ctx.rows.range->feed.empty())) {
    send_feed_event(ctx, event_class, event, key);
    if ((ctx.rows.audience->events() & event_class) == 0) return;
  }
  const uint32_t database = database_of_events(ctx, key);
  const auto send = [&](EventClass on, std::string_view prefix, std::string_view name, std::string_view data) {
    if ((ctx.rows.events & on) == 0) return;
    std::string channel = (std::string(prefix) + std::to_string(database) + "__:").append(name);
    if (ctx.rows.audience->count_receivers(Notice::Kind::kMessage, channel) == 0) return;
    ctx.rows.notices.push_back(
        {.name = std::move(channel), .data = std::string(data), .slot = sharding::key_slot(key)});
  };
  send(kOnKeyspaceChannel, "__keyspace@", key, event);
  send(kOnEventChannel, "__keyevent@", event, key);
}

}  // namespace cairn::server
