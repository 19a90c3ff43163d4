#include "server/cli/cli.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <charconv>
#include <cstdio>
#include <filesystem>
#include <iostream>
#include <iterator>
#include <nlohmann/json.hpp>
#include <ranges>

#include "base/version.h"
#include "config/node_config.h"
#include "server/cli/backup/backup_commands.h"
#include "server/cli/backup/restore.h"
#include "server/cli/cert_commands.h"
#include "server/cli/command_pages.h"
#include "server/cli/connection_urls.h"
#include "server/cli/export_command.h"
#include "server/cli/lab/bench/bench_commands.h"
#include "server/cli/lab/lab_commands.h"
#include "server/cli/log_files_check.h"
#include "server/cli/operator/admin_client.h"
#include "server/cli/operator/operator_commands.h"
#include "server/cli/parts/secret_arguments.h"
#include "server/cli/parts/service_environment.h"
#include "server/cli/parts/terminal_text.h"
#include "server/cli/reference_tables.h"
#include "server/cli/status.h"
#include "server/cli/table_parser.h"
#include "server/cli/transfer_commands.h"
#include "server/commands/table/commands_page.h"
#include "server/daemon/credentials.h"
#include "server/daemon/daemon.h"
#include "server/daemon/process_fields.h"
#include "server/http/http_guard.h"
#include "server/http/metrics_token.h"
#include "server/net/own_addresses.h"
#include "server/runtime/event_loop.h"
#include "storage/io/real_file_system.h"
#include "storage/log/shared_log.h"
#include "storage/version/dump.h"

namespace cairn::server {
namespace {

constexpr uint32_t kInitialNodesMax = 100;

// The directory may not exist yet.
uint64_t volume_bytes(const std::string& dir) {
  for (std::filesystem::path path = dir; !path.empty(); path = path.parent_path()) {
    std::error_code error;
    const std::filesystem::space_info space = std::filesystem::space(path, error);
    if (!error) return space.capacity;
    if (path == path.parent_path()) break;
  }
  return 0;
}

config::LoadRequest request(const std::string& file, const CliInput& input) {
  return {file.empty() ? file : std::filesystem::absolute(file).string(),
          input.settings,
          process_environment(),
          own_host(),
          machine_memory(),
          volume_bytes};
}

int wrong_argument(const std::string& why) {
  fmt::print(stderr, "cairnd: {}\n", terminal_text(why));
  return kExitConfiguration;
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

// The warnings about the certificates. The key of a service is not for everybody to read.
Result<std::vector<std::string>> check_certificates(const config::NodeConfig& config) {
  const RealClock clock;
  NodeTls tls(clock);
  const Result<void> loaded = tls.configure(config.tls, config.has_tls_port());
  if (loaded) return tls_doubts(config, tls);
  for (const TlsUse use : kTlsUses) {
    const std::string key = tls_files_of(config.tls, use).key;
    if (::access(key.c_str(), R_OK) != 0 && errno == EACCES)
      return std::vector{"the certificates were not checked: this user may not read " + key};
  }
  return loaded.error();
}

// For a person who looks at the file of a service. It prints why the file cannot be loaded.
Result<config::NodeConfig> load_as_service(const std::string& file, const CliInput& input) {
  config::LoadRequest asked = request(file, input);
  const ServiceEnvironment environment = service_environment(std::move(asked.environment), file);
  asked.environment = environment.variables;
  auto config =
      environment.unclear.empty() ? config::load(asked) : Error{ErrorCode::kInvalidArgument, environment.unclear};
  if (!config) {
    std::fprintf(stderr, "%s\n", config.error().message.c_str());
    if (!environment.unreadable.empty()) {
      std::fprintf(stderr, "read without %s, which this user may not read\n", environment.unreadable.c_str());
    }
  }
  return config;
}

int run_urls(const CliInput& input) {
  const std::string file = input.text("--config", "/etc/cairn/cairn.yaml");
  if (const std::string secrets = service_environment({}, file).unreadable; !secrets.empty())
    return wrong_argument("this user may not read the secrets in " + secrets + "; run the command as root");
  const auto config = load_as_service(file, input);
  if (!config) return kExitConfiguration;
  if (!input.has("which")) return print(connection_text(*config));
  const std::string which = input.text("which");
  if (which == "internal" && !config->has_internal_ports()) return wrong_argument("`client.internal_listen` is off");
  if (!which.ends_with("token")) return print(client_url(*config, which == "internal") + "\n");
  const Result<std::string> token = config->admin_token.empty()
                                        ? read_password_file(config->data_dir + "/" + std::string(kGeneratedTokenFile))
                                        : config->admin_token;
  if (!token)
    return wrong_argument("`admin.token` is not set, and there is no generated one: " + token.error().message);
  return print((which == "token" ? *token : metrics_token_of(*token)) + "\n");
}

int run_config(const CliInput& input, bool show) {
  if (input.has("file") == input.has("--config")) return wrong_argument("name one configuration file");
  const std::string file = input.text("file", input.text("--config"));
  const auto config = load_as_service(file, input);
  if (!config) return kExitConfiguration;
  if (show) return print(config::show(*config));
  const auto doubts = check_certificates(*config);
  if (!doubts) return wrong_argument(doubts.error().message);
  const auto of_log_files =
      check_log_files({{"audit.file", config->origins.at("audit.file"), config->audit_file, false},
                       {"log.file", config->origins.at("log.file"), config->log_file, true}},
                      file);
  if (!of_log_files) return wrong_argument(of_log_files.error().message);
  for (const auto& warnings : {config->warnings, *doubts, *of_log_files}) {
    for (const std::string& warning : warnings) std::fprintf(stderr, "warning: %s\n", warning.c_str());
  }
  std::printf("%s is valid\n", file.c_str());
  return kExitClean;
}

int run_start(const CliInput& input) {
  StartFlags flags;
  flags.bootstrap = input.has("--bootstrap");
  flags.standalone = input.has("--standalone");
  if (flags.standalone && (flags.bootstrap || input.has("--initial-nodes") || input.has("--join")))
    return wrong_argument("--standalone excludes --bootstrap, --initial-nodes and --join");
  flags.exit_zero_only_if_removed = input.has("--exit-zero-only-if-removed");
  const std::string count = input.text("--initial-nodes", "1");
  const auto [end, error] = std::from_chars(count.data(), count.data() + count.size(), flags.initial_nodes);
  if (error != std::errc() || end != count.data() + count.size() || flags.initial_nodes < 1 ||
      flags.initial_nodes > kInitialNodesMax)
    return wrong_argument(
        fmt::format("--initial-nodes takes a number from 1 to {}, not '{}'", kInitialNodesMax, count));
  for (const std::string& list : input.has("--join") ? input.given.at("--join") : std::vector<std::string>()) {
    for (const auto address : std::views::split(list, ',')) {
      if (!address.empty()) flags.join.emplace_back(std::string_view(address));
    }
  }
  for (const std::string& address : flags.join) {
    if (!config::is_address(address)) return wrong_argument(fmt::format("--join '{}' is not HOST:PORT", address));
  }
  const config::LoadRequest loaded_from = request(input.text("--config"), input);
  const auto config = config::load(loaded_from);
  if (!config) {
    std::fprintf(stderr, "cairnd: %s\n", config.error().message.c_str());
    return kExitConfiguration;
  }
  // An exception in a running node is a bug. It must end the process where it is thrown, and leave a core dump.
  return [&]() noexcept { return run_daemon(*config, loaded_from, flags); }();
}

int run_version(const CliInput& input) {
  if (!input.has("--json")) return print(fmt::format("cairnd {} (Redis API {})\n", kVersion, kRedisVersion));
  const nlohmann::json versions{{"cairn_version", kVersion},
                                {"redis_version", kRedisVersion},
                                {"log_format", 1},
                                {"sstable_format", 1},
                                {"peer_protocol", 1}};
  return print(versions.dump() + "\n");
}

CliCommand printing(std::string_view name, std::string_view summary, std::vector<CliArgument> arguments,
                    std::function<Result<std::string>(const CliInput&)> text) {
  return {name, summary, std::move(arguments), false,
          [text = std::move(text)](const CliInput& input) { return print(text(input)); }};
}

void add_config_commands(CliTable& table) {
  const std::vector<CliArgument> file{{"file", "FILE", "YAML file"}, {"--config", "FILE", "the same"}};
  table.insert(table.end(), {{.name = "config", .summary = "inspect a configuration, and change that of running nodes"},
                             {"config check", "validate a file; exit code 2 if it is wrong", file, true,
                              [](const CliInput& input) { return run_config(input, false); }},
                             {"config show", "print every value and where it comes from", file, true,
                              [](const CliInput& input) { return run_config(input, true); }},
                             printing("config schema", "print the JSON Schema of the file, for editors", {},
                                      [](const CliInput&) { return config::json_schema(); }),
                             printing("config keys", "print every key with its allowed values and description", {},
                                      [](const CliInput&) { return key_list(); })});
  add_live_config_commands(table);
}

void add_dump_commands(CliTable& table) {
  const CliArgument file{"file", "FILE", "of a data directory", true};
  const auto disk = storage::make_real_file_system;
  table.insert(
      table.end(),
      {{.name = "dump", .summary = "show a file of a data directory as text, or a part of the documentation"},
       printing("dump log", "show a segment of the log", {file},
                [=](const CliInput& input) { return storage::dump_log_segment(*disk(), input.text("file")); }),
       printing("dump sst", "show an SSTable", {file, {"--rows", "", "every row, not only the properties"}},
                [=](const CliInput& input) {
                  return storage::dump_sstable(*disk(), input.text("file"), input.has("--rows"));
                }),
       printing("dump manifest", "show a manifest", {file},
                [=](const CliInput& input) { return storage::dump_manifest(*disk(), input.text("file")); }),
       printing("dump commands", "print the page of the clients' commands, as Markdown", {},
                [](const CliInput&) { return commands_page(); }),
       printing("dump keys", "print the configuration keys, as Markdown", {},
                [](const CliInput&) { return key_table(); }),
       printing("dump levels", "print the features of each cluster level, as Markdown", {},
                [](const CliInput&) { return level_table(); }),
       printing("dump combinations", "print the settings of a keyspace that go together, as Markdown", {},
                [](const CliInput&) { return combination_table(); }),
       printing("dump routes", "print the operations of the admin API, as Markdown", {},
                [](const CliInput&) { return route_table(); }),
       printing(
           "dump metrics", "print the metrics of a /metrics page on standard input, as Markdown", {},
           [](const CliInput&) { return metric_table(std::string(std::istreambuf_iterator<char>(std::cin), {})); }),
       printing("dump command-line", "print the commands of cairnd, as Markdown", {},
                [](const CliInput&) { return command_line_table(all_commands()); }),
       printing("dump manual", "print the manual page", {},
                [](const CliInput&) { return manual_page(all_commands()); }),
       printing("dump completion", "print the completion for a shell",
                {{"shell", "SHELL", "default: bash", false, false, {"bash", "zsh"}}}, [](const CliInput& input) {
                  return (input.text("shell") == "zsh" ? zsh_completion : bash_completion)(all_commands());
                })});
}

}  // namespace

CliTable all_commands() {
  CliTable table{
      {.name = "start",
       .summary = "run one node in the foreground",
       .arguments =
           {{"--config", "FILE", "YAML file", true},
            {"--standalone", "", "run a cluster of this node alone, which no other node can join"},
            {"--bootstrap", "", "create a cluster, unless a node of --join has one; no effect on existing data"},
            {"--initial-nodes", "N", "with --bootstrap: nodes to wait for before the cluster serves"},
            {"--join", "HOST:PORT,...", "peer addresses of members", false, true},
            {"--exit-zero-only-if-removed", "",
             "for `restart: on-failure`: exit with 0 if the cluster has removed the node, and with 143 on a signal"}},
       .takes_settings = true,
       .run = run_start}};
  add_status_commands(table);
  add_check_command(table);
  table.push_back({"urls",
                   "print how to connect and how to log in to the console, with the secrets",
                   {{"which",
                     "WHICH",
                     "print only this URL, the admin token, or the token for Prometheus",
                     false,
                     false,
                     {"client", "internal", "token", "metrics-token"}},
                    {"--config", "FILE", "the node's configuration (/etc/cairn/cairn.yaml)"}},
                   false,
                   run_urls});
  add_node_commands(table);
  add_range_commands(table);
  add_keyspace_commands(table);
  add_job_commands(table);
  add_transaction_commands(table);
  add_hot_keys_command(table);
  add_trace_command(table);
  add_storage_commands(table);
  add_config_commands(table);
  add_user_commands(table);
  add_cert_commands(table);
  add_backup_commands(table);
  add_recover_command(table);
  add_upgrade_commands(table);
  table.push_back(
      {.name = "restore",
       .summary = "make a copied data directory part of a cluster of its own",
       .arguments = {{"--data-dir", "DIR", "the copy of a node's data_dir; no node may run on it", true},
                     {"--name", "NAME", "name of the new cluster; use the same for all its directories", true}},
       .run = [](const CliInput& input) { return run_restore(input.text("--data-dir"), input.text("--name")); }});
  add_transfer_commands(table);
  add_export_command(table);
  add_api_commands(table);
  add_lab_commands(table);
  add_bench_commands(table);
  add_dump_commands(table);
  table.push_back({"version",
                   "print the version",
                   {{"--json", "", "machine-readable, including format versions"}},
                   false,
                   run_version});
  return table;
}

// Libraries throw if, for example, the working directory has been removed or the output cannot be written.
int run_cli(int argc, char** argv) {
  try {
    char** argument = argv + std::min(argc, 1);
    const std::vector<std::string> words(argument, argv + argc);
    for (const std::string& masked : with_secrets_masked(words)) std::ranges::copy(masked, *argument++);
    return run_command_line(all_commands(), words);
  } catch (const std::exception& failure) {
    std::fprintf(stderr, "cairnd: %s\n", terminal_text(failure.what()).c_str());
    return kExitRunTime;
  }
}

}  // namespace cairn::server
