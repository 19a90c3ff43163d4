#include "server/cli/lab/lab_commands.h"

#include <fmt/format.h>

#include <cstdio>
#include <ranges>

#include "base/text.h"
#include "server/cli/lab/demo.h"
#include "server/cli/lab/lab_client.h"
#include "server/daemon/daemon.h"

namespace cairn::server {
namespace {

bool parse_optional_number_option(const CliInput& input, const char* name, std::optional<unsigned>& number) {
  if (!input.has(name)) return true;
  const std::string text = input.text(name);
  if (parse_whole_text(text, number.emplace())) return true;
  fmt::print(stderr, "cairnd: {} takes a number, not '{}'\n", name, text);
  return false;
}

int start_demo(const CliInput& input) {
  DemoOptions options;
  if (!parse_optional_number_option(input, "--nodes", options.nodes) ||
      !parse_optional_number_option(input, "--port", options.port))
    return kExitConfiguration;
  if (input.has("--sharding")) options.sharding = input.text("--sharding");
  options.dir = input.text("--dir", options.dir);
  options.ephemeral = input.has("--ephemeral");
  options.lab = input.has("--lab");
  options.tls = input.has("--tls");
  const std::string sites = input.text("--sites");
  for (const auto site : std::views::split(sites, ',')) options.sites.emplace_back(std::string_view(site));
  if (input.has("--sites") && sites.empty()) options.sites.emplace_back();  // The empty name is refused later.
  options.settings = input.settings;
  return run_demo(options);
}

}  // namespace

void add_lab_commands(CliTable& table) {
  table.push_back({.name = "demo",
                   .summary = "run a cluster of processes on loopback",
                   .arguments = {{"--nodes", "N", "nodes (3)"},
                                 {"--port", "PORT", "first client port (6379)"},
                                 {"--sharding", "KIND", "hash or whole (hash)"},
                                 {"--dir", "DIR", "where the nodes live (./cairn-demo)"},
                                 {"--ephemeral", "", "in a temporary directory, removed at the end"},
                                 {"--tls", "", "with TLS, and its own CA"},
                                 {"--lab", "", "with switches for nodes and links: a page, and `cairnd lab`"},
                                 {"--sites", "NAME,...", "zones that the nodes take in turn (lab: east,west,north)"}},
                   .takes_settings = true,
                   .run = start_demo});
  add_lab_fault_commands(table);
}

}  // namespace cairn::server
