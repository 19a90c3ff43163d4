#include "server/commands/dump/bitmap_payload.h"

#include <algorithm>

#include "base/codec.h"
#include "server/commands/dump/lzf.h"
#include "server/commands/dump/rdb.h"
#include "server/commands/dump/rdb_input.h"

namespace cairn::server::rdb {
namespace {

// The length is 0 for a value of another type, and for a string that is stored as an integer.
StringHeader read_type_and_string_header(Input& in) {
  return static_cast<Type>(in.u8()) == Type::kString ? in.read_string_header().value_or(StringHeader())
                                                     : StringHeader();
}

}  // namespace

void append_compressed_bitmap(Call& call, KeyAccess& key, std::string& out) {
  const uint64_t length = key.text_size();
  const uint64_t expected_bytes = std::min(key.layout().counted_bytes() + (length / 64), uint64_t{kReplyBytesMax});
  if (!call.expect(WorkBudget::kBackground) || !call.reserve_memory(2 * expected_bytes)) return;
  RunCompressor compressor;
  uint64_t done = 0;
  const auto add = [&](uint64_t offset, std::string_view piece) {
    if (compressor.size() > kReplyBytesMax) return call.refuse(kReplyTooLong);
    compressor.add('\0', offset - done);
    for (const char byte : piece) compressor.add(byte, 1);
    done = offset + piece.size();
  };
  if (!call.record_read_result(key.visit_part(0, length, add))) return;
  compressor.add('\0', length - done);
  const std::string& compressed = compressor.finish();
  put_u8(out, kLzfStringMark);
  put_length(out, compressed.size());
  put_length(out, length);
  out += compressed;
}

bool is_bitmap_payload(std::string_view body) {
  Input in(body);
  return read_type_and_string_header(in).length > kStringBytesMax && in.ok();
}

std::optional<RestoredBitmap> parse_bitmap_payload(Call& call, std::string_view body) {
  Input in(body);
  const StringHeader header = read_type_and_string_header(in);
  if (header.length > kBitmapBytesMax) {
    call.reject_with_error("ERR Bad data format: a string has more than 536870912 bytes");
    return std::nullopt;
  }
  if (!call.expect(WorkBudget::kBackground)) return std::nullopt;
  RestoredBitmap bitmap{header.length, SparseBitmap(call)};
  in.visit_string(header, [&](uint64_t offset, std::string_view part) { bitmap.bits.add(offset, part); });
  if (!in.ok() || !in.at_end()) {
    call.reject_with_error("ERR Bad data format: the string is malformed");
    return std::nullopt;
  }
  bitmap.bits.finish();
  return call.ok() ? std::optional(std::move(bitmap)) : std::nullopt;
}

}  // namespace cairn::server::rdb
