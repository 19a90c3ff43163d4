#include "server/cluster/wire/frame_sender.h"

#include <algorithm>

namespace cairn::server {
namespace {
constexpr size_t kFirstBundleBytes = 2048;
}  // namespace

void FrameSender::send(NodeId to, std::string frame, bool large) {
  send_open_bundles(to);
  pass_to_transport(to, large ? choose_channel(to, Channel::kLarge) : Channel::kData, std::move(frame));
}

void FrameSender::send_bulk(NodeId to, std::string frame) {
  send_open_bundles(to);
  transport_.send(to, choose_channel(to, Channel::kBulk), std::move(frame));
  transport_.flush();
}

std::string& FrameSender::open_bundle(NodeId to, FrameKind kind) {
  const auto is_full_one = [&](const Bundle& bundle) { return bundle.to == to && bundle.kind == kind; };
  if (std::ranges::any_of(bundles_, is_full_one)) send_open_bundles(to);
  unflushed_ = true;
  std::string& bytes = bundles_.emplace_back(to, kind, std::string()).bytes;
  bytes.reserve(kFirstBundleBytes);
  put_fixed(bytes, kind);
  return bytes;
}

void FrameSender::drop_bundled_commands(NodeId to) {
  std::erase_if(bundles_,
                [to](const Bundle& bundle) { return bundle.to == to && bundle.kind == FrameKind::kCommandBundle; });
}

void FrameSender::flush() {
  while (!bundles_.empty()) send_open_bundles(bundles_.front().to);
  transport_.flush();
  unflushed_ = false;
}

uint64_t FrameSender::queued(NodeId to, Channel channel) const {
  if (channel != Channel::kData && !is_bypassed(to, channel)) return transport_.queued_bytes(to, channel);
  return transport_.queued_bytes(to, Channel::kData) + bundled_bytes(to);
}

uint64_t FrameSender::queued(NodeId to) const {
  return queued(to, Channel::kData) + transport_.queued_bytes(to, Channel::kLarge);
}

void FrameSender::pass_to_transport(NodeId to, Channel channel, std::string frame) {
  frames_.add_owned();
  if (observer_) observer_(to, frame);
  transport_.send(to, channel, std::move(frame));
  unflushed_ = true;
}

// Sends the peer's open bundles. A bundle with a single frame is sent as that frame.
void FrameSender::send_open_bundles(NodeId to) {
  constexpr size_t kHeadBytes = 1 + sizeof(uint16_t);
  for (;;) {
    const auto open = std::ranges::find(bundles_, to, &Bundle::to);
    if (open == bundles_.end()) return;
    std::string bytes = std::move(open->bytes);
    bundles_.erase(open);
    if (get_fixed<uint16_t>(bytes.data() + 1) == bytes.size() - kHeadBytes) bytes.erase(0, kHeadBytes);
    pass_to_transport(to, Channel::kData, std::move(bytes));
  }
}

uint64_t FrameSender::bundled_bytes(NodeId to) const {
  uint64_t bytes = 0;
  for (const Bundle& bundle : bundles_) bytes += bundle.to == to ? bundle.bytes.size() : 0;
  return bytes;
}

Channel FrameSender::choose_channel(NodeId to, Channel channel) {
  const auto bypass = bypasses_.find({to, channel});
  if (bypass != bypasses_.end()) {
    bypass->second = true;
    return Channel::kData;
  }
  if (channel == Channel::kLarge) sent_large_to_.insert(to);
  return channel;
}

}  // namespace cairn::server
