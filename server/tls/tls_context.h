// A checked set of key, certificates and authorities: what connections are made from.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "config/settings/tls.h"
#include "server/tls/certificate.h"

struct ssl_ctx_st;

namespace cairn::server {

struct TlsFileSet {
  PemFile cert, key, ca;  // each may be missing
  friend bool operator==(const TlsFileSet&, const TlsFileSet&) = default;
};
Result<TlsFileSet> read_tls_files(const config::TlsFiles& paths);

struct TlsRules {
  config::TlsAuth asks = config::TlsAuth::kNo;  // Whether those who connect must show a certificate.
  bool one_authority = false;                   // The node's own certificate must be signed by a CA of the bundle too.
  bool trusts_system = false;                   // the authorities of the machine count beside the bundle
  // If this is not empty, the context is for connections between nodes. Both sides then need TLS 1.3, and a certificate
  // with one of these names.
  std::vector<std::string> node_names = {};
  bool bundle_only_for_chain = false;  // Nobody is verified by the bundle, so a bad one is no error.
  friend bool operator==(const TlsRules&, const TlsRules&) = default;
};

// Thread safety: any thread. Session tickets are valid only with the context that has issued them.
class TlsContext {
 public:
  // `now`: seconds since 1970. Errors (kInvalidArgument) name the file and the cause.
  static Result<std::shared_ptr<const TlsContext>> make(TlsFileSet files, TlsRules rules, int64_t now);
  ~TlsContext();
  TlsContext(const TlsContext&) = delete;
  TlsContext& operator=(const TlsContext&) = delete;

  const TlsFileSet& files() const { return files_; }
  const TlsRules& rules() const { return rules_; }
  // When the first certificate of this side's own chain expires, in seconds since 1970.
  std::optional<int64_t> certificate_ends() const { return certificate_ends_; }
  // When the authority that signed this side's certificate expires, if the CA bundle has it. Otherwise the latest
  // expiry in the bundle.
  std::optional<int64_t> authority_ends() const { return authority_ends_; }
  // The key usages of the own certificate allow that. Requires: there is one.
  bool has_server_certificate_purpose() const;
  ssl_ctx_st* native() const { return native_; }

 private:
  TlsContext(TlsFileSet files, TlsRules rules);
  Result<void> load_ca_bundle(int64_t now);
  Result<void> load_own_certificate(int64_t now);

  const TlsFileSet files_;
  const TlsRules rules_;
  ssl_ctx_st* const native_;
  std::optional<int64_t> certificate_ends_, authority_ends_;
};

}  // namespace cairn::server
