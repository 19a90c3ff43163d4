#include "server/cluster/wire/probe_frames.h"

#include <algorithm>

#include "base/fields.h"
#include "server/cluster/wire/frame_codec.h"

namespace cairn::server {
namespace {
void probed_channel_field(auto& io, Channel& channel) {
  io(as_fixed(channel));
  io.require(channel == Channel::kData || channel == Channel::kBulk || channel == Channel::kLarge);
}
}  // namespace

void fields(auto& io, Findings& f) {
  io.constant(FrameKind::kFindings);
  io(as_bits<uint64_t>(f.loop_lags, f.outcomes.commands_fail, f.outcomes.commits_stall, f.on_probation,
                       f.outcomes.clients_paused, f.outcomes.flushes_lag, f.outcomes.forwards_wait));
  for (std::vector<NodeId>* nodes : {&f.slow, &f.bypassed, &f.stalled, &f.unreached}) {
    io.at_most(kListMax, *nodes);
    io.require(std::ranges::is_sorted(*nodes));
  }
  if (io.continues(f.delay != 0)) io(f.delay);
  io.ignore_rest();
}
std::string Findings::encode() const { return to_bytes(*this); }
std::optional<Findings> Findings::decode(std::string_view frame) { return from_bytes<Findings>(frame); }

void fields(auto& io, ProbeFrame& f) {
  io.constant(FrameKind::kProbe);
  probed_channel_field(io, f.channel);
  io(as_fixed(f.sent_at), f.next_in);
  std::string padding(f.padded ? ProbeFrame::kPaddingBytes : 0, '\0');
  io.rest(padding);
  if (io.kReads) f.padded = padding.size() >= ProbeFrame::kPaddingBytes;
}
std::string ProbeFrame::encode() const { return to_bytes(*this); }
std::optional<ProbeFrame> ProbeFrame::decode(std::string_view frame) { return from_bytes<ProbeFrame>(frame); }

void fields(auto& io, ProbeAnswerFrame& f) {
  io.constant(FrameKind::kProbeAnswer);
  probed_channel_field(io, f.channel);
  io(as_fixed(f.sent_at), as_fixed(f.wants_padding));
}
std::string ProbeAnswerFrame::encode() const { return to_bytes(*this); }
std::optional<ProbeAnswerFrame> ProbeAnswerFrame::decode(std::string_view frame) {
  return from_bytes<ProbeAnswerFrame>(frame);
}

}  // namespace cairn::server
