// Keeps a forwarded write that was given up from running after a later command of this node. The write may still be in
// the network when its client hears that the outcome is unknown. A query for that outcome acts as a fence: a leader
// that has answered it refuses the write, and all earlier requests of this node.
//
// Invariant: exactly one query is in progress for each range whose fence is pending.
#pragma once

#include <functional>
#include <map>
#include <utility>

#include "server/routing/forward/forward_stream.h"
#include "server/routing/forward/forwarding_host.h"

namespace cairn::server {

// Thread safety: on the range loop.
class WriteFences {
 public:
  // `on_fenced` is called whenever the fence of a range is no longer pending.
  WriteFences(ForwardingHost& host, std::function<void()> on_fenced) : host_(host), on_fenced_(std::move(on_fenced)) {}

  // Asks for a fence against the command, if it is a write with a receipt that could still run.
  void add(const ForwardedCommand& given_up);
  // While this is true, only queries for outcomes may be forwarded to the range.
  bool is_pending(RangeId range) const { return !pending_.empty() && pending_.contains(range); }

 private:
  void request_fence_from_leader(RangeId range);

  ForwardingHost& host_;
  const std::function<void()> on_fenced_;
  std::map<RangeId, InDoubtWrite> pending_;  // The newest write that was given up in each range.
};

}  // namespace cairn::server
