// The numbers and strings of RDB, from memory or from a stream of any length.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "server/commands/rows/key_state.h"
#include "server/commands/rows/row_format.h"

namespace cairn::server::rdb {

using Admit = std::function<bool(size_t bytes)>;  // This callback is asked before this many bytes of memory are taken.

struct StringHeader {
  bool is_compressed = false;
  uint64_t stored_bytes = 0, length = 0;
};

// The reader accepts any bytes. After the first fault every read gives zero or nothing, which ends every loop.
class Input {
 public:
  // Returns the next bytes, which are valid until the next call. Empty: the input has ended.
  using More = std::function<std::string_view()>;
  explicit Input(std::string_view bytes) : rest_(bytes), unsettled_(bytes), received_(bytes.size()) {}
  explicit Input(More more) : more_(std::move(more)) {}

  bool ok() const { return ok_; }
  // Why the reading has failed. Empty: the bytes have ended too early.
  const std::string& fault() const { return fault_; }
  bool fail_unless(bool condition, std::string_view fault = {});
  uint64_t offset() const { return received_ - rest_.size(); }
  bool at_end() { return rest_.empty() && !refill(); }

  char peek() { return at_end() ? '\0' : rest_[0]; }
  std::string_view read_bytes(size_t bytes);  // The result is valid until the next read.
  void skip(uint64_t bytes);
  uint8_t u8() { return fixed<uint8_t>(); }
  uint32_t u32() { return fixed<uint32_t>(); }
  uint64_t u64() { return fixed<uint64_t>(); }
  uint64_t length() { return read_length_after_first_byte(u8()); }
  // Reads a string. One longer than `text_bytes_max` is skipped, counted in long_texts(), and returned empty.
  // `can_allocate` is asked before a compressed one is expanded.
  std::string read_string(const Admit& can_allocate = {});
  // Reads what precedes the bytes of a string. For a string that is stored as an integer, it reads nothing.
  std::optional<StringHeader> read_string_header();
  // These two read the bytes that follow a header. visit_string() holds only a part of them in memory at a time.
  std::string read_string(const StringHeader& header, const Admit& can_allocate);
  void visit_string(const StringHeader& header, const PieceVisit& part);
  uint64_t long_texts() const { return long_texts_; }
  size_t text_bytes_max = kStringBytesMax;

  uint64_t checksum_of_bytes_read();  // Returns the checksum of all bytes that have been read.
  // Starts recording the bytes that are read, after the byte `first`. finish_capture() ends the recording and returns
  // it, or nothing if it has exceeded `bytes_max`.
  void start_capture(char first, size_t bytes_max);
  std::string_view finish_capture();

 private:
  template <class T>
  T fixed() {
    T value = 0;
    read_bytes(sizeof value).copy(reinterpret_cast<char*>(&value), sizeof value);
    return value;
  }
  uint64_t read_length_after_first_byte(uint64_t first);
  bool refill();
  void checksum_consumed_bytes();

  More more_;
  // Views of the current input: what is unread, and what `checksum_` and `kept_` do not cover yet.
  std::string_view rest_, unsettled_;
  uint64_t received_ = 0, checksum_ = 0, long_texts_ = 0;
  std::string joined_, kept_, fault_;
  size_t kept_max_ = 0;
  bool ok_ = true;
};

}  // namespace cairn::server::rdb
