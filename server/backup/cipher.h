// Hashes, and AES-256-GCM.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"

namespace cairn::server::backup {

inline constexpr size_t kKeyBytes = 32, kDigestBytes = 32;
// encrypt() makes its input longer by this many bytes: the nonce at the start, and the authentication tag at the end.
inline constexpr size_t kCipherExtraBytes = 28;

std::string sha256(std::string_view bytes);
std::string hmac_sha256(std::string_view key, std::string_view bytes);
// Returns nothing if OpenSSL forbids MD5, as it does in FIPS mode.
std::optional<std::string> md5(std::string_view bytes);
Result<std::string> random_bytes(size_t count);

// `context` is authenticated but not stored, so decrypt() needs the one that encrypt() had. decrypt() fails with
// kCorruption for a wrong key, a wrong context, or changed bytes.
Result<std::string> encrypt(std::string_view key, std::string_view context, std::string_view plain);
Result<std::string> decrypt(std::string_view key, std::string_view context, std::string_view sealed);

}  // namespace cairn::server::backup
