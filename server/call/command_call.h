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
#include "base/trace_id.h"
#include "base/types.h"
#include "server/commands/command.h"
#include "server/commands/consistency.h"
#include "server/resp/long_command.h"

namespace cairn::server {

// This bit marks the session of a forwarded call that the other node has made for itself.
inline constexpr uint64_t kStreamOfCallback = uint64_t{1} << 63U;

// The address names the way back of a reply, and with that the sender of its call.
struct ReplyAddress {
  enum class Kind : uint8_t {
    kSession,   // a connection of this node: id = session, sequence = its slot
    kPeer,      // forwarded by `node`: id = its request
    kCallback,  // the node itself: id = its callback
    kStep,      // a step on a row of a convergent range: id = the step
  };
  Kind kind = Kind::kSession;
  NodeId node;
  uint64_t id = 0;
  uint64_t sequence = 0;  // kPeer: the session over there
  uint64_t epoch = 0;     // kPeer: of its stream

  uint64_t session() const { return kind == Kind::kSession ? id : kind == Kind::kPeer ? sequence : 0; }  // on `node`
  uint64_t writer() const { return kind == Kind::kStep ? sequence : session(); }  // of a step: whose write it stores
};

// What the client demands stands beside the address, so it stays when the node takes the reply of a call for itself.
struct ReplyTarget : ReplyAddress {
  Consistency consistency = Consistency::kDefault;
  bool wants_receipt = false;  // kPeer: its node asks for the reply if that is lost (in_doubt_write.h)
  bool no_touch = false;       // CLIENT NO-TOUCH: the command counts as no use of its keys.
  TraceId trace = 0;           // Each node that works for the call notes its steps under this id.
  Instant replied_at = 0;      // The reply brings its time along, if the clock was read for it anyway.
  bool follows_map = false;    // The client is one of this node that goes where the slot map sends it.
  // kPeer: since the command has arrived at its node, a quorum has confirmed the leader that now has it. This says
  // nothing about other ranges, or about the moment of the evaluation.
  bool is_witnessed = false;

  void reply_to(const ReplyAddress& other) { static_cast<ReplyAddress&>(*this) = other; }
};

// Connections, (node, session) with node 0 for this one. false: the client has closed its side; true: it is gone.
using ClosedClients = std::map<std::pair<NodeId, uint64_t>, bool>;

using KeyNames = std::set<std::string, std::less<>>;

// Views: valid while the caller's bytes are.
struct CommandCall {
  const CommandSpec* spec = nullptr;
  Argv argv;
  KeyPlace place;  // of all its keys
  uint8_t proto = 2;
  ReplyTarget target;
  const std::shared_ptr<LongCommand>* whole = nullptr;  // what `argv` points into, if that can be shared
  Instant* served_at = nullptr;                         // see ReplySlot
};

// Appends to a reply of write_leaving() what the session needs to run the call as a transaction.
inline void append_leaving_call(std::string& reply, const CommandCall& call) {
  put_u32(reply, call.place.keyspace.value);
  put_u8(reply, static_cast<uint8_t>(call.target.consistency));
  put_u8(reply, call.proto);
  for (const std::string_view word : call.argv) put_bytes(reply, word);
}

// What finds the range beside the place: in an ordered keyspace the one key of the command.
inline std::string_view ordering_key(const CommandCall& call) {
  return is_ordered(call.place.keyspace) ? first_key(*call.spec, call.argv) : std::string_view();
}

// An OwnedCommand is a CommandCall that owns its bytes, or shares those of a long command.
class OwnedCommand {
 public:
  OwnedCommand() = default;
  explicit OwnedCommand(const CommandCall& call) { assign(call); }
  // Takes another call, into the memory that it has. Requires: that call does not point into this object.
  void assign(const CommandCall& call) {
    spec_ = call.spec;
    place_ = call.place;
    proto_ = call.proto;
    target_ = call.target;
    words_ = static_cast<uint32_t>(call.argv.size());
    bytes_.clear();
    if (shares(call)) {
      whole_ = *call.whole;
      return;
    }
    whole_.reset();
    size_t total = 0;
    for (std::string_view arg : call.argv) total += written_bytes(arg);
    if (bytes_.capacity() < total) bytes_.reserve(total);
    char* out = extend(bytes_, total);
    for (std::string_view arg : call.argv) out = write_bytes(out, arg);
  }
  // The bytes are those of a long command.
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
  uint8_t proto() const { return proto_; }
  size_t words() const { return words_; }
  std::string_view packed_words() const { return bytes_; }  // Each is behind its length. Empty: they are shared.
  std::string_view key() const {                            // see ordering_key()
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
  uint32_t words_ = 0;
  ReplyTarget target_;
  std::string bytes_;
  std::shared_ptr<LongCommand> whole_;
};

}  // namespace cairn::server
