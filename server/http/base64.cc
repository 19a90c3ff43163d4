#include "server/http/base64.h"

#include <openssl/evp.h>

#include <algorithm>
#include <vector>

namespace cairn::server {

std::string to_base64(std::string_view bytes) {
  const std::vector<unsigned char> in(bytes.begin(), bytes.end());
  std::vector<unsigned char> out((in.size() + 2) / 3 * 4 + 1);  // OpenSSL adds a zero byte.
  const int size = EVP_EncodeBlock(out.data(), in.data(), static_cast<int>(in.size()));
  return {out.begin(), out.begin() + size};
}

std::string from_base64(std::string_view text) {
  const std::vector<unsigned char> in(text.begin(), text.end());
  std::vector<unsigned char> out(in.size() + 3);
  const int size = EVP_DecodeBlock(out.data(), in.data(), static_cast<int>(in.size()));
  const int padding = text.ends_with("==") ? 2 : text.ends_with('=') ? 1 : 0;
  return {out.begin(), out.begin() + std::max(size - padding, 0)};
}

}  // namespace cairn::server
