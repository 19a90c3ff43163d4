#include "server/cli/operator/production_check.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <functional>
#include <map>
#include <optional>
#include <ranges>
#include <set>

#include "config/node_config.h"
#include "server/cli/parts/terminal_text.h"
#include "server/cluster/wire/address.h"
#include "server/commands/acl/authorize.h"

namespace cairn::server {
namespace {

using nlohmann::json;

constexpr size_t kProductionCopiesMin = 3;
constexpr double kSlowSyncSeconds = 0.010;  // SSDs and network volumes stay below this, and hard disks do not.

// Collects the findings of one check.
class CheckReport {
 public:
  CheckReport(const ClusterSurvey& of, std::string_view check) : survey(of), check_(check) {}

  void fail(std::string text, std::string remedy) {
    findings.push_back({check_, CheckFinding::Verdict::kFailed, std::move(text), std::move(remedy)});
  }
  void doubt(std::string text, std::string remedy) {
    findings.push_back({check_, CheckFinding::Verdict::kUnknown, std::move(text), std::move(remedy)});
  }

  // Returns the items of an answer. If that has not come, there are none, and the check is unknown.
  json items_of(const Result<json>& answer, std::string_view what) {
    if (answer) return *answer;
    doubt(fmt::format("{} cannot be read: {}", what, answer.error().message),
          "Run the check as an admin, when `cairnd status` is ok.");
    return json::array();
  }

  // Fails the members for which `is_wrong` holds. `state` continues a sentence that begins with their numbers.
  void fail_records(const std::function<bool(const json&)>& is_wrong, std::string_view state, std::string remedy) {
    fail_members([&](const MemberSurvey& member) { return is_wrong(member.record); }, state, std::move(remedy));
  }
  // The same for what only a node itself can say. If a node has not answered, the check is unknown.
  void fail_nodes(const std::function<bool(const json&, const NodeSurvey&)>& is_wrong, std::string_view state,
                  std::string remedy) {
    needs_all_nodes = true;
    fail_members([&](const MemberSurvey& member) { return member.answer && is_wrong(member.record, *member.answer); },
                 state, std::move(remedy));
  }
  // Fails the nodes on which the member `field` of a setting is not `wanted`.
  void require_setting(std::string_view key, const char* field, const json& wanted, std::string_view state,
                       std::string remedy) {
    fail_nodes([&](const json&, const NodeSurvey& node) { return setting_of(node, key).at(field) != wanted; }, state,
               std::move(remedy));
  }

  std::string nodes_text(const std::function<bool(const MemberSurvey&)>& is_meant) const {
    std::vector<uint64_t> ids;
    for (const MemberSurvey& member : survey.members) {
      if (is_meant(member)) ids.push_back(member.record.at("id").get<uint64_t>());
    }
    return ids.empty() ? "" : fmt::format("node{} {}", ids.size() == 1 ? "" : "s", fmt::join(ids, ", "));
  }

  // If the node lacks the key, the result is null, and at() throws.
  static json setting_of(const NodeSurvey& node, std::string_view key) {
    for (const json& setting : node.config) {
      if (setting.at("key").get<std::string>() == key) return setting;
    }
    return nullptr;
  }

  const ClusterSurvey& survey;
  std::vector<CheckFinding> findings;
  bool needs_all_nodes = false;

 private:
  void fail_members(const std::function<bool(const MemberSurvey&)>& is_wrong, std::string_view state,
                    std::string remedy) {
    if (const std::string nodes = nodes_text(is_wrong); !nodes.empty())
      fail(fmt::format("{}: {}", nodes, state), std::move(remedy));
  }

  std::string_view check_;
};

std::string text_at(const json& object, const char* field) { return object.at(field).get<std::string>(); }

// Some problems, such as a certificate that expires, are known only to the node that has them.
void judge_status(CheckReport& report) {
  const ClusterSurvey& survey = report.survey;
  std::set<std::string> told;
  const auto pass_on = [&](const json& messages, const std::string& source) {
    const std::set<std::string> earlier = told;
    for (const json& message : messages) {
      if (message.at("severity") == "note" || earlier.contains(text_at(message, "name"))) continue;
      told.insert(text_at(message, "name"));
      report.fail(source + text_at(message, "text"), text_at(message, "hint"));
    }
  };
  pass_on(survey.cluster.at("messages"), "");
  for (const MemberSurvey& member : survey.members) {
    const auto id = member.record.at("id").get<uint64_t>();
    if (member.answer) {
      pass_on(member.answer->messages, fmt::format("node {} says: ", id));
    } else {
      report.doubt(fmt::format("node {} cannot be checked: {}", id, member.answer.error().message),
                   "Start it, or remove it with `cairnd node decommission`.");
    }
  }
  if (!told.empty()) return;
  if (survey.cluster.at("status") != "ok") {
    report.fail("the status is " + text_at(survey.cluster, "status"), "`cairnd status` tells why.");
  } else if (survey.cluster.at("can_lose_one_more_node") != true) {
    report.fail("the failure of one node would stop some keys", "`cairnd status` tells which.");
  }
}

// A node that names no machine is known by the host of its peer address.
void judge_machines(CheckReport& report) {
  std::set<std::string> machines;
  std::map<std::string, size_t> nodes_at_host;
  const auto host_of_node = [](const json& node) {
    const std::string address = text_at(node, "peer_addr");
    return config::is_loopback(address) ? "localhost" : split_address(address).first;
  };
  for (const MemberSurvey& member : report.survey.members) {
    const std::string machine = text_at(member.record, "machine"), host = host_of_node(member.record);
    ++nodes_at_host[host];
    if (member.record.at("membership") != "leaving") machines.insert(machine.empty() ? host : machine);
  }
  if (machines.size() < kProductionCopiesMin)
    report.fail("the cluster runs on " + count_text(machines.size(), "machine"),
                "Run nodes on three or five machines.");
  report.fail_records(
      [&](const json& node) { return text_at(node, "machine").empty() && nodes_at_host.at(host_of_node(node)) > 1; },
      "another node has the same host, so replicas may share a machine", "Set cluster.machine.");
}

void judge_zones(CheckReport& report) {
  report.fail_records([](const json& node) { return text_at(node, "zone").empty(); }, "cluster.zone is not set",
                      "Set it to the rack or data center. Only three zones survive the loss of any one.");
}

void judge_addresses(CheckReport& report) {
  const auto is_local = [](const json& node) {
    return std::ranges::any_of(std::array{"client_addr", "tls_addr", "cluster_addr"}, [&](const char* field) {
      const std::string address = text_at(node, field);
      return !address.empty() && (config::is_wildcard(address) || config::is_loopback(address));
    });
  };
  report.fail_records(is_local, "clients are sent to an address that works only on the node's own machine",
                      "Set client.advertise, or client.tls_advertise, and client.cluster_advertise.");
}

void judge_memory(CheckReport& report) {
  report.fail_nodes(
      [](const json&, const NodeSurvey& node) {
        return CheckReport::setting_of(node, "memory.budget").at("origin") == "default";
      },
      "memory.budget is not set, and the default takes only a quarter of a machine",
      "Set it. In a container with a memory limit, `auto` is right.");
}

void judge_disk_space(CheckReport& report) {
  const auto lacks_facts = [](const MemberSurvey& member) {
    return member.answer && member.record.at("facts").is_null();
  };
  if (const std::string nodes = report.nodes_text(lacks_facts); !nodes.empty())
    report.doubt(nodes + ": the disk has not been reported yet", "Run the check again.");
  report.fail_nodes(
      [](const json& record, const NodeSurvey&) {
        const json& facts = record.at("facts");
        return !facts.is_null() && facts.at("disk_room_bytes").get<uint64_t>() < facts.at("disk_bytes").get<uint64_t>();
      },
      "the data takes more than half of its space", "Enlarge the disk or disk.budget, or add nodes.");
}

// None: the node has not synced its WAL yet.
std::optional<double> mean_sync_seconds(const NodeSurvey& node) {
  const auto sample = [&](std::string_view suffix) {
    const std::string start = fmt::format("\ncairn_log_sync_duration_seconds_{} ", suffix);
    const size_t at = node.metrics.find(start);
    return at == std::string::npos ? 0.0 : std::strtod(node.metrics.c_str() + at + start.size(), nullptr);
  };
  return sample("count") > 0 ? std::optional(sample("sum") / sample("count")) : std::nullopt;
}

void judge_disk_speed(CheckReport& report) {
  const auto is_unmeasured = [](const MemberSurvey& member) {
    return member.answer && !mean_sync_seconds(*member.answer);
  };
  if (const std::string nodes = report.nodes_text(is_unmeasured); !nodes.empty())
    report.doubt(nodes + ": no sync has been measured yet", "Run `cairnd probe`, and then the check again.");
  report.fail_nodes([](const json&, const NodeSurvey& node) { return mean_sync_seconds(node) > kSlowSyncSeconds; },
                    fmt::format("a sync of the WAL takes more than {:.0f} ms on average", kSlowSyncSeconds * 1000),
                    "Give each node an SSD of its own.");
}

// A keyspace that may evict any key is a cache, whose data may be lost.
void judge_keyspaces(CheckReport& report) {
  for (const json& keyspace : report.items_of(report.survey.keyspaces, "the keyspaces")) {
    const std::string name = text_at(keyspace, "name"), durability = text_at(keyspace, "durability");
    const auto set = [&](std::string_view option) {
      return fmt::format("Run `cairnd keyspace set {} {}`.", name, option);
    };
    if (keyspace.at("eviction") != "noeviction" && keyspace.at("max_bytes").is_null())
      report.fail(fmt::format("keyspace {} may evict keys, but has no size limit", name), set("--max-bytes SIZE"));
    if (text_at(keyspace, "eviction").starts_with("allkeys")) continue;
    if (const auto copies = keyspace.at("replication_factor").get<uint64_t>(); copies < kProductionCopiesMin)
      report.fail(fmt::format("keyspace {} has {}", name, count_text(copies, "replica")),
                  set("--replication-factor 3"));
    if (durability != "always" && durability != "quorum" && durability != "all") {
      report.fail(fmt::format("keyspace {} can lose confirmed writes, because its durability is {}", name, durability),
                  set("--durability quorum"));
    }
  }
}

void judge_settings(CheckReport& report) {
  for (const json& note : report.survey.cluster.at("notes")) {
    if (note.at("name") == "setting_differs") report.fail(text_at(note, "text"), text_at(note, "hint"));
  }
  std::set<std::string> keys;
  for (const MemberSurvey& member : report.survey.members) {
    for (const json& setting : member.answer ? member.answer->config : json::array()) {
      if (text_at(setting, "origin") == config::kRuntime) keys.insert(text_at(setting, "key"));
    }
  }
  report.fail_nodes(
      [](const json&, const NodeSurvey& node) {
        return std::ranges::any_of(node.config,
                                   [](const json& one) { return text_at(one, "origin") == config::kRuntime; });
      },
      fmt::format("a restart would undo the change of {}", fmt::join(keys, ", ")),
      "Store a cluster setting with `cairnd config set`. Write any other one into the file, and reload it.");
}

void judge_secrets(CheckReport& report) {
  report.require_setting("peer.secret", "set", true, "peer.secret is not set",
                         "Give all nodes the same long random value.");
  report.require_setting("admin.token", "set", true, "admin.token is not set",
                         "Give all nodes the same long random value, and keep it for emergencies.");
  report.require_setting("insecure", "value", false, "`insecure` lets it start without secrets", "Remove the setting.");
  for (const char* key : {"requirepass_second", "peer.secret_second"})
    report.require_setting(key, "set", false, fmt::format("{} is still accepted", key), "Finish the rotation.");
}

void judge_tls(CheckReport& report) {
  report.require_setting("client.listen", "value", "off", "clients can connect without TLS",
                         "Set client.tls_listen, and client.listen to off. `cairnd cert enable` does that.");
  report.require_setting("peer.tls", "value", "require", "other nodes can connect without TLS",
                         "Set peer.tls to require. A running cluster goes through accept and dial first.");
  report.require_setting("admin.tls", "value", "require", "the admin API answers without TLS",
                         "Set admin.tls to require.");
}

// Rules that this version cannot read count as dangerous.
bool allows_dangerous_commands(const json& listed) {
  if (!listed.contains("rules")) return true;
  const std::string rules = text_at(listed, "rules");
  std::vector<std::string_view> words;
  for (const auto word : std::views::split(rules, ' ')) words.emplace_back(word);
  acl::User user;
  if (!user.apply_setuser_rules(words)) return true;
  const std::vector<std::vector<std::string_view>> commands = {
      {"FLUSHALL"}, {"FLUSHDB"}, {"CONFIG", "SET", "a", "b"}, {"ACL", "SETUSER", "a"}, {"MONITOR"}, {"SLOWLOG", "GET"}};
  return std::ranges::any_of(commands, [&](const std::vector<std::string_view>& command) {
    const auto denial = acl::find_command_acl_denial(user.selectors, look_up(command), acl::AccessContext(0));
    return !denial || denial->reason != acl::Denial::Reason::kCommand;
  });
}

void judge_users(CheckReport& report) {
  std::vector<std::string> open, dangerous;
  bool has_admin = false;
  for (const json& user : report.items_of(report.survey.users, "the users")) {
    if (user.at("enabled") == false) continue;
    const std::string name = text_at(user, user.contains("name") ? "name" : "name_escaped");
    has_admin = has_admin || user.at("role") == "admin";
    if (name == acl::kDefaultName) {
      report.fail("the user default is on", "Give each application a user, and run `ACL SETUSER default off`.");
      continue;
    }
    if (user.at("nopass") == true) open.push_back(name);
    if (user.at("role") == "none" && allows_dangerous_commands(user)) dangerous.push_back(name);
  }
  if (!open.empty()) {
    report.fail(fmt::format("these users need no password: {}", fmt::join(open, ", ")),
                "Run `ACL SETUSER NAME >PASSWORD`.");
  }
  if (!dangerous.empty()) {
    report.fail(
        fmt::format("these users may flush keyspaces or administer the cluster: {}", fmt::join(dangerous, ", ")),
        "Run `ACL SETUSER NAME -@dangerous +info`.");
  }
  if (report.survey.users && !has_admin) {
    report.fail("no user has the role admin, so people share admin.token",
                "Run `cairnd user set NAME --role ROLE` for each person.");
  }
}

void judge_audit(CheckReport& report) {
  report.require_setting("audit.file", "set", true, "audit.file is not set",
                         "Set it, and ship that file to another machine.");
}

void judge_backups(CheckReport& report) {
  std::vector<std::string> scheduled;
  for (const json& store : report.items_of(report.survey.backup_schedules, "the schedules of backups")) {
    if (store.at("every").is_null()) continue;
    const std::string name = scheduled.emplace_back(text_at(store, "store"));
    const std::string remedy = fmt::format("Run `cairnd backup create --store {}`, and see why it fails.", name);
    if (store.at("last_good_ms").is_null()) {
      report.fail(fmt::format("the store {} has no backup yet", name), remedy);
    } else if (store.at("overdue") == true || !text_at(store, "failure").empty()) {
      report.fail(fmt::format("the latest backup into the store {} is overdue or has failed", name), remedy);
    }
  }
  if (report.survey.backup_schedules && scheduled.empty())
    report.fail("no backups are scheduled", "Set backup.stores, and run `cairnd backup schedule --every 1d`.");
  // Any node may have to make the next backup.
  for (const std::string& name : scheduled) {
    const auto lacks_store = [&](const json&, const NodeSurvey& node) {
      const auto stores = config::items_of(text_at(CheckReport::setting_of(node, "backup.stores"), "value"));
      return std::ranges::none_of(stores, [&](const std::string& store) { return store.starts_with(name + "="); });
    };
    report.fail_nodes(lacks_store, "backup.stores lacks " + name, "Give all nodes the same stores.");
  }
  report.require_setting("backup.key_file", "set", true, "backups are not encrypted",
                         "Set backup.key_file, and keep a copy of the key elsewhere.");
}

struct ProductionCheck {
  std::string_view name;
  std::string_view if_ok;
  void (*judge)(CheckReport&);
};

constexpr auto kProductionChecks = std::to_array<ProductionCheck>({
    {"status", "no node reports a problem, and any one node may fail", judge_status},
    {"machines", "the nodes run on at least three machines", judge_machines},
    {"zones", "every node names its zone", judge_zones},
    {"addresses", "clients are sent to addresses that other machines can use", judge_addresses},
    {"memory", "every node has a chosen memory.budget", judge_memory},
    {"disk-space", "every node has room for twice its data", judge_disk_space},
    {"disk-speed", "every node syncs its WAL fast enough", judge_disk_speed},
    {"keyspaces", "data has three durable replicas, and caches have a size limit", judge_keyspaces},
    {"settings", "the nodes agree, and a restart changes no setting", judge_settings},
    {"secrets", "every node has a peer secret and an admin token", judge_secrets},
    {"tls", "clients, nodes and the admin API need TLS", judge_tls},
    {"users", "default is off, applications have no dangerous commands, and people have roles", judge_users},
    {"audit", "every node writes an audit log", judge_audit},
    {"backups", "encrypted backups are scheduled and current", judge_backups},
});

}  // namespace

std::string_view to_string(CheckFinding::Verdict verdict) {
  constexpr auto kNames = std::to_array<std::string_view>({"ok", "failed", "unknown", "ignored"});
  return kNames.at(static_cast<size_t>(verdict));
}

std::vector<std::string_view> production_check_names() {
  std::vector<std::string_view> names;
  for (const ProductionCheck& check : kProductionChecks) names.push_back(check.name);
  return names;
}

std::vector<CheckFinding> check_for_production(const ClusterSurvey& survey, const std::vector<std::string>& ignored) {
  std::vector<CheckFinding> all;
  for (const ProductionCheck& check : kProductionChecks) {
    CheckReport report(survey, check.name);
    check.judge(report);
    const std::string silent = report.nodes_text([](const MemberSurvey& member) { return !member.answer; });
    if (report.needs_all_nodes && !silent.empty()) report.doubt(silent + ": no answer", "");
    for (CheckFinding& finding : report.findings) {
      if (std::ranges::count(ignored, check.name) != 0) finding.verdict = CheckFinding::Verdict::kIgnored;
      all.push_back(std::move(finding));
    }
    if (report.findings.empty()) all.push_back({check.name, CheckFinding::Verdict::kOk, std::string(check.if_ok)});
  }
  return all;
}

std::string production_obstacles(const std::vector<CheckFinding>& findings) {
  std::vector<std::string> parts;
  for (const auto verdict : {CheckFinding::Verdict::kFailed, CheckFinding::Verdict::kUnknown}) {
    std::vector<std::string_view> checks;
    for (const CheckFinding& finding : findings) {
      if (finding.verdict == verdict && std::ranges::count(checks, finding.check) == 0) checks.push_back(finding.check);
    }
    if (!checks.empty()) parts.push_back(fmt::format("{}: {}", to_string(verdict), fmt::join(checks, ", ")));
  }
  return fmt::format("{}", fmt::join(parts, "; "));
}

}  // namespace cairn::server
