#include "server/cli/source_options.h"

#include "config/node_config.h"
#include "server/cli/operator/admin_client.h"

namespace cairn::server {

std::vector<CliArgument> redis_source_cli_options() {
  return {{"--from", "URL", "a running source in place of a file: redis://[USER@]HOST:PORT, or rediss:// for TLS"},
          {"--from-password-file", "FILE",
           "file whose first line is the source's password; default: CAIRN_SOURCE_PASSWORD"},
          {"--from-cacert", "FILE", "trust these CAs for the source; default: the system's"},
          {"--from-cert", "FILE", "present this certificate to the source"},
          {"--from-key", "FILE", "the private key of --from-cert (that file, with the ending .key)"},
          {"--spool", "DIR", "keep what the source sends here; default: cairn-spool"}};
}

Result<transfer::SourceAccess> source_access_from_options(const CliInput& input, uint64_t timeout_s) {
  const auto wrong = [](std::string why) { return Error{ErrorCode::kInvalidArgument, std::move(why)}; };
  const std::string url = input.text("--from");
  const bool secure = url.starts_with("rediss://");
  std::string rest = secure || url.starts_with("redis://") ? url.substr(url.find("//") + 2) : "";
  transfer::SourceAccess access;
  access.patience_s = timeout_s;
  if (const size_t at = rest.rfind('@'); at != std::string::npos) {
    access.user = rest.substr(0, at);
    rest.erase(0, at + 1);
  }
  if (access.user.contains(':'))
    return wrong("--from takes no password, for others can see it. Use CAIRN_SOURCE_PASSWORD or --from-password-file");
  access.address = rest.contains(':') && !rest.ends_with(']') ? rest : rest + ":6379";
  if (rest.empty() || rest.contains('/') || !config::is_address(access.address))
    return wrong("--from takes redis://[USER@]HOST:PORT or rediss://[USER@]HOST:PORT, without a database");
  if (input.has("--from-password-file")) {
    CAIRN_TRY(access.password, read_password_file(input.text("--from-password-file")));
  } else if (const char* variable = std::getenv("CAIRN_SOURCE_PASSWORD")) {
    access.password = variable;
  }
  if (!access.user.empty() && access.password.empty())
    return wrong("the user in --from needs CAIRN_SOURCE_PASSWORD or --from-password-file");
  CliInput of_tls;
  for (const std::string name : {"-cacert", "-cert", "-key"}) {
    if (input.has("--from" + name)) of_tls.given["-" + name] = {input.text("--from" + name)};
  }
  if (!secure && !of_tls.given.empty()) return wrong("--from-cacert, --from-cert and --from-key go with rediss://");
  if (secure) {
    CAIRN_TRY(access.tls, tls_context_from_options(of_tls));
  }
  return access;
}

}  // namespace cairn::server
