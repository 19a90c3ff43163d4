#include "server/tls/authority.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <openssl/rand.h>

#include <algorithm>
#include <functional>

#include "config/text.h"
#include "server/tls/openssl.h"

namespace cairn::server {
namespace {

constexpr int kSerialBits = 127;

// Each is a NID and a value in OpenSSL's configuration syntax.
using Extensions = std::vector<std::pair<int, std::string>>;

struct Signer {
  X509* certificate = nullptr;  // Null for a self-signed certificate.
  EVP_PKEY* key = nullptr;
};

std::string capture_bio_output(const std::function<int(BIO*)>& write) {
  const Owned<BIO> out(BIO_new(BIO_s_mem()));
  char* data = nullptr;
  const long size = write(out.get()) == 1 ? BIO_get_mem_data(out.get(), &data) : 0;
  return {data, data + size};
}

Result<KeyPair> generate_key_and_certificate(const std::string& name, Validity validity, const Extensions& extensions,
                                             Signer signer) {
  const Owned<EVP_PKEY> key(EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256"));
  const Owned<X509> owner(X509_new());
  const Owned<BIGNUM> serial(BN_new());
  X509* made = owner.get();
  if (signer.certificate == nullptr) signer = {made, key.get()};
  bool good = key && owner && serial && X509_set_version(made, X509_VERSION_3) == 1 &&
              BN_rand(serial.get(), kSerialBits, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1 &&
              BN_to_ASN1_INTEGER(serial.get(), X509_get_serialNumber(made)) != nullptr &&
              ASN1_TIME_set(X509_getm_notBefore(made), validity.begins) != nullptr &&
              ASN1_TIME_set(X509_getm_notAfter(made), validity.ends) != nullptr &&
              X509_NAME_add_entry_by_NID(X509_get_subject_name(made), NID_commonName, MBSTRING_UTF8,
                                         reinterpret_cast<const unsigned char*>(name.data()),
                                         static_cast<int>(name.size()), -1, 0) == 1 &&
              X509_set_issuer_name(made, X509_get_subject_name(signer.certificate)) == 1 &&
              X509_set_pubkey(made, key.get()) == 1;
  X509V3_CTX context;
  X509V3_set_ctx(&context, signer.certificate, made, nullptr, nullptr, 0);
  for (const auto& [kind, value] : extensions) {
    const Owned<X509_EXTENSION> extension(good ? X509V3_EXT_conf_nid(nullptr, &context, kind, value.c_str()) : nullptr);
    good = extension && X509_add_ext(made, extension.get(), -1) == 1;
  }
  if (!good || X509_sign(made, signer.key, EVP_sha256()) <= 0)
    return Error{ErrorCode::kInvalidArgument, "the certificate cannot be made: " + openssl_reason()};
  return KeyPair{capture_bio_output([&](BIO* out) { return PEM_write_bio_X509(out, made); }),
                 capture_bio_output([&](BIO* out) {
                   return PEM_write_bio_PrivateKey(out, key.get(), nullptr, nullptr, 0, nullptr, nullptr);
                 })};
}

Result<std::string> format_subject_alt_names(const std::vector<std::string>& hosts) {
  constexpr std::string_view kOfNames = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_";
  std::vector<std::string> names;
  for (const std::string& host : hosts) {
    ASN1_OCTET_STRING* address = host.contains(' ') ? nullptr : a2i_IPADDRESS(host.c_str());
    const bool is_address = address != nullptr;
    ASN1_OCTET_STRING_free(address);
    const std::string_view name = std::string_view(host).substr(host.starts_with("*.") ? 2 : 0);
    const bool is_name = name.find_first_not_of(kOfNames) == std::string_view::npos && !name.starts_with('.') &&
                         name.find_first_not_of("0123456789.") != std::string_view::npos;
    if (!is_address && !is_name) {
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("'{}' is no host: write a name or an address, without a port", config::visible(host))};
    }
    const std::string entry = (is_address ? "IP:" : "DNS:") + host;
    if (std::ranges::find(names, entry) == names.end()) names.push_back(entry);
  }
  return fmt::format("{}", fmt::join(names, ","));
}

}  // namespace

Result<KeyPair> generate_self_signed_ca(Validity validity) {
  uint32_t mark = 0;
  RAND_bytes(reinterpret_cast<unsigned char*>(&mark), sizeof mark);
  return generate_key_and_certificate(fmt::format("Cairn CA {:08x}", mark), validity,
                                      {{NID_basic_constraints, "critical,CA:TRUE,pathlen:0"},
                                       {NID_key_usage, "critical,keyCertSign,cRLSign"},
                                       {NID_subject_key_identifier, "hash"}},
                                      {});
}

Result<KeyPair> issue_certificate(const PemFile& bundle, const PemFile& key, const CertificateOrder& order) {
  CAIRN_TRY(const Certificates authorities, parse_certificates(bundle));
  CAIRN_TRY(const Owned<EVP_PKEY> signing, parse_private_key(key));
  const auto authority = std::ranges::find_if(
      authorities, [&](const Owned<X509>& one) { return X509_check_private_key(one.get(), signing.get()) == 1; });
  ERR_clear_error();
  if (authority == authorities.end()) {
    return Error{ErrorCode::kInvalidArgument, fmt::format("the key in {} does not belong to any CA in {}",
                                                          config::visible(key.path), config::visible(bundle.path))};
  }
  Extensions extensions{{NID_basic_constraints, "critical,CA:FALSE"},
                        {NID_key_usage, "critical,digitalSignature"},
                        {NID_ext_key_usage, order.hosts.empty() ? "clientAuth" : "serverAuth,clientAuth"},
                        {NID_subject_key_identifier, "hash"},
                        {NID_authority_key_identifier, "keyid,issuer"}};
  CAIRN_TRY(const std::string names, format_subject_alt_names(order.hosts));
  if (!names.empty()) extensions.emplace_back(NID_subject_alt_name, names);
  const Validity validity{order.validity.begins,
                          std::min(order.validity.ends, extract_certificate_facts(**authority).ends)};
  return generate_key_and_certificate(order.common_name, validity, extensions, {authority->get(), signing.get()});
}

}  // namespace cairn::server
