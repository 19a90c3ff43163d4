#include "server/tls/certs_folder.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>

#include "config/text.h"
#include "server/tls/authority.h"

namespace cairn::server {
namespace {

namespace fs = std::filesystem;

// Certificates are backdated by this many seconds, for machines whose clocks are behind.
constexpr int64_t kClockSlack = 3600;
constexpr size_t kCommonNameMax = 64;

Error certificate_request_error(std::string text) { return {ErrorCode::kInvalidArgument, std::move(text)}; }

bool cert_path_exists(const fs::path& path) {
  std::error_code ignored;
  return fs::exists(path, ignored);
}

// A file that root writes belongs to the account that has to read it: the owner of the file that it replaces, unless
// that is root, and else the owner of the folder.
bool set_owner_and_mode(int fd, const fs::path& path, const fs::path& folder, bool secret) {
  struct stat model {};
  const bool replaces = ::lstat(path.c_str(), &model) == 0 && S_ISREG(model.st_mode);
  const mode_t of_group = replaces ? model.st_mode & S_IRGRP : 0;
  if (::geteuid() != 0) return ::fchmod(fd, secret ? 0600 : 0644) == 0;
  const bool was_given = replaces && (model.st_uid != 0 || model.st_gid != 0);
  return (was_given || ::stat(folder.c_str(), &model) == 0) && ::fchown(fd, model.st_uid, model.st_gid) == 0 &&
         ::fchmod(fd, !secret     ? 0644
                      : was_given ? 0600 | of_group
                                  : 0600) == 0;
}

Result<void> write_pem_file_atomically(const fs::path& path, const std::string& text, bool secret) {
  const fs::path folder = fs::absolute(path).parent_path();
  std::error_code error;
  fs::create_directories(folder, error);
  std::string fresh = path.string() + ".XXXXXX";
  const int fd = error ? -1 : ::mkostemp(fresh.data(), O_CLOEXEC);
  const bool good = fd >= 0 && set_owner_and_mode(fd, path, folder, secret) &&
                    ::write(fd, text.data(), text.size()) == static_cast<ssize_t>(text.size()) && ::fsync(fd) == 0 &&
                    ::rename(fresh.c_str(), path.c_str()) == 0;
  const std::string why = error ? error.message() : std::strerror(errno);
  if (fd >= 0) ::close(fd);
  if (good) return {};
  if (fd >= 0) ::unlink(fresh.c_str());
  return Error{ErrorCode::kIoError, fmt::format("{} cannot be written: {}", path.string(), why)};
}

Result<void> check_ca_key_outside_folder(const CertsFolder& folder) {
  if (folder.dir.empty() || folder.ca_key.empty())
    return certificate_request_error("--certs-dir and --ca-key must not be empty");
  std::error_code ignored;
  const fs::path way = fs::weakly_canonical(fs::absolute(folder.ca_key), ignored)
                           .lexically_relative(fs::weakly_canonical(fs::absolute(folder.dir), ignored));
  if (way.empty() || *way.begin() == "..") return {};
  return certificate_request_error(fmt::format("the CA's key {} must be outside {}: that folder goes to the nodes",
                                               folder.ca_key.string(), folder.dir.string()));
}

Result<CertsFolder::Written> issue_and_write_certificate(const CertsFolder& folder, const std::string& stem,
                                                         const CertificateOrder& order) {
  CAIRN_TRY_VOID(check_ca_key_outside_folder(folder));
  const fs::path certificate = folder.dir / (stem + ".crt"), key = folder.dir / (stem + ".key");
  for (const fs::path& path : {certificate, key}) {
    if (!folder.overwrite && cert_path_exists(path))
      return certificate_request_error(path.string() + " exists already; --overwrite replaces it");
  }
  for (const fs::path& path : {folder.dir / kBundleFile, folder.ca_key}) {
    if (cert_path_exists(path)) continue;
    return certificate_request_error(
        path.string() + " does not exist: `cairnd cert create-ca` creates a CA, and --certs-dir and --ca-key name one");
  }
  CAIRN_TRY(const PemFile bundle, read_pem_file(folder.dir / kBundleFile));
  CAIRN_TRY(const PemFile signing, read_pem_file(folder.ca_key));
  CAIRN_TRY(const KeyPair pair, issue_certificate(bundle, signing, order));
  CAIRN_TRY(const auto made, describe_pem_certificates({certificate, pair.certificate}));
  if (made.front().ends <= folder.now) {
    return certificate_request_error(
        fmt::format("the CA of {} has expired on {}: `cairnd cert create-ca` makes a new one", folder.ca_key.string(),
                    format_utc_timestamp(made.front().ends)));
  }
  CAIRN_TRY_VOID(write_pem_file_atomically(key, pair.key, true));
  CAIRN_TRY_VOID(write_pem_file_atomically(certificate, pair.certificate, false));
  return CertsFolder::Written{certificate, key};
}

}  // namespace

Result<CertsFolder::Written> CertsFolder::create_ca_and_extend_bundle(int64_t lifetime) const {
  CAIRN_TRY_VOID(check_ca_key_outside_folder(*this));
  if (!overwrite && cert_path_exists(ca_key)) {
    return certificate_request_error(
        ca_key.string() + " exists already. Name another --ca-key for an additional CA; --overwrite replaces this key");
  }
  const fs::path path = dir / kBundleFile;
  PemFile bundle;
  if (cert_path_exists(path)) {
    CAIRN_TRY(bundle, read_pem_file(path));
    CAIRN_TRY_VOID(describe_pem_certificates(bundle));
    if (!bundle.text.ends_with('\n')) bundle.text += '\n';
  }
  CAIRN_TRY(const KeyPair pair, generate_self_signed_ca({now - kClockSlack, now + lifetime}));
  CAIRN_TRY_VOID(write_pem_file_atomically(path, bundle.text + pair.certificate, false));
  CAIRN_TRY_VOID(write_pem_file_atomically(ca_key, pair.key, true));
  return Written{path, ca_key};
}

Result<CertsFolder::Written> CertsFolder::create_node_certificate(std::vector<std::string> hosts,
                                                                  int64_t lifetime) const {
  for (std::string& host : hosts) {
    if (host.size() > 2 && host.front() == '[' && host.back() == ']') host = host.substr(1, host.size() - 2);
  }
  hosts.insert(hosts.end(), {"localhost", "127.0.0.1", "::1", std::string(kNodeCertificateName)});
  return issue_and_write_certificate(
      *this, "node", {std::string(kNodeCertificateName), std::move(hosts), {now - kClockSlack, now + lifetime}});
}

Result<CertsFolder::Written> CertsFolder::create_client_certificate(const std::string& user, int64_t lifetime) const {
  if (user.empty() || user.size() > kCommonNameMax || user.find_first_of("/ ") != std::string::npos ||
      config::visible(user) != user)
    return certificate_request_error("the name of a user has 1 to 64 bytes, and no blank, slash or control character");
  return issue_and_write_certificate(*this, "client." + user, {user, {}, {now - kClockSlack, now + lifetime}});
}

Result<CertsFolder::Written> CertsFolder::create_missing_certificates(std::vector<std::string> hosts,
                                                                      int64_t lifetime) const {
  Written written;
  if (!cert_path_exists(dir / kBundleFile)) {
    if (cert_path_exists(ca_key))
      return certificate_request_error(
          fmt::format("{} is there, but not its certificate: copy ca.crt into {}", ca_key.string(), dir.string()));
    CAIRN_TRY(written, create_ca_and_extend_bundle(kAuthorityLifetime));
  }
  if (!overwrite && cert_path_exists(dir / kNodeCertificateFile)) return written;
  CAIRN_TRY(const Written node, create_node_certificate(std::move(hosts), lifetime));
  written.insert(written.end(), node.begin(), node.end());
  return written;
}

}  // namespace cairn::server
