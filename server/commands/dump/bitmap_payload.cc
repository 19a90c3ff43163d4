#include "server/commands/dump/bitmap_payload.h"

#include <algorithm>

#include "base/codec.h"
#include "server/commands/dump/rdb.h"
#include "server/commands/dump/rdb_input.h"

namespace cairn::server::rdb {
namespace {

// LZF data is a sequence of tokens. A first byte below 32 announces that many literal bytes plus one. Otherwise its top
// three bits are the length of a copy minus 2, to which a second byte adds if they are all set. Its other five bits and
// the token's last byte are the distance of the copy's source minus 1.
constexpr uint8_t kLzfStringMark = 0xc3;
constexpr size_t kLzfLiteralsMax = 32, kLzfCopyMin = 3, kLzfLongCopy = 9, kLzfCopyMax = 264, kLzfDistanceMax = 8192;

// Writes LZF in which every copy repeats the byte before it.
class RunCompressor {
 public:
  void add(char byte, uint64_t count) {
    if (count == 0) return;
    if (byte != byte_) end_run();
    byte_ = byte;
    count_ += count;
  }
  size_t size() const { return out_.size(); }
  const std::string& finish() {
    end_run();
    return out_;
  }

 private:
  void add_literal() {
    if (literals_ == 0 || literals_ == kLzfLiteralsMax) {
      literals_ = 0;
      out_ += '\0';
    }
    out_[out_.size() - 1 - literals_] = static_cast<char>(literals_);
    ++literals_;
    out_ += byte_;
    --count_;
  }
  void end_run() {
    if (count_ > 0) add_literal();
    while (count_ >= kLzfCopyMin) {
      const size_t length = std::min<uint64_t>(count_, kLzfCopyMax);
      put_u8(out_, static_cast<uint8_t>((std::min(length, kLzfLongCopy) - 2) << 5U));
      if (length >= kLzfLongCopy) put_u8(out_, static_cast<uint8_t>(length - kLzfLongCopy));
      put_u8(out_, 0);
      count_ -= length;
      literals_ = 0;
    }
    while (count_ > 0) add_literal();
  }

  std::string out_;
  size_t literals_ = 0;  // The bytes of the last token, if that is a literal one.
  char byte_ = '\0';
  uint64_t count_ = 0;  // The repetitions of `byte_` that are not written yet.
};

// Returns false if `compressed` is malformed, or does not expand to `length` bytes.
bool expand_lzf_into_bitmap(std::string_view compressed, uint64_t length, SparseBitmap& bitmap) {
  constexpr size_t kWindowBytesMax = 256U << 10U;
  std::string window;  // The latest bytes, from `offset` on.
  uint64_t offset = 0;
  Decoder in(compressed);
  while (!in.at_end() && in.ok() && offset + window.size() < length) {
    if (const size_t first = in.u8(); first < kLzfLiteralsMax) {
      window += in.raw(first + 1);
    } else {
      size_t count = (first >> 5U) + 2;
      if (count == kLzfLongCopy) count += in.u8();
      const size_t distance = ((first % 32) << 8U) + in.u8() + 1;
      if (distance > window.size()) return false;
      // A copy may overlap its source, which then repeats.
      for (const size_t source = window.size() - distance; count > 0;) {
        const size_t step = std::min(count, window.size() - source);
        window.append(window, source, step);
        count -= step;
      }
    }
    if (window.size() < kWindowBytesMax) continue;
    const size_t settled = window.size() - kLzfDistanceMax;
    bitmap.add(offset, std::string_view(window).substr(0, settled));
    window.erase(0, settled);
    offset += settled;
  }
  bitmap.add(offset, window);
  return in.ok() && in.at_end() && offset + window.size() == length;
}

struct StringHeader {
  bool is_compressed = false;
  uint64_t stored_bytes = 0, length = 0;
};

// The length is 0 for a value of another type, and for a string that is stored as an integer.
StringHeader read_string_header(Input& in) {
  if (static_cast<Type>(in.u8()) != Type::kString) return {};
  if (const std::optional<uint64_t> length = in.read_length_if_plain_string()) return {false, *length, *length};
  return in.u8() == kLzfStringMark ? StringHeader{true, in.length(), in.length()} : StringHeader();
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
  return read_string_header(in).length > kStringBytesMax && in.ok();
}

std::optional<RestoredBitmap> parse_bitmap_payload(Call& call, std::string_view body) {
  Input in(body);
  const StringHeader header = read_string_header(in);
  const std::string_view stored = body.substr(in.offset());
  if (header.length > kBitmapBytesMax) {
    call.reject_with_error("ERR Bad data format: a string has more than 536870912 bytes");
    return std::nullopt;
  }
  if (!call.expect(WorkBudget::kBackground)) return std::nullopt;
  RestoredBitmap bitmap{header.length, SparseBitmap(call)};
  if (stored.size() != header.stored_bytes ||
      (header.is_compressed && !expand_lzf_into_bitmap(stored, header.length, bitmap.bits))) {
    call.reject_with_error("ERR Bad data format: the string is malformed");
    return std::nullopt;
  }
  if (!header.is_compressed) bitmap.bits.add(0, stored);
  bitmap.bits.finish();
  return call.ok() ? std::optional(std::move(bitmap)) : std::nullopt;
}

}  // namespace cairn::server::rdb
