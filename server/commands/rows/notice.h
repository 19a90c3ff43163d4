// What evaluations and nodes tell the connections of the cluster, and each other
// (docs/internals/decisions/messages.md).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/codec.h"
#include "base/types.h"

namespace cairn::server {

// What connections listen to. The last two have no names.
enum class Topic : uint8_t {
  kChannel,
  kPattern,
  kShardChannel,
  kChanges,   // CLIENT TRACKING
  kCommands,  // MONITOR
};
inline constexpr size_t kTopics = 5;

struct Notice {
  // The numbers are on the wire (docs/internals/formats/peer.md).
  enum class Kind : uint8_t {
    kMessage = 1,       // `data` for the channel `name`; `sender` and `number` tell a repetition, unless they are 0
    kShardMessage = 2,  // As kMessage, but sent by SPUBLISH.
    kChanged = 3,       // the key `name` was written by the connection `sender`
    kAllChanged = 4,    // any key may have been
    kCommand = 5,       // a script ran the words in `data`, in the database `number`
    kLogLine = 6,       // a script logs `data` at the level `number`
    kScriptCalls = 7,   // `data` counts the commands of a script (scripting/script_calls.h)

    kListeners = 16,      // the sending node has `number` of them for the topic `slot` and `name`
    kListenersAnew = 17,  // it has none but those that follow
    kAskListeners = 18,
    kConfirm = 19,    // answer `number` when the system range has applied the index `sender`; see Messaging::Question
    kConfirmed = 20,  // that answer; `data` answers the question
    kScript = 21,     // SCRIPT LOAD of `data`
    kScriptsFlushed = 22,
    kRedirect = 23,        // the connection `sender` of the user `name` has its invalidations sent to `number`
    kRedirectedKey = 24,   // one of them, for the key `name`
    kRedirectedAll = 25,   // and one for all keys
    kRedirectBroken = 26,  // there is no connection `number`
    kRedirectedKeys = 27,  // as kRedirectedKey, for the words in `data`
    kRightsChanged = 28,   // for the connection `number`; it never leaves its node
  };
  static constexpr uint16_t kNoSlot = 0xFFFF;
  static constexpr uint16_t kMoreKeys = 0xFFFE;  // As the slot of kChanged: the next one is of the same write.

  Kind kind = Kind::kMessage;
  std::string name = {};
  std::string data = {};
  uint64_t sender = 0;
  uint64_t number = 0;
  uint16_t slot = kNoSlot;  // For a keyspace notification, the slot of its key.

  size_t bytes() const { return sizeof(Notice) + name.size() + data.size(); }

  void encode(std::string& out) const {
    put_u8(out, static_cast<uint8_t>(kind));
    put_bytes(out, name);
    put_bytes(out, data);
    for (const uint64_t part : {sender, number, uint64_t{slot}}) put_varint(out, part);
  }
  static std::optional<Notice> decode(Decoder& in) {
    Notice notice{
        static_cast<Kind>(in.u8()),        std::string(in.bytes()), std::string(in.bytes()), in.varint(), in.varint(),
        static_cast<uint16_t>(in.varint())};
    return in.ok() ? std::optional(std::move(notice)) : std::nullopt;
  }
};
using Notices = std::vector<Notice>;

}  // namespace cairn::server
