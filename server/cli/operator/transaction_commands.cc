// cairnd transactions
#include <fmt/format.h>

#include "server/cli/operator/operator_call.h"
#include "server/cli/operator/operator_commands.h"

namespace cairn::server {
namespace {

using nlohmann::json;

std::string transaction_rows_view(const json& rows) {
  const auto milliseconds = [](const json& us) {
    return us == 0 ? "-" : fmt::format("{:.2f}", us.get<double>() / 1000);
  };
  return table_view({{"NODE", "/node"},
                     {"COMMITTED", "/figures/committed"},
                     {"READ", "/figures/read"},
                     {"FAILED", "/figures/failed"},
                     {"COMMITS", "/figures/commits"},
                     {"RETRIES", "/figures/retries"},
                     {"P50 MS", "/figures/duration_us/p50", milliseconds},
                     {"P99 MS", "/figures/duration_us/p99", milliseconds},
                     {"WAITS", "/figures/lock_waits"},
                     {"SETTLED", "/figures/settled"},
                     {"INTENTS", "/figures/intents"},
                     {"OLDEST MS", "/figures/oldest_intent_ms"},
                     {"DECISIONS", "/figures/decisions"}})(rows);
}

std::string hot_locks_view(const json& locks) {
  if (locks.is_null())
    return "no keys are shown: clients need a password and the admin API has no token, or the user may not read all\n";
  const auto key = [](const json& lock) {
    return lock.contains("key") ? lock.at("key").get<std::string>() : percent_decoded_cell(lock.at("key_escaped"));
  };
  return table_view({{"WAITS", "/waits"}, {"KEYSPACE", "/keyspace"}, {"KEY", "", key}},
                    "no command has waited for the lock of a key")(locks);
}

std::string transactions_view(const json& answer) {
  json rows = answer.at("nodes");
  rows.push_back({{"node", "all"}, {"figures", answer.at("together")}});
  std::string text = transaction_rows_view(rows);
  for (const json& node : answer.at("missing"))
    text += fmt::format("node {} is not counted: it has not reported its statistics\n", node.get<uint64_t>());
  return text + "\n" + hot_locks_view(answer.at("together").at("hot_locks"));
}

Result<void> show_transactions(const OperatorCall& call) {
  if (!call.input.has("--node")) return call.list("/v1/transactions", transactions_view);
  return call.ask_nodes("GET", "/v1/node/transactions", [](json figures) {
    const std::string locks = hot_locks_view(figures.at("hot_locks"));
    figures.erase("hot_locks");
    return fields_view(figures) + "\n" + locks;
  });
}

}  // namespace

void add_transaction_commands(CliTable& table) {
  table.push_back(operator_command(
      "transactions", "show the transactions across ranges, their waits and the hottest locks",
      {{"--node", "NODE|all", "show only this node, or each node separately; default: the whole cluster"}},
      show_transactions));
}

}  // namespace cairn::server
