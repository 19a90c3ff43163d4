// LZF, with which RDB compresses strings.
//
// The data is a sequence of tokens. A first byte below 32 announces that many literal bytes plus one. Otherwise its top
// three bits are the length of a copy minus 2, to which a second byte adds if they are all set. Its other five bits and
// the token's last byte are the distance of the copy's source minus 1.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace cairn::server::rdb {

inline constexpr uint8_t kLzfStringMark = 0xc3;  // The first byte of a compressed string.
inline constexpr size_t kLzfDistanceMax = 8192, kLzfTokenBytesMax = 33;

// Takes one token from the front of `compressed`, and appends its bytes to `out`. False: it is malformed or truncated.
// Requires: `out` ends with the last kLzfDistanceMax bytes of the output so far, or has all of them.
bool expand_lzf_token(std::string_view& compressed, std::string& out);

// Writes LZF in which every copy repeats the byte before it.
class RunCompressor {
 public:
  void add(char byte, uint64_t count);
  size_t size() const { return out_.size(); }
  const std::string& finish();

 private:
  void add_literal();
  void end_run();

  std::string out_;
  size_t literals_ = 0;  // The bytes of the last token, if that is a literal one.
  char byte_ = '\0';
  uint64_t count_ = 0;  // The repetitions of `byte_` that are not written yet.
};

}  // namespace cairn::server::rdb
