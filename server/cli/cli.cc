#include "server/cli/cli.h"

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <iostream>
#include <iterator>
#include <nlohmann/json.hpp>

#include "base/version.h"
#include "config/node_config.h"
#include "server/cli/lab/lab_commands.h"
#include "server/cli/parts/service_environment.h"
#include "server/cli/reference_tables.h"
#include "server/cli/restore.h"
#include "server/cli/status.h"
#include "server/cli/table_parser.h"
#include "server/commands/table/commands_page.h"
#include "server/daemon/daemon.h"
#include "server/net/own_addresses.h"
#include "storage/io/real_file_system.h"
#include "storage/log/shared_log.h"
#include "storage/version/dump.h"

namespace cairn::server {
namespace {

config::LoadRequest request(const std::string& file, const Settings& settings) {
  return {file.empty() ? file : std::filesystem::absolute(file).string(), settings, process_environment(), own_host()};
}

int print(const Result<std::string>& text) {
  if (!text) {
    std::fprintf(stderr, "cairnd: %s\n", to_string(text.error()).c_str());
    return kExitRunTime;
  }
  std::fwrite(text->data(), 1, text->size(), stdout);
  return kExitClean;
}

std::string key_list() {
  size_t width = 0;
  for (const config::KeySpec& key : config::key_specs()) width = std::max(width, key.name.size());
  std::string text;
  for (const config::KeySpec& key : config::key_specs()) {
    text += fmt::format("{:<{}}  {}: {}\n", key.name, width, key.range, key.help);
  }
  return text;
}

// For a person who looks at the file of a service.
int run_config(const std::string& file, const Settings& settings, bool show) {
  config::LoadRequest asked = request(file, settings);
  const ServiceEnvironment environment = service_environment(std::move(asked.environment), file);
  asked.environment = environment.variables;
  const auto config = config::load(asked);
  if (!config) {
    std::fprintf(stderr, "%s\n", config.error().message.c_str());
    if (!environment.unreadable.empty()) {
      std::fprintf(stderr, "looked at without %s, which this user may not read\n", environment.unreadable.c_str());
    }
    return kExitConfiguration;
  }
  if (show) return print(config::show(*config));
  for (const std::string& warning : config->warnings) std::fprintf(stderr, "warning: %s\n", warning.c_str());
  std::printf("%s is valid\n", file.c_str());
  return kExitClean;
}

}  // namespace

int run_cli(int argc, char** argv) {
  CLI::App app{"Cairn: the Redis API with a replicated, durable, larger-than-memory store"};
  app.require_subcommand(1);
  app.set_version_flag("--version", std::string(kVersion));
  std::string file;

  CLI::App* start = app.add_subcommand("start", "run one node in the foreground");
  StartFlags flags;
  std::vector<std::string> joins;
  start->add_option("--config", file, "YAML file")->required();
  start->add_flag("--bootstrap", flags.bootstrap,
                  "create a cluster, unless a node of --join has one; no effect on existing data");
  start->add_option("--initial-nodes", flags.initial_nodes, "with --bootstrap: nodes to wait for")
      ->check(CLI::Range(1, 100));
  start->add_option("--join", joins, "HOST:PORT[,...] of members' peer addresses")->delimiter(',');
  start->allow_extras();

  CliTable table;
  add_lab_commands(table);
  add_commands(app, table);

  CLI::App* configuration = app.add_subcommand("config", "look at a configuration");
  configuration->require_subcommand(1);
  CLI::App* check = configuration->add_subcommand("check", "validate a file; exit code 2 if it is wrong");
  CLI::App* show = configuration->add_subcommand("show", "print every value and where it comes from");
  for (CLI::App* sub : {check, show}) {
    sub->add_option("--config,config", file, "YAML file")->required();
    sub->allow_extras();
  }
  CLI::App* schema = configuration->add_subcommand("schema", "print the JSON Schema of the file, for editors");
  CLI::App* keys = configuration->add_subcommand("keys", "print every key with what it may be and what it is for");

  CLI::App* health = app.add_subcommand("health", "ask the running node of a configuration whether it is ready");
  bool alive = false;
  health->add_option("--config", file, "YAML file")->required();
  health->add_flag("--live", alive, "only whether its process answers");
  health->allow_extras();

  CLI::App* status = app.add_subcommand("status", "show the cluster as a node sees it; exit code 0 if all is well");
  std::string status_address;
  status->add_option("address", status_address, "HOST:PORT of a node's admin API; default: the configured node's");
  status->add_option("--config", file, "YAML file (/etc/cairn/cairn.yaml)");
  status->allow_extras();

  CLI::App* restore = app.add_subcommand("restore", "make a copied data directory part of a cluster of its own");
  std::string copied, copy_name;
  restore->add_option("--data-dir", copied, "the copy of a node's data_dir; no node may run on it")->required();
  restore->add_option("--name", copy_name, "of the copy, the same for the directories of all its nodes")->required();

  CLI::App* dump = app.add_subcommand("dump", "show a file of a data directory as text, or a table of docs/");
  dump->require_subcommand(1);
  std::string path;
  bool rows = false;
  CLI::App* dump_log = dump->add_subcommand("log", "a segment of the log");
  CLI::App* dump_sst = dump->add_subcommand("sst", "an SSTable");
  CLI::App* dump_manifest = dump->add_subcommand("manifest", "a manifest");
  CLI::App* dump_commands = dump->add_subcommand("commands", "the page of commands, as Markdown");
  CLI::App* dump_keys = dump->add_subcommand("keys", "the configuration keys, as Markdown");
  CLI::App* dump_routes = dump->add_subcommand("routes", "the operations of the admin API, as Markdown");
  CLI::App* dump_metrics =
      dump->add_subcommand("metrics", "the metrics of a /metrics page on standard input, as Markdown");
  for (CLI::App* sub : {dump_log, dump_sst, dump_manifest}) sub->add_option("file", path)->required();
  dump_sst->add_flag("--rows", rows, "every row, not only the properties");

  CLI::App* version = app.add_subcommand("version", "print the version");
  bool as_json = false;
  version->add_flag("--json", as_json);

  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? kExitClean : kExitConfiguration;
  }

  Settings settings;
  if (start->parsed()) {
    if (!parse_settings(start->remaining(), settings)) return kExitConfiguration;
    flags.join = joins;
    for (const std::string& address : joins) {
      if (!config::is_address(address)) {
        std::fprintf(stderr, "cairnd: --join '%s' is not HOST:PORT\n", address.c_str());
        return kExitConfiguration;
      }
    }
    const config::LoadRequest loaded_from = request(file, settings);
    const auto config = config::load(loaded_from);
    if (!config) {
      std::fprintf(stderr, "cairnd: %s\n", config.error().message.c_str());
      return kExitConfiguration;
    }
    return run_daemon(*config, loaded_from, flags);
  }
  if (const std::optional<int> code = run_chosen(app, table)) return *code;
  if (schema->parsed()) return print(config::json_schema());
  if (keys->parsed()) return print(key_list());
  if (check->parsed() || show->parsed()) {
    if (!parse_settings((check->parsed() ? check : show)->remaining(), settings)) return kExitConfiguration;
    return run_config(file, settings, show->parsed());
  }
  if (health->parsed()) {
    if (!parse_settings(health->remaining(), settings)) return kExitConfiguration;
    return run_health(file, settings, alive);
  }
  if (status->parsed()) {
    if (!parse_settings(status->remaining(), settings)) return kExitConfiguration;
    return run_status(status_address, file, settings);
  }
  if (restore->parsed()) return run_restore(copied, copy_name);
  if (dump->parsed()) {
    if (dump_commands->parsed()) return print(commands_page());
    if (dump_keys->parsed()) return print(key_table());
    if (dump_routes->parsed()) return print(route_table());
    if (dump_metrics->parsed()) {
      return print(metric_table(std::string(std::istreambuf_iterator<char>(std::cin), {})));
    }
    const auto fs = storage::make_real_file_system();
    if (dump_log->parsed()) return print(storage::dump_log_segment(*fs, path));
    if (dump_sst->parsed()) return print(storage::dump_sstable(*fs, path, rows));
    return print(storage::dump_manifest(*fs, path));
  }
  if (as_json) {
    std::printf("%s\n", nlohmann::json{{"cairn_version", kVersion},
                                       {"redis_version", kRedisVersion},
                                       {"log_format", 1},
                                       {"sstable_format", 1},
                                       {"peer_protocol", 1}}
                            .dump()
                            .c_str());
  } else {
    std::printf("cairnd %s (Redis API %s)\n", kVersion, kRedisVersion);
  }
  return kExitClean;
}

}  // namespace cairn::server
