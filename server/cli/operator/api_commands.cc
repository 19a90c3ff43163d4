// cairnd probe, cairnd metrics, and cairnd api for any other request.
#include <fmt/format.h>

#include <ranges>

#include "server/cli/operator/operator_call.h"
#include "server/cli/operator/operator_commands.h"
#include "server/cli/parts/terminal_text.h"

namespace cairn::server {
namespace {

using nlohmann::json;

Result<void> call_api_and_print_answer(const OperatorCall& call, const std::string& method, const std::string& path) {
  CAIRN_TRY(const HttpAnswer answer, call.client.send(method, path, call.input.text("--body")));
  const json parsed = json::parse(answer.body, nullptr, false);
  if (!parsed.is_discarded()) {
    call.print_response(parsed, pretty_json_text);
    return {};
  }
  call.print_response(answer.body, [&](const json&) {
    std::string text;
    for (const auto line : std::views::split(answer.body, '\n')) {
      if (!line.empty()) text += terminal_text(std::string_view(line)) + "\n";
    }
    return text;
  });
  return {};
}

}  // namespace

void add_api_commands(CliTable& table) {
  table.push_back(operator_command(
      "probe", "write one row into every range, separate from the users' keys",
      {{"--only-ranges", "", "succeed even if an import, a restore, a size limit or a pause blocks writes"},
       kNodesOption},
      [](const OperatorCall& call) {
        return call.ask_nodes("POST", call.with_query("/v1/probe", {"--only-ranges"}),
                              [](const json&) { return "every range took a write\n"; });
      }));
  table.push_back(operator_command("metrics", "print the metrics of a node", {}, [](const OperatorCall& call) {
    return call_api_and_print_answer(call, "GET", "/metrics");
  }));
  table.push_back(
      operator_command("api", "send any request to the admin API, without confirmation",
                       {{"method", "METHOD", "of HTTP", true, false, {"GET", "POST", "PUT", "PATCH", "DELETE"}},
                        {"path", "PATH", "with its query, such as /v1/version", true},
                        {"--body", "JSON", "of the request"}},
                       [](const OperatorCall& call) {
                         return call_api_and_print_answer(call, call.input.text("method"), call.input.text("path"));
                       }));
}

}  // namespace cairn::server
