#include "server/cli/status.h"

#include <fmt/format.h>

#include <cstdio>
#include <cstring>
#include <filesystem>

#include "config/node_config.h"
#include "server/cli/parts/http_client.h"
#include "server/cli/parts/service_environment.h"
#include "server/cli/status_page.h"
#include "server/daemon/daemon.h"

namespace cairn::server {
namespace {

int http_status(const std::string& address, const char* method, const char* path, const std::string& token,
                std::string* body, int timeout_s = 2) {
  HttpAnswer answer = http_call({address, method, path, token, {}, timeout_s});
  *body = std::move(answer.body);
  return answer.status;
}

using nlohmann::json;

constexpr const char* kServiceFile = "/etc/cairn/cairn.yaml";
constexpr int kRangesTimeout = 5;  // s: a range without a leader takes three to say so
constexpr size_t kRangesPage = 1000;

struct Target {
  std::string address, token;
  std::string unreadable;  // see ServiceEnvironment
};

// Where the admin API of a configured node is. Who only asks needs none of the node's other secrets, and may not be
// allowed to read them: their absence is no error here.
Result<Target> target_of(const std::string& file, Settings settings, bool with_token) {
  ServiceEnvironment environment = service_environment(process_environment(), file);
  std::erase_if(environment.variables, [&](const auto& variable) {
    return variable.first.ends_with("_FILE") && !(with_token && variable.first == "CAIRN_ADMIN__TOKEN_FILE");
  });
  settings.emplace_back("insecure", "true");
  if (file.empty()) settings.emplace_back("data_dir", "/");  // required, and not looked at
  const std::string path = file.empty() ? file : std::filesystem::absolute(file).string();
  CAIRN_TRY(const config::NodeConfig config, config::load({path, settings, environment.variables}));
  std::string address = config.admin_listen;
  for (const char* any : {"0.0.0.0:", "[::]:"}) {  // bound everywhere: also here
    if (address.starts_with(any)) address = (*any == '[' ? "[::1]:" : "127.0.0.1:") + address.substr(std::strlen(any));
  }
  return Target{address, config.admin_token, environment.unreadable};
}

int refuse(const std::string& text) {
  std::fprintf(stderr, "cairnd: %s\n", text.c_str());
  return kExitConfiguration;
}

// All pages; null if one of them does not come.
json all_ranges(const Target& target) {
  json all = json::array();
  std::string path = fmt::format("/v1/ranges?limit={}", kRangesPage);
  while (true) {
    std::string body;
    if (http_status(target.address, "GET", path.c_str(), target.token, &body, kRangesTimeout) != 200) return nullptr;
    const json page = json::parse(body);
    for (const json& range : page) all.push_back(range);
    if (page.size() < kRangesPage) return all;
    path = fmt::format("/v1/ranges?limit={}&cursor={}", kRangesPage, page.back().at("id").get<uint64_t>());
  }
}

int explain(const Target& target, int status, const std::string& body) {
  if (status == 0) {
    std::printf("%s: no answer. Another node may know more: cairnd status HOST:PORT\n", target.address.c_str());
    return kExitRunTime;
  }
  const std::string why = problem_text(body);
  if (status == 401) {
    return refuse(target.address + ": " + (why.empty() ? "it wants a token" : why) +
                  (target.unreadable.empty() ? "" : ". " + target.unreadable + " has it, for root to read"));
  }
  std::printf("%s: %s\n", target.address.c_str(), why.empty() ? "it does not answer as a node does" : why.c_str());
  return kExitRunTime;
}

}  // namespace

int run_health(const std::string& file, const Settings& settings, bool alive) {
  const auto target = target_of(file, settings, false);
  if (!target) return refuse(target.error().message);
  std::string body;
  const int status = http_status(target->address, "GET", alive ? "/livez" : "/readyz", "", &body);
  if (status == 200) return kExitClean;
  std::printf("%s: %s\n", target->address.c_str(), status == 0 ? "no answer" : body.c_str());
  return kExitRunTime;
}

int run_status(const std::string& address, const std::string& file, const Settings& settings) {
  if (!address.empty() && !config::is_address(address)) return refuse("'" + address + "' is not HOST:PORT");
  std::error_code none;
  const bool service = file.empty() && address.empty() && std::filesystem::exists(kServiceFile, none);
  auto target = target_of(service ? kServiceFile : file, settings, true);
  if (!target) return refuse(target.error().message);
  if (!address.empty()) target->address = address;

  ClusterAnswers answers;
  std::string cluster, nodes;
  int status = http_status(target->address, "GET", "/v1/cluster", target->token, &cluster);
  if (status != 200) return explain(*target, status, cluster);
  status = http_status(target->address, "GET", "/v1/nodes", target->token, &nodes);
  if (status != 200) return explain(*target, status, nodes);
  try {
    answers = {json::parse(cluster), json::parse(nodes), all_ranges(*target)};
    std::fputs(status_page(answers).c_str(), stdout);
    return is_well(answers) ? kExitClean : kExitRunTime;
  } catch (const json::exception&) {
    return explain(*target, 200, "");
  }
}

}  // namespace cairn::server
