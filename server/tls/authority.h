// Creates a CA, and certificates that it signs. All keys are P-256.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/result.h"
#include "server/tls/certificate.h"

namespace cairn::server {

struct KeyPair {
  std::string certificate, key;  // PEM
};

struct Validity {
  int64_t begins = 0, ends = 0;  // seconds since 1970
};

struct CertificateOrder {
  std::string common_name;
  std::vector<std::string> hosts = {};  // DNS names and IP addresses. Empty for a client certificate.
  Validity validity = {};               // It is cut short where the certificate authority expires.
};

// Creates a certificate authority. Its name has a random part, so that a CA bundle can hold several.
Result<KeyPair> generate_self_signed_ca(Validity validity);
// Issues a certificate, signed by the certificate authority in `bundle` that `key` belongs to.
Result<KeyPair> issue_certificate(const PemFile& bundle, const PemFile& key, const CertificateOrder& order);

}  // namespace cairn::server
