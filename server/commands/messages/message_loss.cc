#include "server/commands/messages/message_loss.h"

#include <algorithm>

#include "consensus/protocol.h"
#include "sharding/range_descriptor.h"

namespace cairn::server {
namespace {
constexpr std::string_view kNotificationPrefixes[] = {"__keyspace@", "__keyevent@"};

void put_scope(std::string& out, const MessageScope& scope) {
  put_varint(out, scope.first_slot);
  put_varint(out, scope.end_slot);
  put_u8(out, scope.everything ? 1 : 0);
}

MessageScope take_scope(Decoder& in) {
  const uint64_t first = in.varint(), end = in.varint();
  const bool everything = in.u8() != 0;
  if (!in.ok() || first > end || end > sharding::kSlots) return MessageScope::all();
  return {static_cast<uint32_t>(first), static_cast<uint32_t>(end), everything};
}

// A pattern is judged by its text before the first special character.
bool may_name_notifications(Topic topic, std::string_view name) {
  const size_t special = topic == Topic::kPattern ? name.find_first_of("*?[\\") : std::string_view::npos;
  return std::ranges::any_of(kNotificationPrefixes, [&](std::string_view prefix) {
    return name.starts_with(prefix) ||
           (special != std::string_view::npos && prefix.starts_with(name.substr(0, special)));
  });
}
}  // namespace

std::optional<MessageScope> MessageScope::of_range(const sharding::RangeDescriptor& range) {
  if (range.id.value == 0 || range.keyspace_id == kCursorKeyspace || consensus::is_convergent(range.keyspace_id))
    return std::nullopt;
  return is_default(range.keyspace_id) ? MessageScope{range.first_slot, range.last_slot + 1} : MessageScope{};
}

Notice MessageScope::loss_notice() const {
  Notice notice{.kind = Notice::Kind::kMessagesLost};
  put_scope(notice.data, *this);
  return notice;
}

MessageScope MessageScope::of_loss_notice(const Notice& notice) {
  Decoder in(notice.data);
  return take_scope(in);
}

Notice Tenure::end_notice() const {
  return {.kind = Notice::Kind::kTenureEnded, .sender = range.value, .number = number, .slot = is_frozen};
}

Tenure Tenure::of_notice(const Notice& notice) {
  return {RangeId{static_cast<decltype(RangeId::value)>(notice.sender)}, notice.number, notice.slot != 0};
}

Notice Takeover::notice() const {
  Notice notice = from.end_notice();
  notice.kind = Notice::Kind::kTookOver;
  put_varint(notice.data, term.value);
  put_scope(notice.data, scope);
  return notice;
}

Takeover Takeover::of_notice(const Notice& notice) {
  Decoder in(notice.data);
  return {Tenure::of_notice(notice), in.number<TermTag>(), take_scope(in)};
}

bool is_sentinel_channel(std::string_view channel) {
  constexpr std::string_view kEvents[] = {"switch-master", "sdown",        "odown",        "slave",
                                          "replica",       "sentinel",     "reset-master", "slave-reconf-done",
                                          "failover-end",  "try-failover", "role-change",  "reboot"};
  if (!channel.starts_with('+') && !channel.starts_with('-')) return channel == "__sentinel__:hello";
  return std::ranges::find(kEvents, channel.substr(1)) != std::end(kEvents);
}

void LostMessages::add(const MessageScope& scope, bool notifies) {
  everything_ = everything_ || scope.everything;
  notifications_ = notifications_ || notifies;
  has_slots_ = has_slots_ || scope.first_slot < scope.end_slot;
  for (uint32_t slot = scope.first_slot; slot < scope.end_slot; ++slot) slots_[slot] = true;
}

bool LostMessages::may_concern(Topic topic) const {
  return everything_ || (topic == Topic::kShardChannel ? has_slots_ : notifications_ || slots_[0]);
}

bool LostMessages::concerns(Topic topic, std::string_view name) const {
  if (topic == Topic::kShardChannel) return everything_ || slots_[sharding::key_slot(name)];
  // A client cache is told to drop everything instead, and its REDIRECT would break with the connection.
  if (is_sentinel_channel(name) || name == kInvalidationChannel) return false;
  return everything_ || slots_[0] || (notifications_ && may_name_notifications(topic, name));
}

}  // namespace cairn::server
