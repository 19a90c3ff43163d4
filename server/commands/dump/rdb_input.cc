#include "server/commands/dump/rdb_input.h"

#include <fmt/format.h>

#include <bit>
#include <utility>

#include "server/commands/dump/lzf.h"
#include "server/commands/dump/packed.h"
#include "server/commands/dump/rdb.h"

namespace cairn::server::rdb {
namespace {
constexpr unsigned kIntegerText = 0xc0;
constexpr uint64_t kVisitedPartBytes = 256U << 10U;
}  // namespace

bool Input::fail_unless(bool condition, std::string_view fault) {
  if (condition || !ok_) return ok_;
  fault_ = fault.empty() ? fmt::format("the value is malformed in front of byte {}", offset()) : fault;
  received_ = offset();
  rest_ = unsettled_ = {};
  return ok_ = false;
}

void Input::checksum_consumed_bytes() {
  const std::string_view read = unsettled_.substr(0, unsettled_.size() - rest_.size());
  unsettled_ = rest_;
  checksum_ = rdb::compute_crc64(read, checksum_);
  if (kept_max_ == 0) return;
  if (kept_.size() + read.size() <= kept_max_) return void(kept_ += read);
  kept_.clear();
  kept_max_ = 0;
}

bool Input::refill() {
  if (!ok_ || !more_) return false;
  checksum_consumed_bytes();
  rest_ = unsettled_ = more_();
  received_ += rest_.size();
  return !rest_.empty();
}

std::string_view Input::read_bytes(size_t bytes) {
  if (bytes <= rest_.size()) return std::exchange(rest_, rest_.substr(bytes)).substr(0, bytes);
  joined_.clear();
  while (joined_.size() < bytes && !at_end()) joined_ += read_bytes(std::min(bytes - joined_.size(), rest_.size()));
  ok_ = joined_.size() == bytes;
  return ok_ ? joined_ : std::string_view();
}

void Input::skip(uint64_t bytes) {
  while (bytes > 0 && !at_end()) bytes -= read_bytes(std::min<uint64_t>(bytes, rest_.size())).size();
  ok_ = ok_ && bytes == 0;
}

uint64_t Input::read_length_after_first_byte(uint64_t first) {
  if (first < 0x40) return first;
  if (first < 0x80) return first % 64 << 8 | u8();
  fail_unless(first <= 0x81);
  return first == 0x80 ? std::byteswap(u32()) : std::byteswap(u64());
}

std::optional<StringHeader> Input::read_string_header() {
  const auto first = static_cast<uint8_t>(peek());
  if (first >= kIntegerText && first < kLzfStringMark) return std::nullopt;
  if (first == kLzfStringMark) return StringHeader{u8() != 0, length(), length()};
  const uint64_t bytes = length();
  return StringHeader{false, bytes, bytes};
}

std::string Input::read_string(const Admit& can_allocate) {
  if (const std::optional<StringHeader> header = read_string_header()) return read_string(*header, can_allocate);
  return signed_integer_as_text(read_bytes(1U << (u8() - kIntegerText)));
}

std::string Input::read_string(const StringHeader& header, const Admit& can_allocate) {
  std::string out;
  if (header.length > text_bytes_max) {
    ++long_texts_;
    skip(header.stored_bytes);
  } else if (!header.is_compressed) {
    out = read_bytes(header.length);
  } else if (fail_unless(header.stored_bytes <= 2 * header.length && (!can_allocate || can_allocate(header.length)))) {
    std::string_view compressed = read_bytes(header.stored_bytes);
    while (!compressed.empty() && fail_unless(expand_lzf_token(compressed, out) && out.size() <= header.length))
      continue;
    fail_unless(out.size() == header.length);
  }
  return out;
}

void Input::visit_string(const StringHeader& header, const PieceVisit& part) {
  std::string compressed, window;  // `window` has the latest expanded bytes, from `offset` on.
  uint64_t offset = 0;
  for (uint64_t left = header.stored_bytes; left > 0 && ok_;) {
    const std::string_view stored = read_bytes(std::min(left, kVisitedPartBytes));
    left -= stored.size();
    if (!header.is_compressed) {
      part(std::exchange(offset, offset + stored.size()), stored);
      continue;
    }
    std::string_view tokens = compressed += stored;
    // The last token may continue in the bytes that are not read yet.
    while (tokens.size() > (left > 0 ? kLzfTokenBytesMax : 0) &&
           fail_unless(expand_lzf_token(tokens, window) && offset + window.size() <= header.length)) {
      if (window.size() < kVisitedPartBytes + kLzfDistanceMax) continue;
      part(std::exchange(offset, offset + kVisitedPartBytes), std::string_view(window).substr(0, kVisitedPartBytes));
      window.erase(0, kVisitedPartBytes);
    }
    compressed.erase(0, compressed.size() - tokens.size());
  }
  if (fail_unless(offset + window.size() == header.length)) part(offset, window);
}

uint64_t Input::checksum_of_bytes_read() {
  checksum_consumed_bytes();
  return checksum_;
}

void Input::start_capture(char first, size_t bytes_max) {
  checksum_consumed_bytes();
  kept_.assign(1, first);
  kept_max_ = bytes_max;
}

std::string_view Input::finish_capture() {
  checksum_consumed_bytes();
  kept_max_ = 0;
  return kept_;
}

}  // namespace cairn::server::rdb
