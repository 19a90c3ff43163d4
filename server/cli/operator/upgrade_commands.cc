// cairnd upgrade ...
#include <fmt/format.h>

#include "server/cli/operator/operator_call.h"
#include "server/cli/operator/operator_commands.h"
#include "server/cli/parts/terminal_text.h"

namespace cairn::server {
namespace {

std::string upgrade_status_view(const nlohmann::json& status) {
  const auto text = [&](const char* field) { return terminal_text(status.at(field).get<std::string>()); };
  return fmt::format("{}: {}\n  {}\n", text("state"), text("text"), text("hint"));
}

OperatorRun upgrade_order_command(std::string path) {
  return [path = std::move(path)](const OperatorCall& call) -> Result<void> {
    CAIRN_TRY_VOID(call.order("POST", path));
    return {};
  };
}

}  // namespace

void add_upgrade_commands(CliTable& table) {
  table.insert(
      table.end(),
      {{.name = "upgrade", .summary = "watch, hold and finish a rolling upgrade"},
       operator_command("upgrade status", "show whether the upgrade is mixed, waiting, held or finished", {},
                        [](const OperatorCall& call) { return call.list("/v1/upgrade", upgrade_status_view); }),
       operator_command("upgrade hold", "keep the cluster level from rising, so that nodes can be rolled back", {},
                        upgrade_order_command("/v1/upgrade/hold")),
       operator_command("upgrade finish", "raise the cluster level now; no node can be rolled back afterwards", {},
                        upgrade_order_command("/v1/upgrade/finish"))});
}

}  // namespace cairn::server
