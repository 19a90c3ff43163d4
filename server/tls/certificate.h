// Files of certificates and keys, and what a certificate says.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace cairn::server {

// The subject alternative name that marks a certificate as a node's. It has no node id, because a node gets that only
// when it joins.
inline constexpr std::string_view kNodeCertificateName = "cairn-node";
// The files in a folder of certificates.
inline constexpr std::string_view kBundleFile = "ca.crt", kNodeCertificateFile = "node.crt", kNodeKeyFile = "node.key";

struct PemFile {
  std::string path;  // empty: there is none
  std::string text;
  friend bool operator==(const PemFile&, const PemFile&) = default;
};
Result<PemFile> read_pem_file(const std::string& path);  // an empty path gives an empty file

struct CertificateFacts {
  std::string subject, issuer;     // for people, in one line
  std::vector<std::string> names;  // The subject alternative names: hosts and addresses.
  int64_t begins = 0, ends = 0;    // seconds since 1970
  bool authority = false;
};
Result<std::vector<CertificateFacts>> describe_pem_certificates(const PemFile& file);
// Whether the first certificate in the file names `host`.
Result<bool> certificate_names_host(const PemFile& file, const std::string& host);

std::string format_utc_timestamp(int64_t seconds);  // "2031-05-17 09:30:00 UTC"

}  // namespace cairn::server
