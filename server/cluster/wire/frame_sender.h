// Passes the range loop's frames to the Transport. It counts them, tracks whether a flush is needed, and batches the
// forwarded commands, or replies, of one event loop iteration into one frame for each peer.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "base/codec.h"
#include "base/metrics.h"
#include "server/cluster/wire/peer_frames.h"
#include "server/cluster/wire/transport.h"

namespace cairn::server {

// A bundle is a frame of the kind kCommandBundle or kReplyBundle. It holds small frames, each behind a u16 length.
inline constexpr size_t kBundledFrameBytesMax = 16U << 10U;

// Calls `take` with each frame of a bundle, as far as that can be read.
template <class Take>
void for_each_bundled(std::string_view bundle, Take take) {
  Decoder in(bundle.substr(1));
  while (!in.at_end()) {
    const std::string_view frame = in.raw(in.fixed<uint16_t>());
    if (in.ok()) take(frame);
  }
}

// Invariant: a frame in a bundle overtakes no earlier frame to its peer, and no later one overtakes it. Only commands
// and replies, which are in different bundles, may pass each other.
// Thread safety: on the range loop.
class FrameSender {
 public:
  FrameSender(Transport& transport, Counter& frames) : transport_(transport), frames_(frames) {}

  using Observer = std::function<void(NodeId to, std::string_view frame)>;
  void set_observer(Observer observer) { observer_ = std::move(observer); }  // It sees all frames but the bulk ones.

  void send(NodeId to, std::string frame, bool large = false);
  void send_bulk(NodeId to, std::string frame);

  // Returns the peer's open bundle of this kind, or null. It is valid until the next call that is not const.
  std::string* find_bundle(NodeId to, FrameKind kind) {
    for (Bundle& bundle : bundles_) {
      if (bundle.to == to && bundle.kind == kind) return bundle.bytes.size() < kBundleBytes ? &bundle.bytes : nullptr;
    }
    return nullptr;
  }
  std::string& open_bundle(NodeId to, FrameKind kind);  // Requires: find_bundle() has found none.
  // Requires: `bytes_max`, which bounds what the frame writes, is at most kBundledFrameBytesMax.
  template <class Frame>
  static void add_to_bundle(std::string& bundle, const Frame& frame, size_t bytes_max) {
    char* const begin = extend(bundle, sizeof(uint16_t) + bytes_max) + sizeof(uint16_t);
    char* const end = frame.write(begin);
    write_fixed(begin - sizeof(uint16_t), static_cast<uint16_t>(end - begin));
    set_size(bundle, static_cast<size_t>(end - bundle.data()));
  }
  // Call it first when the data connection with a peer is lost. The senders of commands then take them for lost, or for
  // never sent, so those of an open bundle must not leave over the next connection.
  void drop_bundled_commands(NodeId to);

  // Call it when a dial of Channel::kLarge has failed. False: the dropped queue had no frame of this sender.
  bool forget_large_frames(NodeId to) { return sent_large_to_.erase(to) > 0; }

  void flush();
  bool unflushed() const { return unflushed_; }
  uint64_t queued(NodeId to, Channel channel) const;
  uint64_t queued(NodeId to) const;  // The bytes that wait for Channel::kData and Channel::kLarge.

  // While Channel::kLarge or Channel::kBulk to a peer is blocked, its frames take the data channel. The value says
  // whether one has done so since it was last set to false.
  using Bypasses = std::map<std::pair<NodeId, Channel>, bool>;
  Bypasses& bypasses() { return bypasses_; }
  bool is_bypassed(NodeId to, Channel channel) const { return bypasses_.contains({to, channel}); }

 private:
  static constexpr size_t kBundleBytes = 48U << 10U;  // A bundle of this size takes no further frame.
  struct Bundle {
    NodeId to;
    FrameKind kind;
    std::string bytes;
  };

  void pass_to_transport(NodeId to, Channel channel, std::string frame);
  void send_open_bundles(NodeId to);
  uint64_t bundled_bytes(NodeId to) const;
  Channel choose_channel(NodeId to, Channel channel);

  Bypasses bypasses_;
  std::set<NodeId> sent_large_to_;  // Channel::kLarge has taken a frame for these peers since its last failed dial.
  Transport& transport_;
  Counter& frames_;
  std::vector<Bundle> bundles_;
  bool unflushed_ = false;
  Observer observer_;
};

}  // namespace cairn::server
