#include "server/commands/dump/lzf.h"

#include <algorithm>
#include <utility>

#include "base/codec.h"

namespace cairn::server::rdb {
namespace {
constexpr size_t kLzfLiteralsMax = 32, kLzfCopyMin = 3, kLzfLongCopy = 9, kLzfCopyMax = 264;
}  // namespace

bool expand_lzf_token(std::string_view& compressed, std::string& out) {
  Decoder in(compressed);
  if (const size_t first = in.u8(); first < kLzfLiteralsMax) {
    out += in.raw(first + 1);
  } else {
    size_t count = (first >> 5U) + 2;
    if (count == kLzfLongCopy) count += in.u8();
    const size_t distance = ((first % 32) << 8U) + in.u8() + 1;
    if (distance > out.size()) return false;
    if (distance == 1) out.append(std::exchange(count, 0), out.back());
    // A copy may overlap its source, which then repeats.
    for (const size_t source = out.size() - distance; count > 0;) {
      const size_t step = std::min(count, out.size() - source);
      out.append(out, source, step);
      count -= step;
    }
  }
  compressed = in.rest();
  return in.ok();
}

void RunCompressor::add(char byte, uint64_t count) {
  if (count == 0) return;
  if (byte != byte_) end_run();
  byte_ = byte;
  count_ += count;
}

const std::string& RunCompressor::finish() {
  end_run();
  return out_;
}

void RunCompressor::add_literal() {
  if (literals_ == 0 || literals_ == kLzfLiteralsMax) {
    literals_ = 0;
    out_ += '\0';
  }
  out_[out_.size() - 1 - literals_] = static_cast<char>(literals_);
  ++literals_;
  out_ += byte_;
  --count_;
}

void RunCompressor::end_run() {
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

}  // namespace cairn::server::rdb
