// cairnd config get, set and unset: the configuration of a running cluster.
#include <fmt/format.h>

#include <algorithm>

#include "config/node_config.h"
#include "server/cli/operator/operator_call.h"
#include "server/cli/operator/operator_commands.h"
#include "server/cli/parts/terminal_text.h"
#include "server/cluster/state/primary_zone.h"
#include "server/commands/rows/level.h"

namespace cairn::server {
namespace {

using nlohmann::json;

constexpr int kConfigRetries = 20;  // Other nodes may have taken the previous step of peer.tls only a moment ago.

std::string setting_cell(const json& key) {
  if (key.at("kind") == "secret") return key.at("set").get<bool>() ? "(set)" : "-";
  const json& value = key.at("value");
  if (value.is_boolean()) return value.dump();
  return key.at("kind") == "bytes" ? size_cell(value) : value_cell(value);
}

Result<void> get_live_keys(const OperatorCall& call) {
  if (!call.input.has("name")) {
    return call.ask_nodes("GET", "/v1/config",
                          table_view({{"KEY", "/key"}, {"VALUE", "", setting_cell}, {"FROM", "/origin"}}));
  }
  return call.ask_nodes("GET", "/v1/config/" + url_text(call.input.text("name")), [](const json& key) {
    return terminal_text(fmt::format("{} ({})", setting_cell(key), value_cell(key.at("origin")))) + "\n";
  });
}

// What this build would refuse is refused before the first node changes.
Result<json> live_changes(const CliInput& input) {
  json changes = json::object();
  config::LoadRequest trial{.file = {}, .flags = {{"data_dir", "/"}, {"insecure", "true"}}, .environment = {}};
  for (const std::string& word : input.given.at("setting")) {
    const size_t equals = word.find('=');
    if (equals == std::string::npos) return Error{ErrorCode::kInvalidArgument, "write each setting as KEY=VALUE"};
    const std::string name = word.substr(0, equals);
    const config::KeySpec* key = config::find_key(name);
    if (std::string text = config::creation_only_text(name); !text.empty())
      return Error{ErrorCode::kInvalidArgument, std::move(text)};
    if (key != nullptr && key->scope == config::KeyScope::kNodeAtStart) {
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("{} cannot change in a running node. Change the file, and restart the node", name)};
    }
    if (key != nullptr && key->scope == config::KeyScope::kNodeByFile) {
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("{} changes only in the file. Write it there, and send the node SIGHUP", name)};
    }
    // Secrets are right or wrong only beside the node's others, and only the cluster knows its zones.
    if (key == nullptr || (key->kind != config::KeyKind::kSecret && name != kPrimaryZoneKey))
      trial.flags.emplace_back(name, word.substr(equals + 1));
    changes[name] = word.substr(equals + 1);
  }
  if (const auto loaded = config::load(trial); !loaded)
    return Error{ErrorCode::kInvalidArgument, loaded.error().message};
  return changes;
}

std::string changes_view(const json& changes) {
  std::vector<std::string> parts;
  for (const json& change : changes) {
    parts.push_back(fmt::format("{}: {} -> {}", value_cell(change.at("key")), value_cell(change.at("before")),
                                value_cell(change.at("after"))));
  }
  return terminal_text(parts.empty() ? "as before" : value_cell(parts)) + "\n";
}

Result<json> preview_changes(const AdminClient& node, const json& changes) {
  json list = json::array();
  for (const auto& change : changes.items()) {
    CAIRN_TRY(const json key, node.get("/v1/config/" + url_text(change.key())));
    const json hidden = change.value() == "" ? "(none)" : "(new)";
    if (change.value().is_null()) {
      list.push_back({{"key", change.key()}, {"before", setting_cell(key)}, {"after", "(that of the files)"}});
      continue;
    }
    list.push_back({{"key", change.key()},
                    {"before", setting_cell(key)},
                    {"after", key.at("kind") == "secret" ? hidden : change.value()}});
  }
  return list;
}

// A node of the previous release changes only itself, and cannot remove a value.
Result<bool> knows_scopes(const AdminClient& node) {
  CAIRN_TRY(const json key, node.get("/v1/config/log.level"));
  return key.contains("scope");
}

Result<json> patch_node(const AdminClient& node, const json& changes) {
  CAIRN_TRY(const bool is_current, knows_scopes(node));
  if (!is_current && std::ranges::any_of(changes, &json::is_null))
    return Error{ErrorCode::kUnsupported, "it runs an older version; send it SIGHUP to return to its files"};
  return node.with_retries(kConfigRetries).call("PATCH", is_current ? "/v1/config?scope=node" : "/v1/config", changes);
}

// What the cluster stores is sent once. The other keys go to every node, and so do cluster settings during an upgrade.
Result<void> send_changes(const OperatorCall& call, const json& changes) {
  const bool dry_run = call.input.has("--dry-run"), names_node = call.input.has("--node");
  CAIRN_TRY(const bool stores_passwords, knows_scopes(call.client));
  CAIRN_TRY(const json cluster, call.client.get("/v1/cluster"));
  const bool stores_settings = cluster.at("level") >= kStoredSettingsLevel;
  json stored = json::object(), of_nodes = json::object();
  for (const auto& item : changes.items()) {
    const config::KeySpec* key = config::find_key(item.key());
    const bool is_stored = item.key().starts_with("requirepass")
                               ? stores_passwords
                               : stores_settings && key != nullptr && key->of_cluster();
    (is_stored && !names_node ? stored : of_nodes)[item.key()] = item.value();
  }
  const auto store = [&](const AdminClient& node) {
    return dry_run ? preview_changes(node, stored)
                   : node.with_retries(kConfigRetries).call("PATCH", "/v1/config", stored);
  };
  const auto change_node = [&](const AdminClient& node) {
    return dry_run ? preview_changes(node, of_nodes) : patch_node(node, of_nodes);
  };
  if (!stored.empty()) CAIRN_TRY_VOID(call.on_nodes(store, changes_view, ""));
  if (!of_nodes.empty()) CAIRN_TRY_VOID(call.on_nodes(change_node, changes_view, "all"));
  if (dry_run) {
    call.tell("dry run: nothing was changed");
  } else if (std::ranges::any_of(of_nodes, [](const json& value) { return !value.is_null(); })) {
    call.tell("this lasts until a node restarts or reloads; its file is unchanged");
  }
  return {};
}

Result<void> set_live_keys(const OperatorCall& call) {
  CAIRN_TRY(const json changes, live_changes(call.input));
  for (const auto& item : changes.items()) {
    const config::KeySpec* key = config::find_key(item.key());
    const bool removes_secret = key != nullptr && key->kind == config::KeyKind::kSecret && item.value() == "";
    if (removes_secret && !call.input.has("--dry-run") && !item.key().ends_with("_second"))
      CAIRN_TRY_VOID(call.confirm(fmt::format("this removes the secret {}", item.key())));
  }
  return send_changes(call, changes);
}

Result<void> unset_live_keys(const OperatorCall& call) {
  json changes = json::object();
  for (const std::string& name : call.input.given.at("name")) changes[name] = nullptr;
  return send_changes(call, changes);
}

}  // namespace

void add_live_config_commands(CliTable& table) {
  table.push_back(operator_command("config get", "show the values of a running node",
                                   {{"name", "KEY", "default: all"}, kNodesOption}, get_live_keys));
  const CliArgument one_node{"--node", "NODE|all",
                             "only on that node, by number or name, until it restarts or reloads"};
  table.push_back(operator_command(
      "config set", "change settings of the running cluster",
      {{"setting", "KEY=VALUE", "such as log.level=debug", true, true}, one_node, kDryRunOption, kYesOption},
      set_live_keys));
  table.push_back(operator_command("config unset", "remove stored settings, so that the files apply again",
                                   {{"name", "KEY", "such as log.level", true, true}, one_node, kDryRunOption},
                                   unset_live_keys));
}

}  // namespace cairn::server
