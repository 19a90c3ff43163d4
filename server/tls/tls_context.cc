#include "server/tls/tls_context.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "config/text.h"
#include "server/tls/openssl.h"

namespace cairn::server {
namespace {

// The lifetime of session tickets. It bounds how long an expired certificate can still resume a session.
constexpr long kTicketSeconds = 300;

Error unusable_pem_error(const PemFile& file, std::string_view what) {
  return {ErrorCode::kInvalidArgument, fmt::format("the certificate in {} {}", config::visible(file.path), what)};
}

void set_tls_protocol_options(SSL_CTX* context, const TlsRules& rules) {
  const bool nodes = !rules.node_names.empty();
  SSL_CTX_set_min_proto_version(context, nodes ? TLS1_3_VERSION : TLS1_2_VERSION);
  SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION | SSL_OP_CIPHER_SERVER_PREFERENCE |
                                   SSL_OP_PRIORITIZE_CHACHA);
  SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
  SSL_CTX_set_cipher_list(context, "ECDHE+AESGCM:ECDHE+CHACHA20");
  SSL_CTX_set_ciphersuites(context, "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256");
  SSL_CTX_set_max_early_data(context, 0);
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_num_tickets(context, nodes ? 0 : 1);
  SSL_CTX_set_timeout(context, kTicketSeconds);
  constexpr std::string_view kSessions = "cairn";
  SSL_CTX_set_session_id_context(context, reinterpret_cast<const unsigned char*>(kSessions.data()), kSessions.size());
}

// Adds the bundle's intermediate CAs to the chain that is sent, as Redis does, because the other side may know only the
// root.
void add_intermediate_cas_to_chain(SSL_CTX* context, const Certificates& chain, const Certificates& bundle,
                                   int64_t now) {
  constexpr size_t kIntermediatesMax = 8;
  const auto is_root = [](X509* certificate) { return (X509_get_extension_flags(certificate) & EXFLAG_SS) != 0; };
  X509* last = chain.back().get();
  const auto has_signed_last = [&](const Owned<X509>& authority) {
    return X509_check_issued(authority.get(), last) == X509_V_OK &&
           X509_verify(last, X509_get0_pubkey(authority.get())) == 1 &&
           extract_certificate_facts(*authority).ends > now;
  };
  for (size_t added = 0; added < kIntermediatesMax && !is_root(last); ++added) {
    const auto issuer = std::ranges::find_if(bundle, has_signed_last);
    if (issuer == bundle.end() || is_root(issuer->get())) return;
    last = issuer->get();
    SSL_CTX_add1_chain_cert(context, last);
  }
}

// Verifies the node's own certificate chain, and returns the expiry time of its CA.
Result<int64_t> verify_own_certificate(SSL_CTX* context, const TlsFileSet& files, int purpose, int64_t now) {
  X509* own = SSL_CTX_get0_certificate(context);
  STACK_OF(X509)* between = nullptr;
  SSL_CTX_get0_chain_certs(context, &between);
  const Owned<X509_STORE_CTX> check(X509_STORE_CTX_new());
  X509_STORE_CTX_init(check.get(), SSL_CTX_get_cert_store(context), own, between);
  X509_STORE_CTX_set_purpose(check.get(), purpose);
  X509_STORE_CTX_set_time(check.get(), 0, now);
  if (X509_verify_cert(check.get()) == 1) {
    const STACK_OF(X509)* chain = X509_STORE_CTX_get0_chain(check.get());
    return extract_certificate_facts(*sk_X509_value(chain, sk_X509_num(chain) - 1)).ends;
  }
  ERR_clear_error();
  const int error = X509_STORE_CTX_get_error(check.get());
  if (error == X509_V_ERR_INVALID_PURPOSE) {
    return unusable_pem_error(files.cert, purpose == X509_PURPOSE_SSL_SERVER
                                              ? "is not made for servers (its extended key usage lacks serverAuth)"
                                              : "cannot dial other nodes (its extended key usage lacks clientAuth)");
  }
  const std::string issuer = extract_certificate_facts(*own).issuer, bundle = config::visible(files.ca.path);
  if (error == X509_V_ERR_CERT_HAS_EXPIRED)
    return unusable_pem_error(files.cert, fmt::format("is from a CA that has expired in {}: {}", bundle, issuer));
  return unusable_pem_error(files.cert, fmt::format("is from an unknown CA, {}, which {} does not have ({})", issuer,
                                                    bundle, X509_verify_cert_error_string(error)));
}

}  // namespace

Result<TlsFileSet> read_tls_files(const config::TlsFiles& paths) {
  TlsFileSet files;
  CAIRN_TRY(files.cert, read_pem_file(paths.cert));
  CAIRN_TRY(files.key, read_pem_file(paths.key));
  CAIRN_TRY(files.ca, read_pem_file(paths.ca));
  return files;
}

TlsContext::TlsContext(TlsFileSet files, TlsRules rules)
    : files_(std::move(files)), rules_(std::move(rules)), native_(SSL_CTX_new(TLS_method())) {}

TlsContext::~TlsContext() { SSL_CTX_free(native_); }

Result<std::shared_ptr<const TlsContext>> TlsContext::make(TlsFileSet files, TlsRules rules, int64_t now) {
  const std::shared_ptr<TlsContext> context(new TlsContext(std::move(files), std::move(rules)));
  if (context->native_ == nullptr) return Error{ErrorCode::kIoError, "OpenSSL does not start: " + openssl_reason()};
  set_tls_protocol_options(context->native_, context->rules_);
  if (context->rules_.trusts_system) SSL_CTX_set_default_verify_paths(context->native_);
  if (!context->files_.ca.path.empty() && !context->rules_.bundle_only_for_chain)
    CAIRN_TRY_VOID(context->load_ca_bundle(now));
  if (!context->files_.cert.path.empty()) CAIRN_TRY_VOID(context->load_own_certificate(now));
  ERR_clear_error();
  return std::shared_ptr<const TlsContext>(context);
}

bool TlsContext::has_server_certificate_purpose() const {
  return X509_check_purpose(SSL_CTX_get0_certificate(native_), X509_PURPOSE_SSL_SERVER, 0) == 1;
}

Result<void> TlsContext::load_ca_bundle(int64_t now) {
  CAIRN_TRY(const Certificates bundle, parse_certificates(files_.ca));
  X509_STORE* store = SSL_CTX_get_cert_store(native_);
  // The bundle may contain an intermediate CA without its root.
  X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN);
  int64_t ends = 0;
  for (const Owned<X509>& authority : bundle) {
    ends = std::max(ends, extract_certificate_facts(*authority).ends);
    X509_STORE_add_cert(store, authority.get());
    if (rules_.node_names.empty()) SSL_CTX_add_client_CA(native_, authority.get());
  }
  authority_ends_ = ends;
  if (ends > now) return {};
  return Error{ErrorCode::kInvalidArgument, fmt::format("every CA in {} has expired, the last one on {}",
                                                        config::visible(files_.ca.path), format_utc_timestamp(ends))};
}

Result<void> TlsContext::load_own_certificate(int64_t now) {
  CAIRN_TRY(const Certificates chain, parse_certificates(files_.cert));
  CAIRN_TRY(const Owned<EVP_PKEY> key, parse_private_key(files_.key));
  X509& own = *chain.front();
  if (X509_check_private_key(&own, key.get()) != 1) {
    ERR_clear_error();
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the key in {} does not fit the certificate in {}", config::visible(files_.key.path),
                             config::visible(files_.cert.path))};
  }
  for (const Owned<X509>& link : chain) {
    const CertificateFacts facts = extract_certificate_facts(*link);
    if (facts.ends <= now)
      return unusable_pem_error(files_.cert,
                                fmt::format("({}) has expired on {}", facts.subject, format_utc_timestamp(facts.ends)));
    if (facts.begins > now) {
      return unusable_pem_error(files_.cert,
                                fmt::format("({}) is not valid before {}, and the clock here says {}", facts.subject,
                                            format_utc_timestamp(facts.begins), format_utc_timestamp(now)));
    }
    certificate_ends_ = std::min(facts.ends, certificate_ends_.value_or(facts.ends));
    const bool taken = link.get() == &own ? SSL_CTX_use_certificate(native_, &own) == 1 &&
                                                SSL_CTX_use_PrivateKey(native_, key.get()) == 1
                                          : SSL_CTX_add1_chain_cert(native_, link.get()) == 1;
    if (!taken) return unusable_pem_error(files_.cert, "is refused by OpenSSL: " + openssl_reason());
  }
  if (const auto bundle = parse_certificates(files_.ca)) add_intermediate_cas_to_chain(native_, chain, *bundle, now);
  const std::vector<std::string>& names = rules_.node_names;
  if (!names.empty() &&
      std::ranges::none_of(names, [&](const std::string& name) { return x509_matches_host(own, name); })) {
    return unusable_pem_error(files_.cert,
                              fmt::format("is not that of a node: it lacks the alternative name {}. `cairnd cert "
                                          "create-node` makes one, and peer.tls_names allows other names",
                                          fmt::join(names, " or ")));
  }
  if (!rules_.one_authority) return {};
  CAIRN_TRY(authority_ends_, verify_own_certificate(native_, files_, X509_PURPOSE_SSL_SERVER, now));
  if (!names.empty()) CAIRN_TRY_VOID(verify_own_certificate(native_, files_, X509_PURPOSE_SSL_CLIENT, now));
  return {};
}

}  // namespace cairn::server
