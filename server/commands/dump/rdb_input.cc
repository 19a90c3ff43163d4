#include "server/commands/dump/rdb_input.h"

#include <fmt/format.h>

#include <bit>
#include <utility>

#include "server/commands/dump/packed.h"
#include "server/commands/dump/rdb.h"

namespace cairn::server::rdb {
namespace {
constexpr unsigned kIntegerText = 0xc0, kCompressedText = 0xc3;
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

std::optional<uint64_t> Input::read_length_if_plain_string() {
  return static_cast<uint8_t>(peek()) < kIntegerText ? std::optional(length()) : std::nullopt;
}

std::string Input::read_string(const Admit& can_allocate) {
  const unsigned first = u8();
  if (first >= kIntegerText && first < kCompressedText)
    return signed_integer_as_text(read_bytes(1u << (first - kIntegerText)));
  const uint64_t stored = first == kCompressedText ? length() : read_length_after_first_byte(first);
  const uint64_t size = first == kCompressedText ? length() : stored;
  std::string out;
  if (size > text_bytes_max) {
    ++long_texts_;
    skip(stored);
  } else if (first == kCompressedText) {
    fail_unless(stored <= 2 * size && (!can_allocate || can_allocate(size)) &&
                expand_lzf(read_bytes(stored), size, out));
  } else {
    out = read_bytes(size);
  }
  return out;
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
