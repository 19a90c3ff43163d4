#include "server/commands/acl/secrets.h"

#include <openssl/crypto.h>
#include <openssl/sha.h>

#include <algorithm>
#include <array>

#include "base/text.h"

namespace cairn::server::acl {

std::string sha256_hex_of_secret(std::string_view secret) {
  std::array<unsigned char, SHA256_DIGEST_LENGTH> hash{};
  SHA256(reinterpret_cast<const unsigned char*>(secret.data()), secret.size(), hash.data());
  return to_hex(hash);
}

bool constant_time_hash_equals(std::string_view a, std::string_view b) {
  return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

bool is_secret(Argv argv, size_t at) {
  const auto is = [&](size_t place, std::string_view word) { return equals_ignoring_case(argv[place], word); };
  if (at == 0) return false;
  if (is(0, "AUTH") || is(0, "MIGRATE")) return true;
  if (is(0, "HELLO")) return at >= 2;
  // Another command stands behind their second word, or behind the first one of CAIRN.TRACE.
  constexpr auto kQuoting = std::to_array<std::string_view>({"CAIRN.WITH", "CAIRN.ONCE", "CAIRN.TRACE", "COMMAND"});
  constexpr auto kWithSecrets = std::to_array<std::string_view>({"AUTH", "MIGRATE", "HELLO", "CONFIG", "ACL"});
  const auto is_one = [&](size_t place, const auto& names) {
    return std::ranges::any_of(names, [&](std::string_view name) { return is(place, name); });
  };
  const size_t quoted = is(0, "CAIRN.TRACE") ? 1 : 2;
  if (is_one(0, kQuoting)) return at > quoted && (is_one(quoted, kWithSecrets) || is_one(quoted, kQuoting));
  if (is(0, "CONFIG")) return at >= 3 && at % 2 == 1;
  return is(0, "ACL") && at >= 3 && (is(1, "SETUSER") || (is(1, "DRYRUN") && at > 3));
}

}  // namespace cairn::server::acl
