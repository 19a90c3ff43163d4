// What `cairnd check` makes of the answers of five nodes.
#include "server/cli/operator/production_check.h"

#include <fmt/format.h>

#include <catch2/catch.hpp>
#include <functional>

#include "config/node_config.h"
#include "server/admin/config_json.h"

using namespace cairn;
using namespace cairn::server;
using nlohmann::json;

namespace {

using Settings = std::vector<std::pair<std::string, std::string>>;

json production_settings(const Settings& changes = {}, const std::string& origin = "cairn.yaml:1") {
  config::NodeConfig config;
  const Settings usual = {{"memory.budget", "50%"}, {"peer.secret", "s"},        {"admin.token", "0123456789abcdef"},
                          {"client.listen", "off"}, {"peer.tls", "require"},     {"admin.tls", "require"},
                          {"audit.file", "/audit"}, {"backup.key_file", "/key"}, {"backup.stores", "main=/backups"}};
  for (const auto& [key, value] : usual) REQUIRE(config::set_key(config, key, value, "cairn.yaml:1"));
  for (const auto& [key, value] : changes) REQUIRE(config::set_key(config, key, value, origin));
  return config_json(config);
}

std::string sync_metrics(double seconds, int count) {
  return fmt::format("\ncairn_log_sync_duration_seconds_sum {}\ncairn_log_sync_duration_seconds_count {}\n", seconds,
                     count);
}

ClusterSurvey ready_survey() {
  ClusterSurvey survey;
  survey.cluster = {
      {"status", "ok"}, {"can_lose_one_more_node", true}, {"messages", json::array()}, {"notes", json::array()}};
  for (int id = 1; id <= 5; ++id) {
    const json record = {{"id", id},
                         {"membership", "up"},
                         {"machine", ""},
                         {"zone", fmt::format("zone{}", id % 3)},
                         {"peer_addr", fmt::format("10.0.0.{}:7379", id)},
                         {"client_addr", ""},
                         {"cluster_addr", fmt::format("10.0.0.{}:9379", id)},
                         {"tls_addr", fmt::format("10.0.0.{}:6379", id)},
                         {"facts", {{"disk_bytes", 100}, {"disk_room_bytes", 100}}}};
    survey.members.push_back({record, NodeSurvey{production_settings(), json::array(), sync_metrics(1, 1000)}});
  }
  survey.keyspaces = json::parse(R"([
    {"name": "default", "durability": "always", "eviction": "noeviction", "max_bytes": null, "replication_factor": 3},
    {"name": "cache", "durability": "memory", "eviction": "allkeys-lru", "max_bytes": 1000, "replication_factor": 2}])");
  survey.users = json::parse(R"([
    {"name": "ada", "enabled": true, "nopass": false, "role": "admin", "rules": "~* &* +@all"},
    {"name": "default", "enabled": false, "nopass": true, "role": "none", "rules": "~* &* +@all"},
    {"name": "shop", "enabled": true, "nopass": false, "role": "none", "rules": "~shop:* +@all -@dangerous +info"}])");
  survey.backup_schedules =
      json::parse(R"([{"store": "main", "every": "1d", "last_good_ms": 5, "overdue": false, "failure": ""}])");
  return survey;
}

std::string obstacles_of(const ClusterSurvey& survey, const std::vector<std::string>& ignored = {}) {
  return production_obstacles(check_for_production(survey, ignored));
}

json status_message(const char* name, const char* severity) {
  return {{"name", name}, {"severity", severity}, {"text", std::string("of ") + name}, {"hint", "Repair it."}};
}

}  // namespace

TEST_CASE("production check: a cluster that follows the manual passes every check") {
  ClusterSurvey survey = ready_survey();
  survey.cluster["messages"].push_back(status_message("harmless", "note"));
  const std::vector<CheckFinding> findings = check_for_production(survey, {});
  CHECK(production_obstacles(findings).empty());
  CHECK(findings.size() == production_check_names().size());
}

TEST_CASE("production check: each mistake fails its own check and no other, with a remedy") {
  struct Mistake {
    std::string check, says;
    std::function<void(ClusterSurvey&)> make;
  };
  const auto set = [](const Settings& changes, const std::string& origin = "cairn.yaml:2") {
    return [=](ClusterSurvey& s) { s.members[3].answer->config = production_settings(changes, origin); };
  };
  const auto record = [](const char* field, const json& value) {
    return [=](ClusterSurvey& s) { s.members[3].record[field] = value; };
  };
  const auto item = [](Result<json> ClusterSurvey::*list, size_t at, const char* field, const json& value) {
    return [=](ClusterSurvey& s) { (s.*list)->at(at)[field] = value; };
  };
  const auto keyspaces = &ClusterSurvey::keyspaces, users = &ClusterSurvey::users,
             stores = &ClusterSurvey::backup_schedules;
  const std::vector<Mistake> mistakes = {
      {"status", "of settings_differ",
       [](auto& s) { s.cluster["messages"].push_back(status_message("settings_differ", "warning")); }},
      {"status", "node 4 says",
       [](auto& s) { s.members[3].answer->messages.push_back(status_message("expires", "warning")); }},
      {"status", "degraded", [](auto& s) { s.cluster["status"] = "degraded"; }},
      {"status", "failure of one node", [](auto& s) { s.cluster["can_lose_one_more_node"] = false; }},
      {"machines", "2 machines", [](auto& s) { s.members.resize(2); }},
      {"machines", "1 machine",
       [](auto& s) {
         for (auto& member : s.members) member.record["machine"] = "db1";
       }},
      {"machines", "nodes 1, 4", record("peer_addr", "10.0.0.1:7380")},
      {"zones", "node 4", record("zone", "")},
      {"addresses", "node 4", record("tls_addr", "0.0.0.0:6379")},
      {"addresses", "node 4", record("cluster_addr", "127.0.0.1:9379")},
      {"memory", "node 4", set({{"memory.budget", "auto"}}, "default")},
      {"disk-space", "node 4", record("facts", {{"disk_bytes", 101}, {"disk_room_bytes", 100}})},
      {"disk-speed", "node 4", [](auto& s) { s.members[3].answer->metrics = sync_metrics(11, 1000); }},
      {"keyspaces", "2 replicas", item(keyspaces, 0, "replication_factor", 2)},
      {"keyspaces", "own-disk", item(keyspaces, 0, "durability", "own-disk")},
      {"keyspaces", "no size limit", item(keyspaces, 1, "max_bytes", nullptr)},
      {"keyspaces", "keyspace cache", item(keyspaces, 1, "eviction", "volatile-lru")},
      {"settings", "of setting_differs",
       [](auto& s) { s.cluster["notes"].push_back(status_message("setting_differs", "note")); }},
      {"settings", "log.level", set({{"log.level", "debug"}}, "runtime")},
      {"secrets", "node 4: peer.secret", set({{"peer.secret", ""}})},
      {"secrets", "node 4: admin.token", set({{"admin.token", ""}})},
      {"secrets", "insecure", set({{"insecure", "true"}})},
      {"secrets", "peer.secret_second", set({{"peer.secret_second", "old"}})},
      {"tls", "node 4: clients", set({{"client.listen", "0.0.0.0:6380"}})},
      {"tls", "node 4: other nodes", set({{"peer.tls", "dial"}})},
      {"tls", "node 4: the admin API", set({{"admin.tls", "accept"}})},
      {"users", "default is on", item(users, 1, "enabled", true)},
      {"users", "no password: shop", item(users, 2, "nopass", true)},
      {"users", "cluster: shop", item(users, 2, "rules", "db=3 ~shop:* +@all -@admin")},
      {"users", "cluster: shop", item(users, 2, "rules", "-@all +get (~a -@all +config|set)")},
      {"users", "role admin", item(users, 0, "enabled", false)},
      {"audit", "node 4", set({{"audit.file", ""}})},
      {"backups", "no backups are scheduled", item(stores, 0, "every", nullptr)},
      {"backups", "no backup yet", item(stores, 0, "last_good_ms", nullptr)},
      {"backups", "overdue", item(stores, 0, "overdue", true)},
      {"backups", "failed", item(stores, 0, "failure", "the bucket is gone")},
      {"backups", "node 4: backup.stores lacks main", set({{"backup.stores", "other=/backups"}})},
      {"backups", "node 4: backups are not encrypted", set({{"backup.key_file", ""}})}};
  for (const Mistake& mistake : mistakes) {
    INFO(mistake.check << ": " << mistake.says);
    ClusterSurvey survey = ready_survey();
    mistake.make(survey);
    CHECK(obstacles_of(survey) == "failed: " + mistake.check);
    CHECK(obstacles_of(survey, {mistake.check}).empty());
    CHECK(std::ranges::any_of(check_for_production(survey, {}), [&](const CheckFinding& one) {
      return one.verdict == CheckFinding::Verdict::kFailed && one.text.contains(mistake.says) && !one.remedy.empty();
    }));
  }
}

TEST_CASE("production check: what a dead node cannot say is unknown, and hides no mistake of another") {
  ClusterSurvey survey = ready_survey();
  survey.members[1].answer = Error{ErrorCode::kUnavailable, "it does not answer"};
  CHECK(obstacles_of(survey) ==
        "unknown: status, memory, disk-space, disk-speed, settings, secrets, tls, audit, backups");
  survey.members[4].answer->config = production_settings({{"audit.file", ""}});
  CHECK(obstacles_of(survey).starts_with("failed: audit; unknown: status, "));
}

TEST_CASE("production check: a missing answer or measurement is unknown") {
  ClusterSurvey survey = ready_survey();
  survey.keyspaces = survey.users = survey.backup_schedules = Error{ErrorCode::kInvalidArgument, "this needs an admin"};
  survey.members[0].record["facts"] = nullptr;
  survey.members[0].answer->metrics = sync_metrics(0, 0);
  CHECK(obstacles_of(survey) == "unknown: disk-space, disk-speed, keyspaces, users, backups");
  survey.members[0].answer->config = json::array();
  CHECK_THROWS_AS(obstacles_of(survey), json::exception);
}

TEST_CASE("production check: a problem that all nodes report is told once") {
  ClusterSurvey survey = ready_survey();
  survey.cluster["messages"].push_back(status_message("disk_low", "warning"));
  for (MemberSurvey& member : survey.members) member.answer->messages = survey.cluster["messages"];
  CHECK(std::ranges::count(check_for_production(survey, {}), "status", &CheckFinding::check) == 1);
}
