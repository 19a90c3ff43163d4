// What the row of a token holds (docs/internals/formats/rows.md).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/codec.h"

namespace cairn::server {

struct TokenRow {
  static constexpr char kFormat = 'A';  // no type of a meta row

  uint64_t expire_ms = 0;
  uint64_t fingerprint = 0;
  uint8_t proto = 2;
  std::string_view reply;

  std::string encode() const {
    std::string row(1, kFormat);
    put_u64(row, expire_ms);
    put_u64(row, fingerprint);
    put_u8(row, proto);
    return row += reply;
  }
  // `reply` points into `row`.
  static std::optional<TokenRow> decode(std::string_view row) {
    if (!row.starts_with(kFormat)) return std::nullopt;
    Decoder in(row.substr(1));
    const TokenRow token{in.u64(), in.u64(), in.u8(), in.rest()};
    return in.ok() ? std::optional(token) : std::nullopt;
  }
};

}  // namespace cairn::server
