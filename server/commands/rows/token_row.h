// What the row of a token holds (docs/internals/formats/rows.md).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/codec.h"

namespace cairn::server {

struct TokenRow {
  // These first bytes are not used as the type of any meta row.
  static constexpr char kFormat = 'A', kFormatWithOwner = 'B';

  uint64_t expire_ms = 0;
  uint64_t fingerprint = 0;
  uint8_t proto = 2;
  std::string_view reply;
  uint64_t owner = 0;  // It is token_owner_hash() of the user who has sent the command, or 0 if that is not known.

  std::string encode() const {
    std::string row(1, owner != 0 ? kFormatWithOwner : kFormat);
    if (owner != 0) put_u64(row, owner);
    put_u64(row, expire_ms);
    put_u64(row, fingerprint);
    put_u8(row, proto);
    return row += reply;
  }
  // `reply` points into `row`.
  static std::optional<TokenRow> decode(std::string_view row) {
    if (!row.starts_with(kFormat) && !row.starts_with(kFormatWithOwner)) return std::nullopt;
    Decoder in(row.substr(1));
    const uint64_t owner = row.starts_with(kFormatWithOwner) ? in.u64() : 0;
    const TokenRow token{in.u64(), in.u64(), in.u8(), in.rest(), owner};
    return in.ok() ? std::optional(token) : std::nullopt;
  }
};

}  // namespace cairn::server
