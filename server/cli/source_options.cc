#include "server/cli/source_options.h"

#include <sys/socket.h>

#include "config/node_config.h"
#include "server/cli/operator/admin_client.h"
#include "server/cli/parts/blocking_stream.h"
#include "server/cluster/wire/address.h"
#include "server/tls/tls_stream.h"

namespace cairn::server {
namespace {
constexpr int kDialS = 5;

class SourceWire final : public transfer::Wire {
 public:
  static Result<std::unique_ptr<Wire>> dial(const std::string& address, const std::shared_ptr<const TlsContext>& tls) {
    const auto fd = connect_to(address, kDialS);
    if (!fd)
      return Error{ErrorCode::kUnavailable,
                   fd.error() == NoConnection::kUnknownHost ? "the host is not known" : "no answer"};
    auto wire =
        std::make_unique<SourceWire>(*fd, tls ? TlsStream::connect(tls, {split_address(address).first}) : nullptr);
    if (!wire->stream_.shake()) return wire->ended();
    const timeval limit{0, kWaitMs * 1000};
    ::setsockopt(*fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    return std::unique_ptr<Wire>(std::move(wire));
  }
  SourceWire(int fd, std::unique_ptr<TlsStream> tls) : stream_(fd, std::move(tls)) {}

  bool send(std::string_view bytes) override { return stream_.send(bytes); }
  Result<size_t> receive(std::span<char> space) override {
    const size_t got = stream_.receive(space);
    return got > 0 || stream_.timed_out() ? Result<size_t>(got) : ended();
  }

 private:
  Error ended() const {
    return {ErrorCode::kUnavailable, stream_.failure().empty() ? "it has hung up" : stream_.failure()};
  }
  BlockingStream stream_;
};
}  // namespace

std::vector<CliArgument> source_options() {
  return {{"--from", "URL", "a running source in place of a file: redis://[USER@]HOST:PORT, or rediss:// for TLS"},
          {"--from-password-file", "FILE", "its first line is the source's password; default: CAIRN_SOURCE_PASSWORD"},
          {"--from-cacert", "FILE", "trust these authorities at the source; default: those of the machine"},
          {"--from-cert", "FILE", "show this certificate to the source"},
          {"--from-key", "FILE", "the private key of --from-cert (that file, with the ending .key)"},
          {"--spool", "DIR", "keep what the source sends here; default: cairn-spool"}};
}

Result<transfer::SourceAccess> source_of_options(const CliInput& input, uint64_t patience_s) {
  const auto wrong = [](std::string why) { return Error{ErrorCode::kInvalidArgument, std::move(why)}; };
  const std::string url = input.text("--from");
  const bool secure = url.starts_with("rediss://");
  std::string rest = secure || url.starts_with("redis://") ? url.substr(url.find("//") + 2) : "";
  transfer::SourceAccess access;
  access.patience_s = patience_s;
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
    CAIRN_TRY(access.password, password_of_file(input.text("--from-password-file")));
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
  std::shared_ptr<const TlsContext> tls;
  if (secure) {
    CAIRN_TRY(tls, tls_of_options(of_tls));
  }
  access.dial = [tls](const std::string& address) { return SourceWire::dial(address, tls); };
  return access;
}

}  // namespace cairn::server
