// A session names the place of a reply by a ReplySlot, and the rest of the node by a ReplyTarget.
#pragma once

#include "server/call/command_call.h"
#include "server/call/command_sink.h"

namespace cairn::server {

inline ReplyTarget target_of(const ReplySlot& where) {
  const ReplyAddress address{ReplyAddress::Kind::kSession, {}, where.session, where.sequence};
  return {address, where.consistency, false, where.no_touch, where.trace, 0, where.follows_map};
}

inline ReplySlot slot_of(const ReplyTarget& target) {
  return {target.id, target.sequence, target.consistency, target.trace, nullptr, target.no_touch, target.follows_map};
}

}  // namespace cairn::server
