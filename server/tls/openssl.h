// Owners of OpenSSL's objects, and its errors as text. Only the sources of this folder include it.
#pragma once

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "server/tls/certificate.h"

namespace cairn::server {

struct OpenSslFree {
  void operator()(X509* certificate) const { X509_free(certificate); }
  void operator()(EVP_PKEY* key) const { EVP_PKEY_free(key); }
  void operator()(BIO* bio) const { BIO_free(bio); }
  void operator()(BIGNUM* number) const { BN_free(number); }
  void operator()(X509_STORE_CTX* context) const { X509_STORE_CTX_free(context); }
  void operator()(X509_EXTENSION* extension) const { X509_EXTENSION_free(extension); }
  void operator()(GENERAL_NAMES* names) const { GENERAL_NAMES_free(names); }
};
template <class T>
using Owned = std::unique_ptr<T, OpenSslFree>;
using Certificates = std::vector<Owned<X509>>;

// The first reason in this thread's queue of errors, which is empty afterwards.
inline std::string openssl_reason() {
  const char* reason = ERR_reason_error_string(ERR_peek_error());
  ERR_clear_error();
  return reason != nullptr ? reason : "no reason is known";
}

// Errors (kInvalidArgument) name the file and the cause.
Result<Certificates> parse_certificates(const PemFile& file);  // at least one
Result<Owned<EVP_PKEY>> parse_private_key(const PemFile& file);

CertificateFacts extract_certificate_facts(X509& certificate);
// Returns the certificate's common name, or an empty text if it has none or several. It fails if the name has control
// characters.
Result<std::string> common_name_of(X509& certificate);
bool x509_matches_host(X509& certificate, const std::string& host);  // among its alternative names

}  // namespace cairn::server
