// Tables of docs/ that the code knows, as Markdown. In their pages they stand behind "<!-- cairnd dump NAME -->".
#pragma once

#include <string>
#include <string_view>

namespace cairn::server {

std::string key_table();    // docs/reference/configuration.md: the configuration keys
std::string level_table();  // docs/reference/levels.md: the features of each cluster level
std::string route_table();  // docs/reference/admin-api.md: the operations
// docs/using/systems.md: the protocols, shardings and rebalancing policies that go together
std::string combination_table();
// docs/reference/metrics.md: the families of `page`, which GET /metrics has answered in Prometheus' format.
std::string metric_table(std::string_view page);

}  // namespace cairn::server
