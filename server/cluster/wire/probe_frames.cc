#include "server/cluster/wire/probe_frames.h"

#include <algorithm>

#include "server/cluster/wire/frame_codec.h"

namespace cairn::server {
namespace {
constexpr unsigned kLoopLags = 1, kCommandsFail = 2, kCommitsStall = 4, kOnProbation = 8, kClientsPaused = 16,
                   kFlushesLag = 32, kForwardsWait = 64;

Channel decode_probed_channel(Decoder& in) {
  const auto channel = static_cast<Channel>(in.u8());
  if (channel != Channel::kData && channel != Channel::kBulk && channel != Channel::kLarge) in.fail();
  return channel;
}
}  // namespace

std::string Findings::encode() const {
  std::string out = begin(FrameKind::kFindings);
  put_varint(out, (loop_lags ? kLoopLags : 0) | (on_probation ? kOnProbation : 0) |
                      (outcomes.commands_fail ? kCommandsFail : 0) | (outcomes.commits_stall ? kCommitsStall : 0) |
                      (outcomes.clients_paused ? kClientsPaused : 0) | (outcomes.flushes_lag ? kFlushesLag : 0) |
                      (outcomes.forwards_wait ? kForwardsWait : 0));
  for (const std::vector<NodeId>* nodes : {&slow, &bypassed, &stalled, &unreached}) {
    put_varint(out, nodes->size());
    for (const NodeId node : *nodes) put_varint(out, node.value);
  }
  if (delay != 0) put_varint(out, delay);
  return out;
}

std::optional<Findings> Findings::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kFindings)) return std::nullopt;
  const uint64_t bits = in.varint();
  Findings findings{.loop_lags = (bits & kLoopLags) != 0,
                    .on_probation = (bits & kOnProbation) != 0,
                    .outcomes = {.commands_fail = (bits & kCommandsFail) != 0,
                                 .commits_stall = (bits & kCommitsStall) != 0,
                                 .clients_paused = (bits & kClientsPaused) != 0,
                                 .flushes_lag = (bits & kFlushesLag) != 0,
                                 .forwards_wait = (bits & kForwardsWait) != 0}};
  for (std::vector<NodeId>* nodes : {&findings.slow, &findings.bypassed, &findings.stalled, &findings.unreached}) {
    for (uint64_t left = count(in); left > 0; --left) nodes->push_back(in.number<NodeIdTag>());
    if (!std::ranges::is_sorted(*nodes)) in.fail();
  }
  if (in.ok() && !in.at_end()) findings.delay = in.varint();
  return in.ok() ? std::optional(std::move(findings)) : std::nullopt;
}

std::string ProbeFrame::encode() const {
  std::string out = begin(FrameKind::kProbe);
  put_u8(out, static_cast<uint8_t>(channel));
  put_u64(out, sent_at);
  put_varint(out, next_in);
  if (padded) out.append(kPaddingBytes, '\0');
  return out;
}

std::optional<ProbeFrame> ProbeFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kProbe)) return std::nullopt;
  ProbeFrame probe{.channel = decode_probed_channel(in), .sent_at = in.u64(), .next_in = in.varint()};
  probe.padded = in.remaining() >= kPaddingBytes;
  return in.ok() ? std::optional(probe) : std::nullopt;
}

std::string ProbeAnswerFrame::encode() const {
  std::string out = begin(FrameKind::kProbeAnswer);
  put_u8(out, static_cast<uint8_t>(channel));
  put_u64(out, sent_at);
  put_u8(out, wants_padding ? 1 : 0);
  return out;
}

std::optional<ProbeAnswerFrame> ProbeAnswerFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kProbeAnswer)) return std::nullopt;
  return finish(
      in, ProbeAnswerFrame{.channel = decode_probed_channel(in), .sent_at = in.u64(), .wants_padding = in.u8() != 0});
}

}  // namespace cairn::server
