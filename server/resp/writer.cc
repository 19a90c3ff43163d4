#include "server/resp/writer.h"

#include <charconv>

namespace cairn::server {
namespace {
constexpr std::string_view kLineEnd = "\r\n";
constexpr int kShortNumberEnd = 1000;

// Of the line with a number below kShortNumberEnd.
inline size_t short_number_bytes(size_t number) { return number < 10 ? 4 : number < 100 ? 5 : 6; }

inline char* write_short_number(char* out, char type, size_t number) {
  *out++ = type;
  if (number >= 100) *out++ = static_cast<char>('0' + number / 100);
  if (number >= 10) *out++ = static_cast<char>('0' + number / 10 % 10);
  *out++ = static_cast<char>('0' + number % 10);
  return write_raw(out, kLineEnd);
}
}  // namespace

void RespWriter::error(std::string_view text) {
  out_->push_back('-');
  for (char c : text) out_->push_back(c == '\r' || c == '\n' ? ' ' : c);
  out_->append("\r\n", 2);
}

void RespWriter::number(char type, int64_t value) {
  if (value >= 0 && value < kShortNumberEnd) {
    const auto number = static_cast<size_t>(value);
    write_short_number(extend(*out_, short_number_bytes(number)), type, number);
    return;
  }
  char raw[24];
  raw[0] = type;
  const char* end = write_raw(std::to_chars(raw + 1, raw + sizeof raw, value).ptr, kLineEnd);
  put_raw(*out_, {raw, end});
}

void RespWriter::bulk(std::string_view bytes) {
  const size_t all = short_number_bytes(bytes.size()) + bytes.size() + kLineEnd.size();
  if (bytes.size() < kShortNumberEnd && has_spare(*out_, all)) {
    write_raw(write_raw(write_short_number(extend(*out_, all), '$', bytes.size()), bytes), kLineEnd);
    return;
  }
  begin_bulk(bytes.size());
  out_->append(bytes);
  end_bulk();
}

void RespWriter::verbatim(std::string_view text) {
  if (proto_ != 3) return bulk(text);
  number('=', static_cast<int64_t>(text.size() + 4));
  out_->append("txt:", 4);
  out_->append(text);
  out_->append("\r\n", 2);
}

}  // namespace cairn::server
