#include "server/http/http_guard.h"

#include <arpa/inet.h>

#include <algorithm>
#include <cctype>

#include "base/ascii.h"

namespace cairn::server {
namespace {

bool is_ip(const std::string& host) {
  unsigned char space[sizeof(in6_addr)];
  return ::inet_pton(AF_INET, host.c_str(), space) == 1 || ::inet_pton(AF_INET6, host.c_str(), space) == 1;
}

}  // namespace

std::string host_of(std::string_view text) {
  if (text.starts_with('[')) {
    const size_t end = text.find(']');
    if (end == std::string_view::npos) return "";
    return ascii_lower(text.substr(1, end - 1));
  }
  const size_t colon = text.find(':');
  if (colon != std::string_view::npos) {
    const std::string_view port = text.substr(colon + 1);
    if (!std::all_of(port.begin(), port.end(), [](unsigned char c) { return std::isdigit(c) != 0; })) return "";
  }
  return ascii_lower(text.substr(0, colon));
}

bool equal_in_constant_time(std::string_view given, std::string_view secret) {
  if (secret.empty()) return false;
  unsigned char different = given.size() == secret.size() ? 0 : 1;
  for (size_t i = 0; i < given.size(); ++i) {
    different |= static_cast<unsigned char>(given[i] ^ secret[i % secret.size()]);
  }
  return different == 0;
}

std::optional<std::string_view> credentials_of(const AdminRequest& request, std::string_view scheme) {
  const std::string* header = request.header("authorization");
  if (header == nullptr || ascii_lower(header->substr(0, header->find(' '))) != scheme) return std::nullopt;
  return std::string_view(*header).substr(std::min(scheme.size() + 1, header->size()));
}

bool HttpGuard::carries_token(const AdminRequest& request) const {
  return equal_in_constant_time(credentials_of(request, "bearer").value_or(""), options_.token);
}

// A page of another site can make a browser come here under its own name (DNS rebinding), never under an address or
// localhost: the page's origin would have to be that address.
bool HttpGuard::known_host(const std::string& host) const {
  if (host == "localhost" || is_ip(host)) return true;
  return std::any_of(options_.hosts.begin(), options_.hosts.end(),
                     [&](const std::string& known) { return ascii_lower(known) == host; });
}

std::optional<Problem> HttpGuard::refuse(const AdminRequest& request, bool open) const {
  const std::string* host = request.header("host");
  if (host != nullptr && !known_host(host_of(*host)) && request.header(kNoBrowserHeader) == nullptr) {
    metrics_.wrong_host.add();
    return Problem{.status = 421,
                   .detail = "the Host header does not name this node",
                   .hint = "Use an address, localhost, the host of admin.advertise, or add the name to admin.hosts."};
  }
  const std::string* origin = request.header("origin");
  const std::string* site = request.header("sec-fetch-site");
  const bool reads = request.method == "GET" || request.method == "HEAD";
  const bool same_origin =
      origin == nullptr || (host != nullptr && (*origin == "http://" + *host || *origin == "https://" + *host));
  if (!same_origin || (site != nullptr && !reads && *site != "same-origin" && *site != "none")) {
    metrics_.wrong_origin.add();
    return Problem{.status = 403, .detail = "cross-origin requests are refused"};
  }
  if (open || !has_token() || carries_token(request)) return std::nullopt;
  metrics_.wrong_token.add();
  return Problem{.status = 401,
                 .detail = request.header("authorization") == nullptr ? "a token is needed" : "the token is wrong",
                 .hint = "Send the header Authorization: Bearer TOKEN, with admin.token of this node's configuration."};
}

}  // namespace cairn::server
