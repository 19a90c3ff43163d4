#include "server/tls/certificate.h"

#include <fcntl.h>
#include <fmt/chrono.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <ctime>

#include "config/text.h"
#include "server/tls/openssl.h"

namespace cairn::server {
namespace {

constexpr size_t kPemBytesMax = 4u << 20;
constexpr std::string_view kPemBegin = "-----BEGIN ", kPemEnd = "-----END ";

Error pem_file_error(const PemFile& file, std::string_view what) {
  return {ErrorCode::kInvalidArgument, fmt::format("{} {}", config::visible(file.path), what)};
}

size_t count_occurrences(std::string_view text, std::string_view part) {
  size_t times = 0;
  for (size_t at = text.find(part); at != std::string_view::npos; at = text.find(part, at + 1)) ++times;
  return times;
}

// Rejects a truncated PEM file, of which OpenSSL would silently use the complete blocks.
Result<void> check_not_truncated(const PemFile& file) {
  const std::string_view text = std::string_view(file.text).substr(0, file.text.find_last_not_of(" \t\r\n") + 1);
  if (text.empty()) return pem_file_error(file, "is empty: it may be half-written");
  const std::string_view last = text.substr(text.rfind('\n') + 1);
  const bool cut_line = kPemBegin.starts_with(last) || (last.starts_with(kPemEnd) && !last.ends_with("-----"));
  if (cut_line || count_occurrences(text, kPemBegin) != count_occurrences(text, kPemEnd))
    return pem_file_error(file, "ends in the middle of a PEM block: it is half-written");
  if (text.contains(kPemBegin)) return {};
  if (text.starts_with("\xFF\xFE") || text.starts_with("\xFE\xFF"))
    return pem_file_error(file, "is UTF-16: save it as UTF-8");
  return pem_file_error(file, text.starts_with("\x30\x82") || text.starts_with("\x30\x81")
                                  ? "is not PEM, and may be DER or PKCS#12: convert it with openssl"
                                  : "is not PEM: it has no line -----BEGIN");
}

Owned<BIO> make_memory_bio(const PemFile& file) {
  return Owned<BIO>(BIO_new_mem_buf(file.text.data(), static_cast<int>(file.text.size())));
}

int refuse_passphrase_prompt(char*, int, int, void*) { return -1; }  // OpenSSL would ask at the terminal

std::string_view bytes_of(const ASN1_STRING* text) {
  return {reinterpret_cast<const char*>(ASN1_STRING_get0_data(text)), static_cast<size_t>(ASN1_STRING_length(text))};
}

std::string format_x509_name(const X509_NAME* name) {
  const Owned<BIO> out(BIO_new(BIO_s_mem()));
  X509_NAME_print_ex(out.get(), name, 0, XN_FLAG_RFC2253 & ~static_cast<unsigned long>(ASN1_STRFLGS_ESC_MSB));
  char* data = nullptr;
  const long size = BIO_get_mem_data(out.get(), &data);
  return config::visible({data, static_cast<size_t>(size)});
}

std::string format_ip_address_bytes(std::string_view bytes) {
  std::vector<unsigned> parts;
  const size_t width = bytes.size() == 4 ? 1 : 2;
  for (size_t i = 0; i + width <= bytes.size(); i += width) {
    const unsigned first = static_cast<unsigned char>(bytes[i]);
    parts.push_back(width == 1 ? first : first << 8U | static_cast<unsigned char>(bytes[i + 1]));
  }
  return width == 1 ? fmt::format("{}", fmt::join(parts, ".")) : fmt::format("{:x}", fmt::join(parts, ":"));
}

int64_t asn1_time_to_unix_seconds(const ASN1_TIME* time) {
  std::tm parts{};
  return ASN1_TIME_to_tm(time, &parts) == 1 ? ::timegm(&parts) : 0;
}

}  // namespace

Result<PemFile> read_pem_file(const std::string& path) {
  PemFile file{path, {}};
  if (path.empty()) return file;
  const int fd = ::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
  std::array<char, 8192> space{};
  ssize_t got = fd < 0 ? -1 : 0;
  while (fd >= 0 && file.text.size() <= kPemBytesMax && (got = ::read(fd, space.data(), space.size())) > 0)
    file.text.append(space.data(), static_cast<size_t>(got));
  const int error = errno;
  if (fd >= 0) ::close(fd);
  if (got < 0) return pem_file_error(file, std::string("cannot be read: ") + std::strerror(error));
  if (file.text.size() > kPemBytesMax)
    return pem_file_error(file, "is above 4 MiB, so it is no certificate and no key");
  return file;
}

Result<Certificates> parse_certificates(const PemFile& file) {
  CAIRN_TRY_VOID(check_not_truncated(file));
  const size_t blocks = count_occurrences(file.text, "-----BEGIN CERTIFICATE-----");
  if (blocks == 0)
    return pem_file_error(
        file, file.text.contains("PRIVATE KEY-----") ? "has a key, but no certificate" : "has no certificate");
  const Owned<BIO> in = make_memory_bio(file);
  Certificates all;
  while (all.size() < blocks) {
    all.emplace_back(PEM_read_bio_X509(in.get(), nullptr, refuse_passphrase_prompt, nullptr));
    if (!all.back())
      return pem_file_error(file, fmt::format("is corrupt in certificate {}: {}", all.size(), openssl_reason()));
  }
  return all;
}

Result<Owned<EVP_PKEY>> parse_private_key(const PemFile& file) {
  CAIRN_TRY_VOID(check_not_truncated(file));
  if (!file.text.contains("PRIVATE KEY-----"))
    return pem_file_error(
        file, file.text.contains("CERTIFICATE-----") ? "has a certificate, but no key" : "has no private key");
  if (file.text.contains("-----BEGIN ENCRYPTED") || file.text.contains("Proc-Type: 4,ENCRYPTED"))
    return pem_file_error(file, "needs a passphrase: write the key without one, by `openssl pkey`");
  Owned<EVP_PKEY> key(PEM_read_bio_PrivateKey(make_memory_bio(file).get(), nullptr, refuse_passphrase_prompt, nullptr));
  if (!key) return pem_file_error(file, "is corrupt: " + openssl_reason());
  ERR_clear_error();
  return key;
}

CertificateFacts extract_certificate_facts(X509& certificate) {
  CertificateFacts facts;
  facts.subject = format_x509_name(X509_get_subject_name(&certificate));
  facts.issuer = format_x509_name(X509_get_issuer_name(&certificate));
  facts.begins = asn1_time_to_unix_seconds(X509_get0_notBefore(&certificate));
  facts.ends = asn1_time_to_unix_seconds(X509_get0_notAfter(&certificate));
  facts.authority = X509_check_ca(&certificate) != 0;
  const Owned<GENERAL_NAMES> names(
      static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(&certificate, NID_subject_alt_name, nullptr, nullptr)));
  for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i) {
    const GENERAL_NAME* name = sk_GENERAL_NAME_value(names.get(), i);
    if (name->type == GEN_DNS) facts.names.push_back(config::visible(bytes_of(name->d.dNSName)));
    if (name->type == GEN_IPADD) facts.names.push_back(format_ip_address_bytes(bytes_of(name->d.iPAddress)));
  }
  return facts;
}

Result<std::string> common_name_of(X509& certificate) {
  const X509_NAME* subject = X509_get_subject_name(&certificate);
  const int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
  if (at < 0 || X509_NAME_get_index_by_NID(subject, NID_commonName, at) >= 0) return std::string();
  unsigned char* utf8 = nullptr;
  const int size = ASN1_STRING_to_UTF8(&utf8, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
  if (size < 0) return Error{ErrorCode::kInvalidArgument, "has a common name that is no text"};
  std::string name(reinterpret_cast<const char*>(utf8), static_cast<size_t>(size));
  OPENSSL_free(utf8);
  if (config::visible(name) == name) return name;
  return Error{ErrorCode::kInvalidArgument, "has a zero byte or another control character in its common name"};
}

bool x509_matches_host(X509& certificate, const std::string& host) {
  if (host.empty() || host.starts_with('.')) return false;  // OpenSSL would match a leading dot against any subdomain.
  constexpr unsigned kFlags = X509_CHECK_FLAG_NEVER_CHECK_SUBJECT | X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS;
  const int as_address = X509_check_ip_asc(&certificate, host.c_str(), 0);
  if (as_address >= 0) return as_address == 1;
  return X509_check_host(&certificate, host.data(), host.size(), kFlags, nullptr) == 1;
}

Result<std::vector<CertificateFacts>> describe_pem_certificates(const PemFile& file) {
  CAIRN_TRY(const Certificates certificates, parse_certificates(file));
  std::vector<CertificateFacts> all;
  for (const Owned<X509>& certificate : certificates) all.push_back(extract_certificate_facts(*certificate));
  return all;
}

Result<bool> certificate_names_host(const PemFile& file, const std::string& host) {
  CAIRN_TRY(const Certificates certificates, parse_certificates(file));
  return x509_matches_host(*certificates.front(), host);
}

std::string format_utc_timestamp(int64_t seconds) {
  return fmt::format("{:%F %T} UTC", fmt::gmtime(static_cast<std::time_t>(seconds)));
}

}  // namespace cairn::server
