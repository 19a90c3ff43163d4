// Which messages may have been lost, and which subscriptions that concerns (docs/design/replication.md#pubsub). Pure.
#pragma once

#include <bitset>
#include <compare>
#include <optional>
#include <string_view>

#include "server/commands/rows/notice.h"
#include "sharding/slot.h"

namespace cairn::sharding {
struct RangeDescriptor;
}  // namespace cairn::sharding

namespace cairn::server {

// The messages that depend on the leader of a range: keyspace notifications, and the messages that it orders.
struct MessageScope {
  uint32_t first_slot = 0, end_slot = 0;  // It orders the messages of these slots (message_ordering_slot()).
  bool everything = false;                // Any other message may be concerned too.

  static MessageScope all() { return {.everything = true}; }
  // None: the range sends no messages.
  static std::optional<MessageScope> of_range(const sharding::RangeDescriptor& range);
  bool orders(uint32_t slot) const { return slot >= first_slot && slot < end_slot; }
  bool overlaps(const MessageScope& other) const { return first_slot < other.end_slot && other.first_slot < end_slot; }

  Notice loss_notice() const;
  static MessageScope of_loss_notice(const Notice& notice);  // A malformed notice concerns everything.
};

// The time for which one node has sent the messages of a range.
struct Tenure {
  RangeId range;
  uint64_t number = 0;  // The leader's term, or with `is_frozen` the serial of the order that has frozen the range.
  bool is_frozen = false;
  friend auto operator<=>(const Tenure&, const Tenure&) = default;

  Notice end_notice() const;
  static Tenure of_notice(const Notice& notice);
};

// A leader has begun after a planned change. Nothing is lost if the end of the tenure before it arrives too.
struct Takeover {
  Tenure from;
  Term term;  // The term of the new leader.
  MessageScope scope;

  Notice notice() const;
  static Takeover of_notice(const Notice& notice);
};

inline constexpr std::string_view kInvalidationChannel = "__redis__:invalidate";

// Whether Sentinel clients subscribe to this channel. Each node makes these messages itself, so none can be lost.
bool is_sentinel_channel(std::string_view channel);

// The sum of several losses.
class LostMessages {
 public:
  // `notifies` says whether keyspace notifications are on.
  void add(const MessageScope& scope, bool notifies);
  bool any() const { return everything_ || notifications_ || has_slots_; }
  bool may_concern(Topic topic) const;
  bool concerns(Topic topic, std::string_view name) const;

 private:
  bool everything_ = false, notifications_ = false, has_slots_ = false;
  std::bitset<sharding::kSlots> slots_;
};

}  // namespace cairn::server
