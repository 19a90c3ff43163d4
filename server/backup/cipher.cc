#include "server/backup/cipher.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>

#include "base/assert.h"
#include "base/bytes.h"

namespace cairn::server::backup {
namespace {
constexpr size_t kNonceBytes = 12, kTagBytes = kCipherExtraBytes - kNonceBytes;

const unsigned char* as_openssl_input(std::string_view bytes) {
  return reinterpret_cast<const unsigned char*>(bytes.data());
}
unsigned char* as_openssl_output(char* bytes) { return reinterpret_cast<unsigned char*>(bytes); }

// `tag` is written when it encrypts, and else compared.
bool aes_gcm_encrypt_or_decrypt(bool encrypts, std::string_view key, std::string_view nonce, std::string_view context,
                                std::string_view in, char* out, char* tag) {
  CAIRN_ASSERT(key.size() == kKeyBytes);
  const std::unique_ptr<EVP_CIPHER_CTX, decltype(&EVP_CIPHER_CTX_free)> owner(EVP_CIPHER_CTX_new(),
                                                                              EVP_CIPHER_CTX_free);
  EVP_CIPHER_CTX* const gcm = owner.get();
  int length = 0;
  return gcm != nullptr &&
         EVP_CipherInit_ex(gcm, EVP_aes_256_gcm(), nullptr, as_openssl_input(key), as_openssl_input(nonce),
                           encrypts ? 1 : 0) == 1 &&
         EVP_CipherUpdate(gcm, nullptr, &length, as_openssl_input(context), static_cast<int>(context.size())) == 1 &&
         EVP_CipherUpdate(gcm, as_openssl_output(out), &length, as_openssl_input(in), static_cast<int>(in.size())) ==
             1 &&
         (encrypts || EVP_CIPHER_CTX_ctrl(gcm, EVP_CTRL_GCM_SET_TAG, kTagBytes, tag) == 1) &&
         EVP_CipherFinal_ex(gcm, as_openssl_output(out) + length, &length) == 1 &&
         (!encrypts || EVP_CIPHER_CTX_ctrl(gcm, EVP_CTRL_GCM_GET_TAG, kTagBytes, tag) == 1);
}

}  // namespace

std::string sha256(std::string_view bytes) {
  std::string out(kDigestBytes, '\0');
  const int done =
      EVP_Digest(bytes.data(), bytes.size(), as_openssl_output(out.data()), nullptr, EVP_sha256(), nullptr);
  CAIRN_ASSERT(done == 1);
  return out;
}

std::optional<std::string> md5(std::string_view bytes) {
  constexpr size_t kMd5Bytes = 16;
  std::string out(kMd5Bytes, '\0');
  const int done = EVP_Digest(bytes.data(), bytes.size(), as_openssl_output(out.data()), nullptr, EVP_md5(), nullptr);
  return done == 1 ? std::optional(std::move(out)) : std::nullopt;
}

std::string hmac_sha256(std::string_view key, std::string_view bytes) {
  std::string out(kDigestBytes, '\0');
  const unsigned char* done = HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()), as_openssl_input(bytes),
                                   bytes.size(), as_openssl_output(out.data()), nullptr);
  CAIRN_ASSERT(done != nullptr);
  return out;
}

Result<std::string> random_bytes(size_t count) {
  std::string out(count, '\0');
  if (RAND_bytes(as_openssl_output(out.data()), static_cast<int>(count)) != 1)
    return Error{ErrorCode::kIoError, "OpenSSL gives no random bytes"};
  return out;
}

Result<std::string> encrypt(std::string_view key, std::string_view context, std::string_view plain) {
  CAIRN_TRY(const std::string nonce, random_bytes(kNonceBytes));
  std::string out = unfilled_string(plain.size() + kCipherExtraBytes);
  nonce.copy(out.data(), kNonceBytes);
  if (!aes_gcm_encrypt_or_decrypt(true, key, nonce, context, plain, &out[kNonceBytes],
                                  &out[kNonceBytes + plain.size()]))
    return Error{ErrorCode::kIoError, "OpenSSL does not encrypt"};
  return out;
}

Result<std::string> decrypt(std::string_view key, std::string_view context, std::string_view sealed) {
  const Error damaged{ErrorCode::kCorruption, std::string(context) + " is corrupt"};
  if (sealed.size() < kCipherExtraBytes) return damaged;
  std::string out = unfilled_string(sealed.size() - kCipherExtraBytes), tag(sealed.substr(sealed.size() - kTagBytes));
  if (!aes_gcm_encrypt_or_decrypt(false, key, sealed, context, sealed.substr(kNonceBytes, out.size()), out.data(),
                                  tag.data()))
    return damaged;
  return out;
}

}  // namespace cairn::server::backup
