// Hashes, and AES-256-GCM.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"

namespace cairn::server::backup {

inline constexpr size_t kKeyBytes = 32, kDigestBytes = 32;
inline constexpr size_t kCipherExtraBytes = 28;  // the nonce in front, and the tag behind

std::string sha256(std::string_view bytes);
std::string hmac_sha256(std::string_view key, std::string_view bytes);
std::optional<std::string> md5(std::string_view bytes);  // none: OpenSSL forbids it, as in its mode for FIPS
std::string base64_of(std::string_view bytes);
Result<std::string> random_bytes(size_t count);

// `context` is not stored, but must be the same for both. kCorruption: another key or context, or changed bytes.
Result<std::string> encrypt(std::string_view key, std::string_view context, std::string_view plain);
Result<std::string> decrypt(std::string_view key, std::string_view context, std::string_view sealed);

}  // namespace cairn::server::backup
