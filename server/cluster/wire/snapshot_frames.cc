#include "server/cluster/wire/snapshot_frames.h"

#include "server/cluster/wire/frame_codec.h"

namespace cairn::server {
namespace {

void put_wire_position(std::string& out, const storage::AppliedPosition& p) {
  put_varint(out, p.index.value);
  put_varint(out, p.term.value);
  put_varint(out, p.time_ms);
  put_varint(out, p.version_counter);
}
storage::AppliedPosition get_wire_position(Decoder& in) {
  storage::AppliedPosition p;
  p.index = in.number<LogIndexTag>();
  p.term = in.number<TermTag>();
  p.time_ms = in.varint();
  p.version_counter = in.varint();
  return p;
}
}  // namespace

std::string SnapshotBeginFrame::encode() const {
  std::string out = begin(FrameKind::kSnapshotBegin);
  put_varint(out, transfer);
  put_varint(out, range.value);
  put_varint(out, from.value);
  put_varint(out, to.value);
  put_varint(out, term.value);
  put_wire_position(out, position);
  put_bytes(out, configuration);
  put_bytes(out, manifest);
  put_varint(out, files.size());
  for (const auto& file : files) {
    put_bytes(out, file.name);
    put_varint(out, file.bytes);
    put_u64(out, file.hash);
  }
  if (rows) {
    for (const int64_t number : {rows->rows, rows->expiring, rows->bytes})
      put_varint(out, static_cast<uint64_t>(number));
  }
  return out;
}
std::optional<SnapshotBeginFrame> SnapshotBeginFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kSnapshotBegin)) return std::nullopt;
  SnapshotBeginFrame f;
  f.transfer = in.varint();
  f.range = in.number<RangeIdTag>();
  f.from = in.number<ReplicaIdTag>();
  f.to = in.number<ReplicaIdTag>();
  f.term = in.number<TermTag>();
  f.position = get_wire_position(in);
  f.configuration = in.bytes();
  f.manifest = in.bytes();
  for (uint64_t n = count(in); n > 0 && in.ok(); --n) {
    storage::SnapshotFile file;
    file.name = in.bytes();
    file.bytes = in.varint();
    file.hash = in.u64();
    // Names become paths here: nothing but a plain file name is taken.
    if (file.name.empty() || file.name.find('/') != std::string::npos || file.name.front() == '.') return std::nullopt;
    f.files.push_back(std::move(file));
  }
  if (!in.at_end()) {
    const auto number = [&] { return static_cast<int64_t>(in.varint()); };
    f.rows = storage::RowSum{number(), number(), number()};
  }
  return finish(in, std::move(f));
}

std::string SnapshotChunkFrame::encode() const {
  std::string out = begin(FrameKind::kSnapshotChunk);
  out.reserve(data.size() + 48);
  put_varint(out, transfer);
  put_varint(out, file);
  put_varint(out, offset);
  put_u32(out, crc);
  put_bytes(out, data);
  return out;
}
std::optional<SnapshotChunkFrame> SnapshotChunkFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kSnapshotChunk)) return std::nullopt;
  SnapshotChunkFrame f;
  f.transfer = in.varint();
  f.file = static_cast<uint32_t>(in.varint());
  f.offset = in.varint();
  f.crc = in.u32();
  f.data = in.bytes();
  return finish(in, f);
}

std::string SnapshotReplyFrame::encode() const {
  std::string out = begin(FrameKind::kSnapshotReply);
  put_varint(out, transfer);
  put_u8(out, static_cast<uint8_t>(status));
  put_varint(out, bytes);
  return out;
}
std::optional<SnapshotReplyFrame> SnapshotReplyFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kSnapshotReply)) return std::nullopt;
  SnapshotReplyFrame f;
  f.transfer = in.varint();
  const uint8_t status = in.u8();
  if (status > 3) return std::nullopt;
  f.status = static_cast<Status>(status);
  f.bytes = in.varint();
  return finish(in, f);
}

std::string SnapshotResumeFrame::encode() const {
  std::string out = begin(FrameKind::kSnapshotResume);
  put_varint(out, transfer);
  return out;
}
std::optional<SnapshotResumeFrame> SnapshotResumeFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kSnapshotResume)) return std::nullopt;
  return finish(in, SnapshotResumeFrame{in.varint()});
}

std::string SnapshotRequestFrame::encode() const {
  std::string out = begin(FrameKind::kSnapshotRequest);
  put_varint(out, range.value);
  put_varint(out, from.value);
  return out;
}
std::optional<SnapshotRequestFrame> SnapshotRequestFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kSnapshotRequest)) return std::nullopt;
  SnapshotRequestFrame f;
  f.range = in.number<RangeIdTag>();
  f.from = in.number<ReplicaIdTag>();
  return finish(in, f);
}

}  // namespace cairn::server
