// Asks the admin API of one node, and says in an operator's words why that has failed.
#pragma once

#include <nlohmann/json.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "server/cli/parts/command.h"
#include "server/cli/parts/http_client.h"

namespace cairn::server {

// Errors of the calls. kInvalidArgument: the request or the token is wrong. kNotFound: no such thing. kUnavailable: no
// answer, or not now. kOutcomeUnknown: the answer got lost. kUnsupported: it is refused, or that is no admin API.
struct AdminClient {
  std::string address;
  std::string token = {};
  std::string unreadable = {};  // Why the service's environment file, or a line of it, was not read.
  int timeout_s = 15;           // This is longer than the 10 s after which a node gives up.
  HttpTls tls = {};
  std::string login = {};         // USER:PASSWORD, which is sent in place of the token.
  uint64_t node = 0;              // If this is not 0, the node at `address` forwards the requests to that member.
  std::string node_address = {};  // The admin address of that member, for requests that cannot be forwarded.
  int retries = 0;  // How often a request is repeated, at intervals of 100 ms, while its refusal is retryable.

  // Returns a client for the node at `address`. If that is empty, the address comes from --config, CAIRN_ADDRESS,
  // /etc/cairn/cairn.yaml or the default, in this order.
  static Result<AdminClient> from_cli_options(const std::string& address, const CliInput& input,
                                              bool with_token = true);
  AdminClient at(std::string other) const {
    return {std::move(other), token, unreadable, timeout_s, {tls.context}, login};
  }
  // Returns a client that reaches another member through this one's address.
  AdminClient through(uint64_t member, std::string admin_address) const {
    return {address, token, unreadable, timeout_s, tls, login, member, std::move(admin_address)};
  }
  AdminClient with_retries(int count) const {
    AdminClient client = *this;
    client.retries = count;
    return client;
  }
  // Returns a client that dials the member itself, after it has checked that this member answers there.
  Result<AdminClient> connect_directly() const;

  Result<HttpAnswer> send(const std::string& method, const std::string& path, const std::string& body = {},
                          std::string_view body_type = "application/json") const;
  Result<nlohmann::json> call(const std::string& method, const std::string& path,
                              const nlohmann::json& body = nullptr) const;
  Result<nlohmann::json> get(const std::string& path) const { return call("GET", path); }
  Result<nlohmann::json> get_pages(std::string path) const;  // Fetches all pages, and returns them as one list.
};

struct ClusterMember {
  uint64_t id = 0;
  Result<AdminClient> client;  // An error if the member is known to be down.
  std::string name = {};       // Empty if the member has none.
};
// Returns the members that may still run, or only the member with the id `only_node_id`.
Result<std::vector<ClusterMember>> fetch_cluster_members(const AdminClient& asked, uint64_t only_node_id = 0);
// Returns the id of the member that has this number or name. A number is not checked.
Result<uint64_t> resolve_node_id(const AdminClient& asked, std::string_view number_or_name);

// The generated token whose file a refusal names, if this user may read it. Otherwise empty.
std::string generated_token_for(const std::string& address, const HttpAnswer& refusal);

// Reads with config::read_text(). "-" is standard input.
Result<std::string> read_file_or_stdin(const std::string& path);
Result<std::string> read_password_file(const std::string& path);     // Returns the first line of the file.
Result<std::string> normalize_admin_address(std::string_view text);  // Takes HOST:PORT or a URL, and returns HOST:PORT.
std::string url_text(std::string_view text);  // Encodes `text` for a part of a path, or for a value in a query.
// Takes the password from --password-file or CAIRN_PASSWORD. With --user there must be one.
Result<std::string> password_from_file_or_env(const CliInput& input);
// Returns the `requirepass` of the configuration that has given `client` its token. It is empty if there is none, if
// this user may not read it, or if it would cross a network without TLS.
std::string configured_client_password(const AdminClient& client, const CliInput& input);
// Makes a context from --cacert, --cert and --key. Without --cacert it trusts `bundle` and the authorities of the
// machine.
Result<std::shared_ptr<const TlsContext>> tls_context_from_options(const CliInput& input,
                                                                   const std::string& bundle = {});
// Returns the reason and the advice of an error answer in one line, with commands of cairnd in place of routes. It is
// empty if the answer has none.
std::string format_problem_json_for_cli(const std::string& body);

}  // namespace cairn::server
