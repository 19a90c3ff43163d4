#include "server/cli/operator/admin_client.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <poll.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <filesystem>
#include <system_error>

#include "base/text.h"
#include "config/node_config.h"
#include "config/text.h"
#include "server/cli/parts/service_environment.h"
#include "server/cluster/wire/address.h"
#include "server/http/admin_message.h"
#include "server/http/http_guard.h"
#include "server/tls/node_tls.h"
#include "server/tls/tls_context.h"
#include "server/tls/tls_stream.h"

namespace cairn::server {
namespace {

using nlohmann::json;

constexpr const char* kServiceFile = "/etc/cairn/cairn.yaml";
constexpr const char* kTokenFileVariable = "CAIRN_ADMIN__TOKEN_FILE";
constexpr int kGreetingTimeout = 3;  // s
constexpr int kRetryPauseMs = 100;
constexpr size_t kPagesMax = 10'000;

// Who only asks needs none of the node's other secrets, and may not be allowed to read them.
Variables without_unneeded_secrets(Variables variables, const CliInput& input, bool with_token) {
  const bool own_file = input.has("--token-file");
  std::erase_if(variables, [&](const auto& variable) {
    if (own_file && variable.first.starts_with("CAIRN_ADMIN__TOKEN")) return true;
    return variable.first.ends_with("_FILE") && !(with_token && variable.first == kTokenFileVariable);
  });
  if (own_file) variables.emplace_back(kTokenFileVariable, std::filesystem::absolute(input.text("--token-file")));
  return variables;
}

// Either may be empty.
std::pair<std::string, std::string> address_and_config_file(std::string named, const CliInput& input) {
  std::string file = input.text("--config");
  const char* variable = std::getenv("CAIRN_ADDRESS");
  if (named.empty() && file.empty() && variable != nullptr) named = variable;
  std::error_code none;
  if (named.empty() && file.empty() && std::filesystem::exists(kServiceFile, none)) file = kServiceFile;
  return {std::move(named), std::move(file)};
}

// What listens on all addresses listens here too.
std::string wildcard_to_loopback(const std::string& address) {
  if (address.starts_with("0.0.0.0:")) return "127.0.0.1" + address.substr(address.rfind(':'));
  return address.starts_with("[::]:") ? "[::1]" + address.substr(address.rfind(':')) : address;
}

// HTTPS if the address says so. If it says nothing: if an option of TLS is given, or the configuration has admin.tls.
Result<HttpTls> tls_settings_for_address(std::string_view address, const CliInput& input,
                                         const config::NodeConfig& config) {
  const bool has_options = input.has("--cacert") || input.has("--cert") || input.has("--key");
  if (address.starts_with("http://") && has_options)
    return Error{ErrorCode::kInvalidArgument, "--cacert, --cert and --key go with https://, not with http://"};
  const bool wanted = address.starts_with("https://") || has_options || config.tls.admin_mode != config::AdminTls::kOff;
  if (!wanted || address.starts_with("http://")) return HttpTls{};
  HttpTls tls;
  CAIRN_TRY(tls.context, tls_context_from_options(input, tls_files_of(config.tls, TlsUse::kAdmin).ca));
  if (address.empty()) tls.more_names = {split_address(config.admin_advertise).first};
  return tls;
}

Result<std::string> basic_auth_from_options(const CliInput& input) {
  if (!input.has("--user")) {
    if (!input.has("--password-file")) return std::string();
    return Error{ErrorCode::kInvalidArgument, "--password-file goes with --user"};
  }
  if (input.has("--token-file")) return Error{ErrorCode::kInvalidArgument, "give either --user or --token-file"};
  CAIRN_TRY(const std::string password, password_from_file_or_env(input));
  return input.text("--user") + ":" + password;
}

// A second, harmless request tells a port of another kind from a node that has ended meanwhile.
Error error_from_connection_failure(const HttpCall& call, const HttpAnswer& answer) {
  using Failure = HttpAnswer::Failure;
  const auto error = [&](ErrorCode code, std::string_view what) {
    return Error{code, fmt::format("{}: {}", call.address, what)};
  };
  if (answer.failure == Failure::kUnknownHost)
    return error(ErrorCode::kUnavailable, "no answer: the host is not known");
  if (answer.failure == Failure::kTooLong) return error(ErrorCode::kUnsupported, "the answer is too long");
  if (answer.failure == Failure::kNoConnection)
    return error(ErrorCode::kUnavailable, "no answer. Another node may know more: name its admin address");
  if (answer.failure == Failure::kTls) {
    const char* advice = answer.tls_fault == TlsFault::kUnknownAuthority ? ". Name its CA with --cacert"
                         : answer.tls_fault == TlsFault::kNotTls         ? ". Its admin.tls may be off: write http://"
                                                                         : "";
    return error(ErrorCode::kUnsupported, answer.body + advice);
  }
  const HttpAnswer again = answer.timed_out ? answer : http_call({call.address, "GET", "/livez"});
  if (again.failure == Failure::kNotHttp || (again.failure == Failure::kSilent && !again.timed_out)) {
    return error(ErrorCode::kUnsupported,
                 fmt::format("{}. The admin API is at admin.listen, by default on port 8379",
                             again.body.starts_with('-') ? "this is a port for clients"
                                                         : "this port does not speak HTTP, and may be that for peers"));
  }
  const char* what = answer.timed_out ? "no answer in time, though it takes connections" : "no answer: it has hung up";
  if (call.method == "GET") return error(ErrorCode::kUnavailable, what);
  return error(ErrorCode::kOutcomeUnknown, fmt::format("{}. The request may have been carried out", what));
}

Error error_from_http_status(const AdminClient& client, std::string_view method, const HttpAnswer& answer) {
  std::string why = format_problem_json_for_cli(answer.body);
  if (why.empty()) {
    return {ErrorCode::kUnsupported,
            fmt::format("{}: it does not answer as a node does (HTTP {})", client.address, answer.status)};
  }
  switch (answer.status) {
    case 401:
      if (!client.login.empty()) return {ErrorCode::kInvalidArgument, client.address + ": " + why};
      why += client.unreadable.empty() ? " Name it with CAIRN_ADMIN__TOKEN, --token-file or --config, or give --user."
                                       : " " + client.unreadable;
      return {ErrorCode::kInvalidArgument, client.address + ": " + why};
    case 400:
    case 403: return {ErrorCode::kInvalidArgument, why};
    case 404: return {ErrorCode::kNotFound, why};
    case 503: return {ErrorCode::kUnavailable, client.address + ": " + why};
    case 504: return {method == "GET" ? ErrorCode::kUnavailable : ErrorCode::kOutcomeUnknown, why};
    default: return {ErrorCode::kUnsupported, why};
  }
}

Result<json> parse_admin_response_json(const AdminClient& client, const HttpAnswer& answer) {
  json parsed = json::parse(answer.body, nullptr, false);
  if (!parsed.is_discarded()) return parsed;
  return Error{ErrorCode::kUnsupported, client.address + ": it does not answer as a node does"};
}

// send() adds the parameter `on` by itself. The node that has forwarded the request has put it last.
std::string next_page_path(const HttpAnswer& answer, uint64_t node) {
  const std::string link = answer.header_value("link");
  if (!link.starts_with('<')) return {};
  std::string path = link.substr(1, link.find('>') - 1);
  if (const std::string aim = fmt::format("&on={}", node); path.ends_with(aim)) path.resize(path.size() - aim.size());
  return path;
}

// In these cases the request has run nowhere.
bool has_forwarding_failed(const HttpAnswer& answer) {
  if (answer.status != 400 && answer.status != 503) return answer.status == 501;
  const json problem = json::parse(answer.body, nullptr, false);
  return problem.is_object() && problem.value("field", json()) == "on";
}

bool is_retryable_problem(const std::string& body) {
  const json problem = json::parse(body, nullptr, false);
  return problem.is_object() && problem.value("retryable", json()) == true;
}

}  // namespace

// A node without admin.token tells callers on its machine where its generated token is. Any local user could listen on
// a port and name a file, so only a token file that names this very port is read out.
std::string generated_token_for(const std::string& address, const HttpAnswer& refusal) {
  const json problem = json::parse(refusal.body, nullptr, false);
  const json named = problem.is_object() ? problem.value("token_file", json()) : json();
  if (!named.is_string() || !config::is_loopback(address)) return {};
  const std::filesystem::path file = named.get<std::string>();
  std::error_code unreadable;
  if (file.filename() != kGeneratedTokenFile || !std::filesystem::is_regular_file(file, unreadable)) return {};
  const std::string text = config::read_text(file.string()).value_or("");
  const bool is_for_port = text.ends_with("\nport " + address.substr(address.rfind(':') + 1) + "\n");
  return is_for_port ? text.substr(0, text.find('\n')) : "";
}

Result<std::string> read_file_or_stdin(const std::string& path) {
  Result<std::string> text = path == "-" ? config::read_text(*stdin) : config::read_text(path);
  if (text) return text;
  return Error{ErrorCode::kInvalidArgument, fmt::format("{}: {}", path, text.error().message)};
}

Result<std::string> read_password_file(const std::string& path) {
  CAIRN_TRY(std::string text, read_file_or_stdin(path));
  text.resize(std::min(text.find('\n'), text.size()));
  if (!text.empty()) return text;
  return Error{ErrorCode::kInvalidArgument, path + ": its first line is empty"};
}

Result<std::string> password_from_file_or_env(const CliInput& input) {
  if (input.has("--password-file")) return read_password_file(input.text("--password-file"));
  const char* variable = std::getenv("CAIRN_PASSWORD");
  const std::string password = variable != nullptr ? variable : "";
  if (!password.empty() || !input.has("--user")) return password;
  return Error{ErrorCode::kInvalidArgument, "--user needs --password-file or CAIRN_PASSWORD"};
}

Result<std::shared_ptr<const TlsContext>> tls_context_from_options(const CliInput& input, const std::string& bundle) {
  const std::string certificate = input.text("--cert");
  if (certificate.empty() && input.has("--key"))
    return Error{ErrorCode::kInvalidArgument, "--key is the private key of a certificate: name that with --cert"};
  const std::string beside = certificate.empty() ? "" : std::filesystem::path(certificate).replace_extension(".key");
  CAIRN_TRY(TlsFileSet files,
            read_tls_files({certificate, input.text("--key", beside), input.text("--cacert", bundle)}));
  return TlsContext::make(std::move(files), {.trusts_system = !input.has("--cacert")}, std::time(nullptr));
}

Result<std::string> normalize_admin_address(std::string_view text) {
  if (text.starts_with("redis://") || text.starts_with("rediss://")) {
    return Error{ErrorCode::kInvalidArgument,
                 "a redis:// address is for clients. The admin API is at admin.listen, by default on port 8379"};
  }
  std::string address(text);
  if (address.starts_with("http://") || address.starts_with("https://")) {
    address.erase(0, address.find("//") + 2);
    address = address.substr(0, address.find_first_of("/?#"));
    if (!address.contains(':') || address.ends_with(']')) address += text.starts_with("https") ? ":443" : ":80";
  }
  if (config::is_address(address)) return address;
  return Error{ErrorCode::kInvalidArgument, fmt::format("'{}' is not HOST:PORT or http://HOST:PORT", text)};
}

std::string url_text(std::string_view text) { return percent_encode(text); }

std::string format_problem_json_for_cli(const std::string& body) {
  const json problem = json::parse(body, nullptr, false);
  if (!problem.is_object()) return {};
  std::string text;
  for (const char* part : {"detail", "hint"}) {
    const auto found = problem.find(part);
    if (found == problem.end() || !found->is_string()) continue;
    text += (text.empty() ? "" : ". ") + found->get<std::string>();
  }
  static constexpr std::pair<std::string_view, std::string_view> kCommands[] = {
      {"GET /v1/storage/scrub shows how far it is; DELETE",
       "`cairnd scrub show` shows how far it is; `cairnd scrub cancel`"},
      {"GET /v1/storage/scrub", "`cairnd scrub show`"},
      {"GET /v1/keyspaces/default", "`cairnd keyspace show default`"},
      {"/v1/keyspaces", "`cairnd keyspace list`"},
      {"/v1/ranges", "`cairnd range list`"},
      {"/v1/nodes", "`cairnd node list`"},
      {"/v1/jobs", "`cairnd job list`"},
      {"/v1/config", "`cairnd config get`"},
      {"Send requirepass as `password`", "Give the password of clients in CAIRN_PASSWORD"}};
  for (const auto& [route, command] : kCommands) {
    const size_t at = text.rfind(route);
    if (at != std::string::npos && text[at + route.size()] != '/') text.replace(at, route.size(), command);
  }
  return text;
}

std::string configured_client_password(const AdminClient& client, const CliInput& input) {
  const auto [named, file] = address_and_config_file(input.text("--address"), input);
  if (!named.empty() && !client.tls.context && !config::is_loopback(client.address)) return {};
  Variables variables = service_environment(process_environment(), file).variables;
  std::erase_if(variables, [](const auto& variable) {
    return variable.first.ends_with("_FILE") && variable.first != "CAIRN_REQUIREPASS_FILE";
  });
  Variables settings{{"insecure", "true"}};
  if (file.empty()) settings.emplace_back("data_dir", "/");
  const auto config =
      config::load({file.empty() ? file : std::filesystem::absolute(file).string(), settings, variables});
  return config ? config->node.requirepass : "";
}

Result<AdminClient> AdminClient::from_cli_options(const std::string& address, const CliInput& input, bool with_token) {
  auto [named, file] = address_and_config_file(address, input);
  const std::string as_written = named;
  if (!named.empty()) {
    CAIRN_TRY(named, normalize_admin_address(named));
  }
  ServiceEnvironment environment = service_environment(process_environment(), file);
  auto settings = input.settings;
  settings.emplace_back("insecure", "true");
  if (file.empty()) settings.emplace_back("data_dir", "/");  // required, and not looked at
  const bool by_user = input.has("--user") || (input.has("--cert") && !input.has("--token-file"));
  const auto config =
      config::load({file.empty() ? file : std::filesystem::absolute(file).string(), settings,
                    without_unneeded_secrets(std::move(environment.variables), input, with_token && !by_user)});
  if (!config) return Error{ErrorCode::kInvalidArgument, config.error().message};
  AdminClient client{
      named.empty() ? wildcard_to_loopback(config->admin_listen) : named,
      with_token && !by_user ? config->admin_token : "",
      environment.unreadable.empty() ? environment.unclear : environment.unreadable + " has it, for root to read."};
  if (with_token && !by_user && client.token.empty() && named.empty() && !file.empty())
    client.token = read_password_file(fmt::format("{}/{}", config->data_dir, kGeneratedTokenFile)).value_or("");
  if (with_token) {  // What needs none answers without TLS too.
    CAIRN_TRY(client.tls, tls_settings_for_address(as_written, input, *config));
    CAIRN_TRY(client.login, basic_auth_from_options(input));
  }
  return client;
}

// An admin address on loopback leads to another node from every machine.
Result<AdminClient> AdminClient::connect_directly() const {
  if (node == 0) return *this;
  CAIRN_TRY(const json here, through(0, {}).get("/v1/cluster"));
  AdminClient brief = at(node_address);
  brief.timeout_s = kGreetingTimeout;
  const Result<json> there = brief.get("/v1/cluster");
  if (!there) return Error{there.error().code, fmt::format("node {} at {}", node, there.error().message)};
  if (there->at("id") == here.at("id") && there->at("node") == node) return at(node_address);
  return Error{ErrorCode::kUnsupported,
               fmt::format("another node than node {} answers at {}: its admin.advertise does not lead there from here",
                           node, node_address)};
}

Result<HttpAnswer> AdminClient::send(const std::string& method, const std::string& path, const std::string& body,
                                     std::string_view body_type) const {
  const auto breaks_line = [](char c) { return static_cast<unsigned char>(c) <= ' ' || c == '\x7f'; };
  if (!path.starts_with('/') || std::ranges::any_of(path, breaks_line))
    return Error{ErrorCode::kInvalidArgument, "a path begins with /, and has no blanks and no control characters"};
  if (!login.empty() && !tls.context && !config::is_loopback(address))
    return Error{ErrorCode::kInvalidArgument, address + ": a password is sent only over TLS or loopback; use https://"};
  const std::string target = node == 0 ? path : fmt::format("{}{}on={}", path, path.contains('?') ? '&' : '?', node);
  const HttpCall call{address, method, target, token, body, timeout_s, tls, body_type, login};
  HttpAnswer answer = http_call(call);
  if (answer.failure != HttpAnswer::Failure::kNone) return error_from_connection_failure(call, answer);
  if (token.empty() && login.empty() && (answer.status == 401 || answer.status == 503)) {
    AdminClient owner = *this;
    owner.token = generated_token_for(address, answer);
    if (!owner.token.empty()) return owner.send(method, path, body, body_type);
  }
  if (node != 0 && has_forwarding_failed(answer)) {
    const Result<AdminClient> direct = connect_directly();
    if (direct) return direct->with_retries(retries).send(method, path, body, body_type);
    if (answer.status == 400) return direct.error();
    return Error{direct.error().code, format_problem_json_for_cli(answer.body) + (answer.status == 503 ? "; " : " ") +
                                          direct.error().message};
  }
  if (answer.status >= 200 && answer.status < 300) return answer;
  // After a status of 500 or more the request may have been carried out.
  if (retries == 0 || answer.status >= 500 || !is_retryable_problem(answer.body))
    return error_from_http_status(*this, method, answer);
  ::poll(nullptr, 0, kRetryPauseMs);
  return with_retries(retries - 1).send(method, path, body, body_type);
}

Result<json> AdminClient::call(const std::string& method, const std::string& path, const json& body) const {
  std::string text;
  try {
    if (!body.is_null()) text = body.dump();
  } catch (const json::type_error&) {
    return Error{ErrorCode::kInvalidArgument, "an argument is not UTF-8"};
  }
  CAIRN_TRY(const HttpAnswer answer, send(method, path, text));
  return parse_admin_response_json(*this, answer);
}

Result<json> AdminClient::get_pages(std::string path) const {
  json all = json::array();
  for (size_t pages = 0; !path.empty(); ++pages) {
    if (pages == kPagesMax) return Error{ErrorCode::kUnsupported, address + ": the list has no end"};
    CAIRN_TRY(const HttpAnswer answer, send("GET", path));
    CAIRN_TRY(json page, parse_admin_response_json(*this, answer));
    if (!page.is_array()) page = json::array({std::move(page)});
    for (json& item : page) all.push_back(std::move(item));
    path = next_page_path(answer, node);
  }
  return all;
}

Result<std::vector<ClusterMember>> fetch_cluster_members(const AdminClient& asked, uint64_t only_node_id) {
  CAIRN_TRY(const json nodes, asked.get("/v1/nodes"));
  std::vector<ClusterMember> members;
  for (const json& node : nodes) {
    const auto id = node.at("id").get<uint64_t>();
    if (only_node_id != 0 ? id != only_node_id : node.value("membership", "up") == "lost") continue;
    const json name = node.value("name", json());
    ClusterMember& member = members.emplace_back(id, asked, name.is_string() ? name.get<std::string>() : "");
    if (node.at("self").get<bool>()) continue;
    if (only_node_id == 0 && node.at("state") != "reachable") {
      member.client = Error{ErrorCode::kUnavailable, fmt::format("node {} does not answer", id)};
    } else {
      member.client = asked.through(id, node.at("admin_addr").get<std::string>());
    }
  }
  if (!members.empty()) return members;
  return Error{ErrorCode::kNotFound, only_node_id == 0
                                         ? asked.address + ": it has not joined a cluster yet"
                                         : fmt::format("no node {}. `cairnd node list` lists them.", only_node_id)};
}

Result<uint64_t> resolve_node_id(const AdminClient& asked, std::string_view number_or_name) {
  if (uint64_t number = 0; parse_whole_text(number_or_name, number)) return number;
  CAIRN_TRY(const json nodes, asked.get("/v1/nodes"));
  uint64_t found = 0;
  std::vector<std::string> candidates;
  for (const json& node : nodes) {
    if (number_or_name.empty() || node.value("name", json()) != json(number_or_name)) continue;
    found = node.at("id").get<uint64_t>();
    candidates.push_back(fmt::format("node {} at {}", found, node.at("peer_addr").get<std::string>()));
  }
  if (candidates.size() == 1) return found;
  if (candidates.empty())
    return Error{ErrorCode::kNotFound, fmt::format("no node {}. `cairnd node list` lists them.", number_or_name)};
  return Error{ErrorCode::kInvalidArgument, fmt::format("several nodes are called {}: {}. Name the node by its number",
                                                        number_or_name, fmt::join(candidates, ", "))};
}

}  // namespace cairn::server
