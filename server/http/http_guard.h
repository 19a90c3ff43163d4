// Who may ask: the Host of the request (DNS rebinding), its Origin (other sites' pages), its token.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/metrics.h"
#include "server/http/admin_message.h"

namespace cairn::server {

// The command line sends this header, and may then use any name of a node. The check of Host protects only against web
// pages, and browsers let no page set a header that begins with Sec- (Fetch Standard, "forbidden request-header").
inline constexpr std::string_view kNoBrowserHeader = "sec-cairn-cli";

inline constexpr std::string_view kGeneratedTokenFile = "admin-token";  // In the data directory.

struct GuardOptions {
  std::string token;               // empty: nobody needs one
  std::vector<std::string> hosts;  // names this node is reached by, beside localhost and IP addresses
  // A node without `token` admits this one in its place. Unlike `token`, it does not make a login necessary.
  std::string generated_token = {}, generated_token_file = {};
};

struct GuardMetrics {
  Counter wrong_host, wrong_origin, wrong_token;
};

// Thread safety: any thread.
class HttpGuard {
 public:
  explicit HttpGuard(GuardOptions options) : options_(std::move(options)) {}
  // nullopt: go on. `open`: the path needs no token.
  std::optional<Problem> refuse(const AdminRequest& request, bool open) const;
  bool has_token() const { return !options_.token.empty(); }
  const std::string& token() const { return options_.token; }
  const std::string& admin_token() const { return has_token() ? options_.token : options_.generated_token; }
  const std::string& generated_token_file() const { return options_.generated_token_file; }
  bool carries_token(const AdminRequest& request) const;
  GuardMetrics& metrics() const { return metrics_; }

 private:
  bool known_host(const std::string& host) const;

  GuardOptions options_;
  mutable GuardMetrics metrics_;
};

// "host:port" -> host in lower case, "[::1]:80" -> "::1". Empty: malformed.
std::string host_of(std::string_view host_and_port);
// What the header Authorization has behind this scheme, which is in lower case. None: it has another one.
std::optional<std::string_view> credentials_of(const AdminRequest& request, std::string_view scheme);
// Takes the same time for every `given` of one length.
bool equal_in_constant_time(std::string_view given, std::string_view secret);

}  // namespace cairn::server
