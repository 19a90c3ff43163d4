// A command on its way to the replica that evaluates it, and where its reply goes.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/codec.h"
#include "base/key_place.h"
#include "base/types.h"
#include "server/commands/command.h"
#include "server/commands/consistency.h"
#include "server/resp/long_command.h"

namespace cairn::server {

// The address names the way back of a reply, and with that the sender of its call.
struct ReplyAddress {
  enum class Kind : uint8_t {
    kSession,   // A connection of this node. `id` is the session, and `sequence` the slot of the reply.
    kPeer,      // The node `node` has forwarded the call. `id` is its request.
    kCallback,  // This node has made the call for itself. `id` names its callback.
    kStep,      // A step on a row of a convergent range. `id` names the step.
  };
  Kind kind = Kind::kSession;
  NodeId node;
  uint64_t id = 0;
  uint64_t sequence = 0;  // For kPeer, the session on the forwarding node.
  uint64_t epoch = 0;     // For kPeer, the epoch of the stream in which the call was forwarded.

  // Returns the client's session on `node`, or 0 if no client has sent the call.
  uint64_t session() const { return kind == Kind::kSession ? id : kind == Kind::kPeer ? sequence : 0; }
  // Returns the session whose write the call stores. A step names it in `sequence`.
  uint64_t writer() const { return kind == Kind::kStep ? sequence : session(); }
};

// What the client demands stands beside the address, so it stays when the node takes the reply of a call for itself.
struct ReplyTarget : ReplyAddress {
  Consistency consistency = Consistency::kDefault;
  // For kPeer: the forwarding node will ask for the reply if it is lost (in_doubt_write.h).
  bool wants_receipt = false;
  Instant replied_at = 0;  // The reply brings its time along, if the clock was read for it anyway.

  void reply_to(const ReplyAddress& other) { static_cast<ReplyAddress&>(*this) = other; }
};

// Connections that have ended, by node and session; node 0 is this node. The value is false if the client has only
// closed its side, and true if it is gone.
using ClosedClients = std::map<std::pair<NodeId, uint64_t>, bool>;

using KeyNames = std::set<std::string, std::less<>>;

// One command on its way to a range. It only views the command's bytes, so it is valid only as long as the caller's
// bytes are.
struct CommandCall {
  const CommandSpec* spec = nullptr;
  Argv argv;
  KeyPlace place;  // The common place of all the command's keys.
  uint8_t proto = 2;
  ReplyTarget target;
  // The long command that `argv` points into, if that can be shared.
  const std::shared_ptr<LongCommand>* whole = nullptr;
  Instant* served_at = nullptr;  // ReplySlot::served_at explains this.
};

// Appends to a reply of write_leaving() what the session needs to run the call as a transaction.
inline void append_leaving_call(std::string& reply, const CommandCall& call) {
  put_u32(reply, call.place.keyspace.value);
  put_u8(reply, static_cast<uint8_t>(call.target.consistency));
  put_u8(reply, call.proto);
  for (const std::string_view word : call.argv) put_bytes(reply, word);
}

// In an ordered keyspace the place alone does not find the range. There this returns the command's one key, and
// elsewhere nothing.
inline std::string_view ordering_key(const CommandCall& call) {
  return is_ordered(call.place.keyspace) ? first_key(*call.spec, call.argv) : std::string_view();
}

// An OwnedCommand is a CommandCall that owns its bytes, or shares those of a long command.
class OwnedCommand {
 public:
  OwnedCommand() = default;
  explicit OwnedCommand(const CommandCall& call)
      : spec_(call.spec), place_(call.place), proto_(call.proto), target_(call.target) {
    if (shares(call)) {
      whole_ = *call.whole;
      return;
    }
    size_t total = 0;
    for (std::string_view arg : call.argv) total += written_bytes(arg);
    bytes_.reserve(total);
    char* out = extend(bytes_, total);
    for (std::string_view arg : call.argv) out = write_bytes(out, arg);
  }
  // Whether the call's bytes belong to a long command, so that they can be shared instead of copied.
  static bool shares(const CommandCall& call) {
    return call.whole != nullptr && *call.whole && (*call.whole)->argv().data() == call.argv.data();
  }
  explicit operator bool() const { return spec_ != nullptr; }
  // Fills `argv` with views into this object.
  CommandCall call(std::vector<std::string_view>& argv) const {
    if (whole_) return {spec_, whole_->argv(), place_, proto_, target_, &whole_};
    argv.clear();
    Decoder in(bytes_);
    while (!in.at_end()) argv.push_back(in.bytes());
    return {spec_, argv, place_, proto_, target_};
  }
  const CommandSpec* spec() const { return spec_; }
  KeyPlace place() const { return place_; }
  std::string_view key() const {  // Returns the ordering_key() of the command.
    if (!is_ordered(place_.keyspace)) return {};
    std::vector<std::string_view> argv;
    return ordering_key(call(argv));
  }
  const ReplyTarget& target() const { return target_; }
  size_t size() const { return (whole_ ? whole_->bytes() : bytes_.size()) + 128; }
  void reset() {
    spec_ = nullptr;
    whole_.reset();
    bytes_ = std::string();
  }

 private:
  const CommandSpec* spec_ = nullptr;
  KeyPlace place_;
  uint8_t proto_ = 2;
  ReplyTarget target_;
  std::string bytes_;
  std::shared_ptr<LongCommand> whole_;
};

}  // namespace cairn::server
