// What evaluations and nodes tell the connections of the cluster, and each other
// (docs/design/replication.md#pubsub).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/codec.h"
#include "base/types.h"

namespace cairn::server {

// What connections listen to. kChanges and kCommands have no names of channels.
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
    // `data` is published to the channel `name`. `sender` and `number` reveal a repetition, unless they are 0.
    kMessage = 1,
    kShardMessage = 2,  // As kMessage, but sent by SPUBLISH.
    kChanged = 3,       // The connection `sender` has written the key `name`.
    kAllChanged = 4,    // Any key may have been written.
    kCommand = 5,       // A script has run the words in `data`, in the database `number`.
    kLogLine = 6,       // A script logs `data` at the level `number`.
    kScriptCalls = 7,   // `data` counts the commands of a script  (scripting/script_run.cc)
    kFeedEvent = 8,     // The key `name` of the database `number` has had the event `data`. Only its range takes this.
    // The feed needs a gap with the reason `name`. `number` is 1 if the command has also deleted the rows of the feed
    // in its range. This notice never leaves that range.
    kFeedGap = 9,

    // These kinds tell whether messages were lost. messages/message_loss.h encodes the first three.
    kMessagesLost = 10,
    kTookOver = 11,
    kTenureEnded = 12,
    kScriptsPublish = 13,  // A script or a transaction on the sending node has published a message.
    // This begins a frame. The last earlier frame with messages had the number `number`, and was meant for the life
    // `slot` of the receiver. The last one with listeners had the number `sender`.
    kFrameHistory = 14,

    kListeners = 16,      // The sending node has `number` listeners for the topic `slot` and the name `name`.
    kListenersAnew = 17,  // The sending node has no listeners but those that follow.
    kAskListeners = 18,
    // Asks for a kConfirmed with this `number`, once the system range has applied the index `sender`. See
    // ClusterPubSub::Question.
    kConfirm = 19,
    kConfirmed = 20,  // Answers the kConfirm `number`. `data` answers its question.
    kScript = 21,     // A client has loaded the script `data` by SCRIPT LOAD.
    kScriptsFlushed = 22,
    // The connection `sender` of the user `name` has its invalidations sent to the connection `number`.
    kRedirect = 23,
    kRedirectedKey = 24,   // A redirected invalidation of the key `name`.
    kRedirectedAll = 25,   // A redirected invalidation of all keys.
    kRedirectBroken = 26,  // The connection `number`, to which invalidations are redirected, does not exist.
    kRedirectedKeys = 27,  // A redirected invalidation of the keys that `data` has as words.
    kCacheVoid = 28,       // The connection `number` must drop all that it caches. This notice never leaves its node.

    // A cluster client has scanned keys under the version `number` of the slot map, and may go on for `sender` ms.
    kClusterScan = 40,
  };
  static constexpr uint16_t kNoSlot = 0xFFFF;
  // As the `slot` of a kChanged notice, this says that the next notice names another key of the same write.
  static constexpr uint16_t kMoreKeys = 0xFFFE;
  // As the `slot` of a keyspace notification, this says that cluster clients get it from another node.
  static constexpr uint16_t kOtherOwner = 0xFFFD;

  Kind kind = Kind::kMessage;
  std::string name = {};
  std::string data = {};
  uint64_t sender = 0;
  uint64_t number = 0;
  uint16_t slot = kNoSlot;  // For a keyspace notification, the slot of its key.

  // Whether a script or a transaction has published this, and it has not left its node yet.
  bool is_published_by_script() const { return kind <= Kind::kShardMessage && sender == 0 && slot == kNoSlot; }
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
