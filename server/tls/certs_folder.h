// The folder that tls.dir names: ca.crt, node.crt and node.key, client.USER.crt and client.USER.key.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

#include "base/result.h"

namespace cairn::server {

// Every file is replaced in one step, and keys have mode 0600. Each create function returns the files that it has
// written, the certificate first.
struct CertsFolder {
  using Written = std::vector<std::filesystem::path>;
  static constexpr int64_t kDay = int64_t{24} * 3600, kAuthorityLifetime = 3650 * kDay, kLifetime = 365 * kDay;

  std::filesystem::path dir;
  std::filesystem::path ca_key;  // The CA's private key. It is kept outside `dir`, which is copied to the nodes.
  int64_t now = 0;               // seconds since 1970
  bool overwrite = false;

  // Creates a certificate authority, and adds it to the CA bundle.
  Result<Written> create_ca_and_extend_bundle(int64_t lifetime) const;
  // Creates the node's certificate, which is valid for `hosts`, for loopback, and for connections between nodes.
  Result<Written> create_node_certificate(std::vector<std::string> hosts, int64_t lifetime) const;
  Result<Written> create_client_certificate(const std::string& user, int64_t lifetime) const;
  // Creates whichever is missing of a certificate authority and the node's certificate.
  Result<Written> create_missing_certificates(std::vector<std::string> hosts, int64_t lifetime) const;
};

}  // namespace cairn::server
