#include "server/cluster/wire/snapshot_frames.h"

#include "base/fields.h"
#include "server/cluster/wire/frame_codec.h"

namespace cairn::storage {
void fields(auto& io, SnapshotFile& file) {
  io(file.name, file.bytes, as_fixed(file.hash));
  // The name becomes a path on the receiver, so it must be a plain file name.
  io.require(!file.name.empty() && !file.name.contains('/') && !file.name.starts_with('.'));
}
}  // namespace cairn::storage

namespace cairn::server {

void fields(auto& io, SnapshotBeginFrame& f) {
  io.constant(FrameKind::kSnapshotBegin);
  io(f.transfer, f.range, f.from, f.to, f.term);
  io(f.position.index, f.position.term, f.position.time_ms, f.position.version_counter, f.configuration, f.manifest);
  io.at_most(kListMax, f.files);
  if (!io.continues(f.rows.has_value())) return;
  if (io.kReads) f.rows.emplace();
  io(f.rows->rows, f.rows->expiring, f.rows->bytes);
}
std::string SnapshotBeginFrame::encode() const { return to_bytes(*this); }
std::optional<SnapshotBeginFrame> SnapshotBeginFrame::decode(std::string_view frame) {
  return from_bytes<SnapshotBeginFrame>(frame);
}

void fields(auto& io, SnapshotChunkFrame& f) {
  io.constant(FrameKind::kSnapshotChunk);
  io(f.transfer, f.file, f.offset, as_fixed(f.crc), f.data);
}
std::string SnapshotChunkFrame::encode() const { return to_bytes(*this); }
std::optional<SnapshotChunkFrame> SnapshotChunkFrame::decode(std::string_view frame) {
  return from_bytes<SnapshotChunkFrame>(frame);
}

void fields(auto& io, SnapshotReplyFrame& f) {
  io.constant(FrameKind::kSnapshotReply);
  io(f.transfer, as_fixed(f.status), f.bytes);
  io.require(f.status <= SnapshotReplyFrame::Status::kResumeAt);
}
std::string SnapshotReplyFrame::encode() const { return to_bytes(*this); }
std::optional<SnapshotReplyFrame> SnapshotReplyFrame::decode(std::string_view frame) {
  return from_bytes<SnapshotReplyFrame>(frame);
}

void fields(auto& io, SnapshotResumeFrame& f) {
  io.constant(FrameKind::kSnapshotResume);
  io(f.transfer);
}
std::string SnapshotResumeFrame::encode() const { return to_bytes(*this); }
std::optional<SnapshotResumeFrame> SnapshotResumeFrame::decode(std::string_view frame) {
  return from_bytes<SnapshotResumeFrame>(frame);
}

void fields(auto& io, SnapshotRequestFrame& f) {
  io.constant(FrameKind::kSnapshotRequest);
  io(f.range, f.from);
}
std::string SnapshotRequestFrame::encode() const { return to_bytes(*this); }
std::optional<SnapshotRequestFrame> SnapshotRequestFrame::decode(std::string_view frame) {
  return from_bytes<SnapshotRequestFrame>(frame);
}

}  // namespace cairn::server
