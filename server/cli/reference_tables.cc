#include "server/cli/reference_tables.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <set>
#include <sstream>
#include <vector>

#include "config/node_config.h"
#include "server/admin/admin_api.h"
#include "server/commands/table/commands_page.h"

namespace cairn::server {
namespace {

// An executor that does nothing. The admin API is built here only to list its routes.
class NoExecutor final : public Executor {
 public:
  void post(Task) override {}
  TimerId run_after(Duration, Task) override { return 1; }
  void cancel(TimerId) override {}
};

std::string format_query_parameter_names(const Route& route) {
  std::string names;
  for (const Parameter& parameter : route.parameters) {
    if (route.path.find(fmt::format("{{{}}}", parameter.name)) != std::string_view::npos) continue;
    names += fmt::format("{}`{}`", names.empty() ? "" : ", ", parameter.name);
  }
  return names.empty() ? "" : names + " ";
}

struct Family {
  std::string name, kind = {}, help = {};
  std::set<std::string> labels = {};
};

// The names in `{name="value",...}`. Values have no quotes in them.
void collect_metric_label_names(std::string_view line, std::set<std::string>& labels) {
  size_t at = line.find('{');
  while (at != std::string_view::npos) {
    const size_t end = line.find("=\"", ++at);
    if (end == std::string_view::npos) return;
    if (const std::string_view name = line.substr(at, end - at); name != "le") labels.emplace(name);
    const size_t value_end = line.find('"', end + 2);
    at = value_end == std::string_view::npos ? value_end : line.find(',', value_end);
  }
}

}  // namespace

std::string key_table() {
  const config::NodeConfig defaults;
  constexpr auto kScopes = std::to_array<std::string_view>({"node ", "node, SIGHUP ", "node, live ", "cluster "});
  std::string table = "| key | allowed | default | scope | what |\n| --- | --- | --- | --- | --- |\n";
  for (const config::KeySpec& key : config::key_specs()) {
    const std::string value = config::value_text(defaults, key);
    table += fmt::format("| `{}` | {} | {}| {}| {} |\n", key.name, escape_markdown_table_cell(key.range),
                         value.empty() ? "" : value + " ", kScopes.at(static_cast<size_t>(key.scope)),
                         escape_markdown_table_cell(key.help));
  }
  return table;
}

std::string route_table() {
  NoExecutor executor;
  const SlowLog slow_log;
  AdminSources sources;
  sources.range_executor = sources.admin_executor = &executor;
  sources.live.change_config = [](const ConfigRequest&, const ConfigDone&) {};
  sources.live.slow_log = &slow_log;
  const AdminApi api(sources, GuardOptions{});
  std::string table = "| operation | role | parameters | does |\n| --- | --- | --- | --- |\n";
  for (const Route& route : api.routes()) {
    const bool part_of_page = !route.path.starts_with("/v1") && route.path.find('.') != std::string_view::npos;
    if (part_of_page) continue;
    table += fmt::format("| `{} {}` | {} | {}| {} |\n", route.method, route.path, to_string(route.access.least),
                         format_query_parameter_names(route), escape_markdown_table_cell(route.summary));
  }
  return table;
}

// Keeps the order of the metrics page, because some help texts refer to the previous metric.
std::string metric_table(std::string_view page) {
  std::vector<Family> families;
  std::istringstream lines{std::string(page)};
  for (std::string line; std::getline(lines, line);) {
    std::istringstream words(line);
    std::string mark, what, name;
    words >> mark >> what >> name;
    if (mark == "#" && what == "HELP") {
      families.push_back({.name = name});
      std::getline(words >> std::ws, families.back().help);
    } else if (mark == "#" && what == "TYPE" && !families.empty()) {
      words >> families.back().kind;
    } else if (!families.empty()) {
      collect_metric_label_names(line, families.back().labels);
    }
  }
  std::string table = "| metric | kind | labels | what |\n| --- | --- | --- | --- |\n";
  for (const Family& family : families) {
    table += fmt::format("| {} | {} | {}{}| {} |\n", family.name, family.kind, fmt::join(family.labels, ", "),
                         family.labels.empty() ? "" : " ", escape_markdown_table_cell(family.help));
  }
  return table;
}

}  // namespace cairn::server
