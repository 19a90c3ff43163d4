#include "server/ranges/convergent/values/notes.h"

#include "base/fields.h"
#include "server/cluster/wire/frame_codec.h"

namespace cairn::server {
namespace {
constexpr uint8_t kTracedNoteBit = 0x80;  // With this bit in its kind, a note has the id of a trace next.

// The items of a list or map, without a count.
std::string encode_uncounted(const auto& items) {
  FieldWriter writer;
  writer.until_end(items);
  return std::move(writer.out);
}

template <class Items>
std::optional<Items> decode_uncounted(std::string_view bytes) {
  FieldReader reader{Decoder(bytes)};
  Items items;
  reader.until_end(items);
  return finish(reader.in, std::move(items));
}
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

void fields(auto& io, Mark& mark) { io(mark.life, mark.sequence); }
std::string encode_node_sequence_marks(const Marks& marks) { return encode_uncounted(marks); }
std::optional<Marks> decode_node_sequence_marks(std::string_view bytes) { return decode_uncounted<Marks>(bytes); }

std::string encode_key_rows(const KeyRows& rows) { return encode_uncounted(rows); }
std::optional<KeyRows> decode_key_rows(std::string_view bytes) { return decode_uncounted<KeyRows>(bytes); }

}  // namespace cairn::server
