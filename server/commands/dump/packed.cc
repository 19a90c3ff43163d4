#include "server/commands/dump/packed.h"

#include <bit>

#include "base/codec.h"
#include "server/commands/dump/rdb.h"

namespace cairn::server::rdb {
namespace {
constexpr std::string_view kEndMark = "\xff";
constexpr uint8_t kLongLength = 254;  // In ziplists and zipmaps, this byte announces a length of 4 bytes.

bool read_listpack_item(Decoder& in, const ItemSink& add) {
  const size_t first = in.u8();
  if (first < 0x80) return add(std::to_string(first));
  if (first < 0xc0) return add(in.raw(first % 64));
  if (first < 0xe0) return add(std::to_string(static_cast<int16_t>((first << 8 | in.u8()) << 3) / 8));  // 13 bits
  if (first < 0xf0) return add(in.raw(first % 16 << 8 | in.u8()));
  if (first == 0xf0) return add(in.raw(in.u32()));
  return first <= 0xf4 && add(signed_integer_as_text(in.raw(first == 0xf4 ? 8 : first - 0xef)));
}

// An item ends with its length in groups of 7 bits, the highest first. Where the length fills its groups with ones,
// older servers write an empty group in front of them and newer ones do not. So the groups themselves say where it
// ends.
bool skip_back_length(Decoder& in, size_t length) {
  size_t read = in.u8();
  for (size_t left = back_length_bytes(length) - 1; left > 0 && read != length; --left)
    read = read << 7 | in.u8() % 128;
  return in.ok() && read == length;
}

bool read_ziplist_item(Decoder& in, const ItemSink& add) {
  const size_t first = in.u8();
  if (first < 0x40) return add(in.raw(first));
  if (first < 0x80) return add(in.raw(first % 64 << 8 | in.u8()));
  if (first < 0xc0) return add(in.raw(std::byteswap(in.u32())));
  constexpr std::pair<size_t, size_t> kIntegerBytes[] = {{0xfe, 1}, {0xc0, 2}, {0xf0, 3}, {0xd0, 4}, {0xe0, 8}};
  for (const auto& [code, bytes] : kIntegerBytes) {
    if (first == code) return add(signed_integer_as_text(in.raw(bytes)));
  }
  return first > 0xf0 && first < 0xfe && add(std::to_string(first - 0xf1));
}

size_t read_one_or_five_byte_length(Decoder& in) {
  const uint8_t first = in.u8();
  return first == kLongLength ? in.u32() : first;
}

// Reads the item count, and then the items up to the end marker.
template <class ReadItem>
bool read_items_and_check_count(Decoder& in, ReadItem read_item) {
  const size_t announced = in.u16();
  size_t items = 0;
  for (; in.ok() && in.rest() != kEndMark; ++items) {
    if (!read_item()) return false;
  }
  return in.ok() && (announced == items || announced == UINT16_MAX);
}
}  // namespace

std::string signed_integer_as_text(std::string_view little_endian) {
  std::string bytes(little_endian);
  bytes.resize(sizeof(int64_t), !bytes.empty() && (bytes.back() & 0x80) != 0 ? '\xff' : '\0');
  return std::to_string(get_fixed<int64_t>(bytes.data()));
}

bool read_listpack(std::string_view bytes, const ItemSink& add) {
  Decoder in(bytes);
  return in.u32() == bytes.size() && read_items_and_check_count(in, [&] {
           const size_t before = in.remaining();
           return read_listpack_item(in, add) && skip_back_length(in, before - in.remaining());
         });
}

bool read_ziplist(std::string_view bytes, const ItemSink& add) {
  Decoder in(bytes);
  const size_t size = in.u32(), last_item = in.u32();
  return size == bytes.size() && last_item < size && read_items_and_check_count(in, [&] {
           read_one_or_five_byte_length(in);  // Skips the length of the previous item.
           return read_ziplist_item(in, add);
         });
}

bool read_zipmap(std::string_view bytes, const ItemSink& add) {
  Decoder in(bytes);
  in.u8();  // the number of pairs, if it is small
  while (in.ok() && in.rest() != kEndMark) {
    if (!add(in.raw(read_one_or_five_byte_length(in)))) return false;
    const size_t length = read_one_or_five_byte_length(in), unused = in.u8();
    if (!add(in.raw(length + unused).substr(0, length))) return false;
  }
  return in.ok();
}

bool read_intset(std::string_view bytes, const ItemSink& add) {
  Decoder in(bytes);
  const size_t width = in.u32(), count = in.u32();
  if ((width != 2 && width != 4 && width != 8) || in.remaining() != width * count) return false;
  while (!in.at_end()) {
    if (!add(signed_integer_as_text(in.raw(width)))) return false;
  }
  return in.ok();
}

}  // namespace cairn::server::rdb
