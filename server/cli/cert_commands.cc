#include "server/cli/cert_commands.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <ctime>

#include "base/units.h"
#include "config/node_config.h"
#include "server/cli/operator/operator_call.h"
#include "server/cli/parts/terminal_text.h"
#include "server/cluster/wire/address.h"
#include "server/daemon/daemon.h"
#include "server/daemon/live_config.h"
#include "server/net/own_addresses.h"
#include "server/tls/certs_folder.h"
#include "server/tls/tls_context.h"

namespace cairn::server {
namespace {

using Path = std::filesystem::path;
using Written = CertsFolder::Written;

constexpr int64_t kLifetimeMax = 36500 * CertsFolder::kDay;

CertsFolder certs_folder_from_options(const CliInput& input, const Path& base_dir = {}) {
  return {input.text("--certs-dir", (base_dir / "certs").string()),
          input.text("--ca-key", (base_dir / "ca.key").string()), std::time(nullptr), input.has("--overwrite")};
}

Result<int64_t> parse_lifetime_seconds(const CliInput& input, int64_t default_seconds) {
  if (!input.has("--lifetime")) return default_seconds;
  const std::string text = input.text("--lifetime");
  const auto seconds = static_cast<int64_t>(parse_duration(text).value_or(0) / kSecond);
  if (seconds >= 1 && seconds <= kLifetimeMax) return seconds;
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("--lifetime takes a time from 1s to 36500d, such as 90d or 12h, not '{}'", text)};
}

std::vector<std::string> host_arguments(const CliInput& input) {
  return input.has("host") ? input.given.at("host") : std::vector<std::string>();
}

Result<void> print_written_files(const Written& written) {
  for (size_t i = 0; i + 1 < written.size(); i += 2) {
    CAIRN_TRY(const PemFile file, read_pem_file(written[i]));
    CAIRN_TRY(const auto certificates, describe_pem_certificates(file));
    fmt::print("{}\n",
               terminal_text(fmt::format("wrote {} and {}, valid until {}", written[i].string(),
                                         written[i + 1].string(), format_utc_timestamp(certificates.back().ends))));
  }
  return {};
}

CliCommand make_cert_cli_command(std::string_view name, std::string_view summary, std::vector<CliArgument> arguments,
                                 std::function<Result<void>(const CliInput&)> run) {
  return {name, summary, std::move(arguments), false, [run = std::move(run)](const CliInput& input) {
            const Result<void> done = run(input);
            return done ? kExitClean : print_error_and_get_exit_code(done.error());
          }};
}

using Create = std::function<Result<Written>(const CliInput&, const CertsFolder&, int64_t lifetime)>;
std::function<Result<void>(const CliInput&)> creating(int64_t usual_lifetime, Create create) {
  return [usual_lifetime, create = std::move(create)](const CliInput& input) -> Result<void> {
    CAIRN_TRY(const int64_t lifetime, parse_lifetime_seconds(input, usual_lifetime));
    CAIRN_TRY(const Written written, create(input, certs_folder_from_options(input), lifetime));
    return print_written_files(written);
  };
}

// ---- cert list ----

// Loads the certificate and its key as a node or client would. The check is skipped if this user may not read the key.
Result<void> check_certificate_and_key(const Path& certificate, int64_t now) {
  const Path key = Path(certificate).replace_extension(".key"), bundle = certificate.parent_path() / kBundleFile;
  if (certificate == bundle || ::access(key.c_str(), R_OK) != 0) return {};
  CAIRN_TRY(TlsFileSet files, read_tls_files({certificate, key, bundle}));
  CAIRN_TRY_VOID(
      TlsContext::make(std::move(files), {.one_authority = certificate.filename() == kNodeCertificateFile}, now));
  return {};
}

Result<void> add_certificate_rows(const Path& path, int64_t now, TextRows& rows) {
  CAIRN_TRY(const PemFile file, read_pem_file(path));
  CAIRN_TRY(const auto certificates, describe_pem_certificates(file));
  for (const CertificateFacts& facts : certificates) {
    rows.push_back({path.filename(), facts.subject, facts.subject == facts.issuer ? "-" : facts.issuer,
                    format_utc_timestamp(facts.ends),
                    facts.ends <= now ? "expired" : std::to_string((facts.ends - now) / CertsFolder::kDay),
                    facts.names.empty() ? "-" : fmt::format("{}", fmt::join(facts.names, ", "))});
  }
  return check_certificate_and_key(path, now);
}

Result<void> list_certificates(const CliInput& input) {
  const CertsFolder folder = certs_folder_from_options(input);
  std::error_code error;
  std::vector<Path> paths;
  for (const auto& entry : std::filesystem::directory_iterator(folder.dir, error)) {
    if (entry.path().extension() == ".crt") paths.push_back(entry.path());
  }
  if (paths.empty()) {
    return Error{ErrorCode::kInvalidArgument, fmt::format("{}: {}; --certs-dir names the folder", folder.dir.string(),
                                                          error ? error.message() : "it has no certificates")};
  }
  std::ranges::sort(paths);
  TextRows rows{{"FILE", "SUBJECT", "ISSUER", "ENDS", "DAYS", "NAMES"}};
  std::vector<std::string> faults;
  for (const Path& path : paths) {
    if (const auto added = add_certificate_rows(path, folder.now, rows); !added)
      faults.push_back(added.error().message);
  }
  fmt::print("{}", format_aligned_columns(std::move(rows)));
  std::fflush(stdout);
  if (faults.empty()) return {};
  return Error{ErrorCode::kCorruption, fmt::format("{}", fmt::join(faults, "; "))};
}

// ---- cert enable ----

Result<void> check_certificate_covers_hosts(const Path& certificate, const std::vector<std::string>& hosts) {
  CAIRN_TRY(const PemFile file, read_pem_file(certificate));
  for (const std::string& host : hosts) {
    const bool bracketed = host.starts_with('[') && host.ends_with(']');
    if (certificate_names_host(file, bracketed ? host.substr(1, host.size() - 2) : host).value_or(false)) continue;
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("{} does not name {}; --overwrite replaces it", certificate.string(), host)};
  }
  return {};
}

// The service has to read the key. It runs as the owner of its data, or, before it has any, of its configuration.
Result<void> chown_to_service_account(const Path& dir, const std::string& data_dir, const Path& file) {
  struct stat data {};
  if (::geteuid() != 0) return {};
  if (::stat(data_dir.c_str(), &data) != 0 && (::stat(file.c_str(), &data) != 0 || data.st_uid == 0)) {
    fmt::print("{}\n",
               terminal_text(fmt::format("only root reads the key: give {} to the account of the node", dir.string())));
    return {};
  }
  for (const Path& path : {dir, dir / kBundleFile, dir / kNodeCertificateFile, dir / kNodeKeyFile}) {
    if (::lchown(path.c_str(), data.st_uid, data.st_gid) != 0)
      return Error{ErrorCode::kIoError, fmt::format("{} cannot be given to the owner of {}", path.string(), data_dir)};
  }
  return {};
}

Result<void> enable_tls_in_config_file(const CliInput& input) {
  const Path file = std::filesystem::absolute(input.text("--config"));
  // The secrets may come from the environment of a service.
  const config::LoadRequest request{file, {{"insecure", "true"}}, {}, own_host()};
  CAIRN_TRY(config::NodeConfig config, config::load(request));
  const CertsFolder folder = certs_folder_from_options(input, file.parent_path());
  std::vector<std::string> hosts = host_arguments(input);
  for (const std::string& address :
       {config.client_advertise, config.client_tls_advertise, config.internal.advertise, config.admin_advertise}) {
    if (!address.empty() && !config::is_wildcard(address)) hosts.push_back(split_address(address).first);
  }
  std::ranges::copy(config::items_of(config.admin_hosts), std::back_inserter(hosts));

  const std::string dir = std::filesystem::absolute(folder.dir).lexically_normal();
  ConfigValues changes{{"tls.dir", dir}, {"peer.tls", "require"}, {"admin.tls", "require"}};
  if (!config.has_tls_port()) {
    changes.insert(changes.end(), {{"client.tls_listen", config.client_listen}, {"client.listen", "off"}});
    if (config.origins.at("client.advertise") != "default")
      changes.emplace_back("client.tls_advertise", config.client_advertise);
  }
  changes.insert(changes.end(), input.settings.begin(), input.settings.end());
  for (const auto& [key, value] : changes) CAIRN_TRY_VOID(config::set_key(config, key, value, "flag --" + key));
  CAIRN_TRY_VOID(config::validate(config));
  for (const auto& [key, value] : changes) config.origins[key] = config::kRuntime;

  CAIRN_TRY(const int64_t lifetime, parse_lifetime_seconds(input, CertsFolder::kLifetime));
  CAIRN_TRY(const Written written, folder.create_missing_certificates(std::move(hosts), lifetime));
  CAIRN_TRY_VOID(print_written_files(written));
  CAIRN_TRY_VOID(check_certificate_and_key(folder.dir / kNodeCertificateFile, folder.now));
  CAIRN_TRY_VOID(check_certificate_covers_hosts(folder.dir / kNodeCertificateFile, host_arguments(input)));
  CAIRN_TRY_VOID(chown_to_service_account(folder.dir, config.data_dir, file));
  CAIRN_TRY_VOID(LiveConfig(std::move(config), request, {}).rewrite());
  fmt::print("{}\n", terminal_text(fmt::format("{} has TLS now, from the next start on. Clients need {}", file.string(),
                                               (Path(dir) / kBundleFile).string())));
  return {};
}

}  // namespace

void add_cert_commands(CliTable& table) {
  const CliArgument dir{"--certs-dir", "DIR", "the folder of the certificates (./certs)"};
  const auto with_options = [&](std::vector<CliArgument> arguments, std::string_view lifetime) {
    arguments.insert(arguments.end(), {dir,
                                       {"--ca-key", "FILE", "the CA's key, outside of that folder (./ca.key)"},
                                       {"--lifetime", "TIME", lifetime},
                                       {"--overwrite", "", "replace files that exist"}});
    return arguments;
  };
  constexpr std::string_view kYear = "such as 90d or 12h (365d)";
  const CliArgument hosts{"host", "HOST", "names and addresses by which clients reach the node; loopback is added",
                          false, true};
  table.push_back({.name = "cert", .summary = "create and show certificates for TLS"});
  table.push_back(make_cert_cli_command(
      "cert create-ca", "create a CA; an additional one is appended to ca.crt",
      with_options({}, "such as 90d or 12h (3650d)"),
      creating(CertsFolder::kAuthorityLifetime, [](const CliInput&, const CertsFolder& folder, int64_t lifetime) {
        return folder.create_ca_and_extend_bundle(lifetime);
      })));
  table.push_back(make_cert_cli_command(
      "cert create-node", "create node.crt and node.key", with_options({hosts}, kYear),
      creating(CertsFolder::kLifetime, [](const CliInput& input, const CertsFolder& folder, int64_t lifetime) {
        return folder.create_node_certificate(host_arguments(input), lifetime);
      })));
  table.push_back(make_cert_cli_command(
      "cert create-client", "create client.USER.crt and client.USER.key",
      with_options({{"user", "USER", "the common name of the certificate", true}}, kYear),
      creating(CertsFolder::kLifetime, [](const CliInput& input, const CertsFolder& folder, int64_t lifetime) {
        return folder.create_client_certificate(input.text("user"), lifetime);
      })));
  table.push_back(make_cert_cli_command("cert list", "show the certificates of a folder; exit code 1 if one is bad",
                                        {dir}, list_certificates));
  table.push_back(
      make_cert_cli_command("cert enable", "turn TLS on in a node's file, and create the certificates that it lacks",
                            {hosts,
                             {"--config", "FILE", "YAML file", true},
                             {"--certs-dir", "DIR", "the folder of the certificates (certs, next to the file)"},
                             {"--ca-key", "FILE", "the CA's key (ca.key, next to the file)"},
                             {"--lifetime", "TIME", kYear},
                             {"--overwrite", "", "replace the node's certificate"}},
                            enable_tls_in_config_file));
  table.back().takes_settings = true;
}

}  // namespace cairn::server
