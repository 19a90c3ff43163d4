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
  std::string unreadable = {};  // see ServiceEnvironment
  int timeout_s = 15;           // a node gives up after 10
  HttpTls tls = {};
  std::string login = {};  // see HttpCall

  // The node of `address` if that is not empty; else that of --config, of CAIRN_ADDRESS, of /etc/cairn/cairn.yaml, or
  // at the default address.
  static Result<AdminClient> of(const std::string& address, const CliInput& input, bool with_token = true);
  AdminClient at(std::string other) const {
    return {std::move(other), token, unreadable, timeout_s, {tls.context}, login};
  }

  Result<HttpAnswer> send(const std::string& method, const std::string& path, const std::string& body = {},
                          std::string_view body_type = "application/json") const;
  Result<nlohmann::json> call(const std::string& method, const std::string& path,
                              const nlohmann::json& body = nullptr) const;
  Result<nlohmann::json> get(const std::string& path) const { return call("GET", path); }
  Result<nlohmann::json> get_pages(std::string path) const;  // all of them, as one list
};

struct ClusterMember {
  uint64_t id = 0;
  Result<AdminClient> client;  // an error: it does not answer at its admin address, or another node does
};
// The members that may still run, or the one of this id.
Result<std::vector<ClusterMember>> members_of(const AdminClient& asked, uint64_t only = 0);

Result<std::string> text_of_file(const std::string& path);  // "-" is standard input; at most as much as a request takes
Result<std::string> password_of_file(const std::string& path);   // its first line
Result<std::string> admin_address(std::string_view text);        // HOST:PORT of that, or of a URL
std::string url_text(std::string_view text);                     // as a part of a path, or as a value in a query
Result<std::string> password_of_options(const CliInput& input);  // --password-file or CAIRN_PASSWORD; --user needs one
// By --cacert, --cert and --key. Without the first it trusts `bundle` and the authorities of the machine.
Result<std::shared_ptr<const TlsContext>> tls_of_options(const CliInput& input, const std::string& bundle = {});
// The reason and the advice in an answer that is an error, in one line and with commands for routes; empty: it has
// none.
std::string problem_text(const std::string& body);

}  // namespace cairn::server
