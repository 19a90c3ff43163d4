// cairnd hot-keys
#include <fmt/format.h>

#include "server/cli/operator/operator_call.h"
#include "server/cli/operator/operator_commands.h"

namespace cairn::server {
namespace {

using nlohmann::json;

std::string hot_keys_view(const json& answer) {
  const auto rate = [](const json& commands) { return fmt::format("{:.0f}", commands.get<double>()); };
  const auto percent = [](const json& share) { return fmt::format("{:.1f} %", 100 * share.get<double>()); };
  const auto key = [](const json& item) {
    return item.contains("key") ? item.at("key").get<std::string>() : percent_decoded_cell(item.at("key_escaped"));
  };
  std::string text = table_view({{"COMMANDS/S", "/commands_per_second", rate},
                                 {"SHARE", "/share", percent},
                                 {"KEYSPACE", "/keyspace"},
                                 {"RANGE", "/range"},
                                 {"LEADER", "/node"},
                                 {"KEY", "", key}},
                                "no key stands out")(answer.at("keys"));
  for (const json& node : answer.at("missing_nodes"))
    text += fmt::format("the clients of node {} are not counted: it has not answered\n", node.get<uint64_t>());
  return text;
}

}  // namespace

void add_hot_keys_command(CliTable& table) {
  table.push_back(operator_command("hot-keys", "list the keys that clients have used most in the last seconds",
                                   {{"--limit", "N", "maximum number to show (20)"}}, [](const OperatorCall& call) {
                                     return call.list(call.with_query("/v1/hot-keys", {"--limit"}), hot_keys_view);
                                   }));
}

}  // namespace cairn::server
