#include "server/coordination/blocking/blocked_on_moving_keys.h"

#include "consensus/protocol.h"
#include "server/commands/databases.h"
#include "server/coordination/blocking/blocked_across.h"
#include "server/resp/messages.h"
#include "server/session/connection/key_locator.h"
#include "server/session/session.h"

namespace cairn::server {

// A timeout waits for the end of the pause too, because it may be reported only after a look at the keys.
void BlockedOnMovingKeys::start_next_attempt() {
  constexpr Duration kLookAgainAfter = 10 * kMillisecond;
  if (end_.value_or(Unblock::kTimeout) != Unblock::kTimeout) return finish_with_nil_or_error();
  if (table_.stopped()) return unblock_with_reply(error_reply(kFenced));
  if (std::exchange(has_waited_, true) && !sink_.hub().keyspaces.holds_moving_keys) return block_in_present_keyspace();
  schedule_next_attempt(loop_.now() + kLookAgainAfter);
}

void BlockedOnMovingKeys::block_in_present_keyspace() {
  constexpr Duration kLongestDelayOfTimeout = 10 * kSecond;
  const KeyspaceChoices& choices = sink_.hub().keyspaces;
  const std::vector<std::string_view> argv(words_.begin(), words_.end());
  ClientState client;
  client.selected = {0, choices.successor_of(call_.place.keyspace), call_.place.database};
  // The keys may have left the keyspace that the rules chose, so the search begins at the one that the client selected.
  if (const Session* session = sink_.hub().find(call_.target.id))
    client.selected.keyspace = choices.successor_of(session->client().selected.keyspace);
  const KeyLocator locator(client, sink_, choices);
  const std::optional<KeyPlace> place = locator.of_keys(*call_.spec, argv);
  const std::optional<Wait> wait = parse_blocking_wait(*call_.spec, argv);
  if (!place || !wait) return unblock_with_reply(error_reply(locator.apart_error(*call_.spec, argv)));
  // The same range is asked again after a pause without a switch. But a range that keeps refusing must not hold a
  // command far beyond its timeout.
  const bool may_ask_again = has_seen_move_ && (!end_ || loop_.now() < deadline_ + kLongestDelayOfTimeout);
  if (consensus::is_convergent(place->keyspace) ||
      (place->keyspace == call_.place.keyspace && *place != kAcrossKeyspaces && !may_ask_again))
    return unblock_with_reply(error_reply(kFenced));
  remove_from_table();
  const KeyPlace found = *place == kAcrossKeyspaces ? KeyPlace({}, kAcrossRanges) : *place;
  const CommandCall call{call_.spec, argv, found, call_.proto, call_.target};
  if (place->slot == kAcrossRanges)
    return table_.add_and_start_first_attempt(
        std::make_shared<BlockedAcross>(table_, shared_.transactions, call, deadline_));
  table_.add_and_start_first_attempt(std::make_shared<BlockedInRange>(table_, shared_, call, *wait, deadline_));
}

}  // namespace cairn::server
