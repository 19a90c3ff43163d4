#include "server/ranges/convergent/values/notes.h"

#include "base/codec.h"
#include "server/cluster/wire/frame_codec.h"

namespace cairn::server {
namespace {
constexpr uint8_t kTracedNoteBit = 0x80;  // With this bit in its kind, a note has the id of a trace next.
}  // namespace

void NotesFrame::append_header(std::string& out, Incarnation to_incarnation, uint64_t clock) {
  put_u8(out, static_cast<uint8_t>(FrameKind::kConvergent));
  put_varint(out, to_incarnation.value);
  put_u64(out, clock);
}

void NotesFrame::append_note(std::string& out, const Note& note) {
  put_u8(out, static_cast<uint8_t>(note.kind) | (note.trace != 0 ? kTracedNoteBit : 0));
  if (note.trace != 0) put_u32(out, note.trace);
  for (const uint64_t number : {note.id, note.range.value, note.epoch, note.sequence, note.number})
    put_varint(out, number);
  put_bytes(out, note.key);
  put_bytes(out, note.body);
}

std::optional<NotesFrame> NotesFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kConvergent)) return std::nullopt;
  NotesFrame decoded{in.number<IncarnationTag>(), in.u64(), {}};
  while (!in.at_end()) {
    const uint8_t kind = in.u8();
    Note& note = decoded.notes.emplace_back(Note{static_cast<Note::Kind>(kind & ~kTracedNoteBit)});
    if ((kind & kTracedNoteBit) != 0) note.trace = in.u32();
    if ((kind & kTracedNoteBit) != 0 && note.trace == 0) in.fail();
    for (uint64_t* number : {&note.id, &note.range.value, &note.epoch, &note.sequence, &note.number})
      *number = in.varint();
    note.key = in.bytes();
    note.body = in.bytes();
    if (note.kind > Note::Kind::kPurge) in.fail();
  }
  return finish(in, std::move(decoded));
}

std::string encode_node_sequence_marks(const Marks& marks) {
  std::string out;
  for (const auto& [node, mark] : marks) {
    for (const uint64_t number : {node.value, mark.life.value, mark.sequence}) put_varint(out, number);
  }
  return out;
}

std::optional<Marks> decode_node_sequence_marks(std::string_view bytes) {
  Decoder in(bytes);
  Marks marks;
  while (!in.at_end()) {
    const NodeId node = in.number<NodeIdTag>();
    marks[node] = {in.number<IncarnationTag>(), in.varint()};
  }
  return finish(in, std::move(marks));
}

std::string encode_key_rows(const KeyRows& rows) {
  std::string out;
  for (const auto& [key, row] : rows) {
    put_bytes(out, key);
    put_bytes(out, row);
  }
  return out;
}

std::optional<KeyRows> decode_key_rows(std::string_view bytes) {
  Decoder in(bytes);
  KeyRows rows;
  while (!in.at_end()) {
    const std::string_view key = in.bytes();
    rows.emplace_back(key, in.bytes());
  }
  return finish(in, std::move(rows));
}

}  // namespace cairn::server
