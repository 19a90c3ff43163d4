#include "server/node/data_plane/witness_frames.h"

#include "base/fields.h"
#include "server/cluster/wire/frame_codec.h"

namespace cairn::server {

void fields(auto& io, WitnessQuestion& question) { io(question.range, question.term, question.round); }
void fields(auto& io, WitnessRequestFrame& f) {
  io.constant(FrameKind::kWitnessRequest);
  io(f.number);
  io.at_most(kListMax, f.questions);
}
std::string WitnessRequestFrame::encode() const { return to_bytes(*this); }
std::optional<WitnessRequestFrame> WitnessRequestFrame::decode(std::string_view frame) {
  return from_bytes<WitnessRequestFrame>(frame);
}

void fields(auto& io, WitnessReplyFrame::Answer& answer) { io(answer.question, answer.replica); }
void fields(auto& io, WitnessReplyFrame& f) {
  io.constant(FrameKind::kWitnessReply);
  io(f.number);
  io.at_most(kListMax, f.answers);
}
std::string WitnessReplyFrame::encode() const { return to_bytes(*this); }
std::optional<WitnessReplyFrame> WitnessReplyFrame::decode(std::string_view frame) {
  return from_bytes<WitnessReplyFrame>(frame);
}

}  // namespace cairn::server
