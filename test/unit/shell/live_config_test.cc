// The configuration of a running node: CONFIG SET in Redis' words, all or nothing, reloading, rewriting.
#include <unistd.h>

#include <catch2/catch.hpp>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "server/daemon/config_editor.h"
#include "server/daemon/live_config.h"

using namespace cairn;
using namespace cairn::server;

namespace {

struct LiveConfigFixture : ConfigStore {
  std::string path =
      (std::filesystem::temp_directory_path() / ("cairn-live-" + std::to_string(::getpid()) + ".yaml")).string();
  config::LoadRequest request{path, {{"runtime.spin", "0"}}, {}};
  config::NodeConfig applied;
  int applications = 0;
  std::unique_ptr<LiveConfig> live;

  LiveConfigFixture() {
    write("data_dir: /d\nclient:\n  max: 50  # few\n");
    auto loaded = config::load(request);
    REQUIRE(loaded);
    live = std::make_unique<LiveConfig>(*loaded, request, [this](const config::NodeConfig& c) {
      applied = c;
      ++applications;
    });
  }

  // A cluster of one node. By default it is at the level of the previous release, and stores only passwords.
  bool stores = false;
  std::string failure;
  StoredSettings::Values stored;
  std::optional<size_t> passwords;
  bool can_store_settings() const override { return stores; }
  void store_settings(const SettingChanges& changes, bool /*if_unchanged*/, ReplyDone done) override {
    if (!failure.empty()) return done(failure);
    for (const auto& [key, value] : changes) {
      stored.erase(key);
      if (value) stored.emplace(key, *value);
    }
    live->follow(stored);
    done("+OK\r\n");
  }
  void store_passwords(const acl::PasswordChange& change, ReplyDone done) override {
    passwords = change.first.value_or("").empty() ? 0 : 1;
    done("+OK\r\n");
  }
  std::optional<size_t> stored_passwords() const override { return passwords; }

  ~LiveConfigFixture() override { std::filesystem::remove(path); }
  void write(const std::string& text) { std::ofstream(path) << text; }
  std::string read() const {
    std::stringstream text;
    text << std::ifstream(path).rdbuf();
    return text.str();
  }
  std::string set(const Parameters::Changes& changes, bool can_wait = true) {
    ConfigEditor editor(*live, *this);
    const auto storing = editor.set(changes, can_wait);
    std::string reply = storing ? "OK" : storing.error().message;
    if (storing && *storing) (*storing)([&](std::string_view text) { reply = text.substr(1, text.size() - 3); });
    return reply;
  }
  std::map<std::string, std::string> list() { return ConfigEditor(*live, *this).list(); }
  std::string get(const std::string& name) { return list()[name]; }
};

std::string related(const std::string& name, const std::string& why) {
  return "CONFIG SET failed (possibly related to argument '" + name + "') - " + why;
}

}  // namespace

TEST_CASE("CONFIG SET by Redis' names, with its words for what is wrong") {
  LiveConfigFixture f;
  CHECK(f.set({{"foo", "1"}}) == "Unknown option or number of arguments for CONFIG SET - 'foo'");
  CHECK(f.set({{"maxclients", "abc"}}) == related("maxclients", "argument couldn't be parsed into an integer"));
  CHECK(f.set({{"maxclients", "0"}}) == related("maxclients", "argument must be between 1 and 1000000 inclusive"));
  CHECK(f.set({{"timeout", "-1"}}) == related("timeout", "argument must be between 0 and 3600000 inclusive"));
  CHECK(f.set({{"databases", "4"}}) == related("databases", "can't set immutable config"));
  CHECK(f.set({{"databases", "1"}}) == "OK");
  CHECK(f.set({{"save", ""}}) == "OK");
  CHECK(f.set({{"loglevel", "foo"}}) ==
        related("loglevel", "argument(s) must be one of the following: debug, verbose, notice, warning"));
  CHECK(f.set({{"latency-tracking", "foo"}}) == related("latency-tracking", "argument must be 'yes' or 'no'"));
  CHECK(f.set({{"client-query-buffer-limit", "1"}}) ==
        related("client-query-buffer-limit", "argument must be between 1048576 and 4294967296 inclusive"));
  CHECK(f.set({{"client-query-buffer-limit", "x"}}) ==
        related("client-query-buffer-limit", "argument must be a memory value"));
  CHECK(f.set({{"client-output-buffer-limit", "foo"}}) ==
        related("client-output-buffer-limit", "Wrong number of arguments in buffer limit configuration."));
  CHECK(f.set({{"client-output-buffer-limit", "normal 1mb 512kb 5"}}) == "OK");
  CHECK(f.get("client-output-buffer-limit").starts_with("normal 1048576 524288 5 slave 0 0 0 pubsub "));
  CHECK(f.applied.connections.output_soft_time == 5 * kSecond);
  CHECK(f.set({{"slowlog-log-slower-than", "-1"}}) == "OK");
  CHECK(f.get("slowlog-log-slower-than") == "-1");
  CHECK(f.set({{"slowlog-log-slower-than", "1500"}, {"timeout", "30"}}) == "OK");
  CHECK(f.applied.sessions.slowlog_slower_than == 1500 * kMicrosecond);
  CHECK(f.get("timeout") == "30");
  CHECK(f.get("client.idle_timeout") == "30s");
  CHECK(f.set({{"client.idle_timeout", "1m"}}) == "OK");
  CHECK(f.get("timeout") == "60");
  CHECK(f.set({{"requirepass", "sesame"}}) == "OK");
  CHECK((f.passwords == 1 && f.applied.node.requirepass.empty() && f.get("requirepass") == "(set)"));
  for (const auto& [name, value] : f.list()) CHECK(value.find("sesame") == std::string::npos);
  for (const char* level : {"debug", "notice", "warning"}) {
    CHECK(f.set({{"loglevel", level}}) == "OK");
    CHECK(f.get("loglevel") == level);
  }
}

TEST_CASE("changes are applied all or not at all") {
  LiveConfigFixture f;
  CHECK(f.set({{"maxclients", "60"}, {"timeout", "x"}}) != "OK");
  CHECK(f.get("maxclients") == "50");
  CHECK(f.applications == 0);
  const auto restart = f.live->apply_config({{"client.max", "60"}, {"data_dir", "/e"}});
  REQUIRE(!restart);
  CHECK(restart.error().message.find("`data_dir` cannot change while the node runs") != std::string::npos);
  const auto unknown = f.live->apply_config({{"client.mac", "60"}});
  REQUIRE(!unknown);
  CHECK(unknown.error().message.find("`client.max`") != std::string::npos);
  CHECK(f.live->current().connections.clients_max == 50);
  const auto done = f.live->apply_config({{"client.max", "60"}, {"data_dir", "/d"}, {"requirepass", "x"}});
  REQUIRE(done);
  REQUIRE(done->size() == 2);
  CHECK((*done)[0].key == "client.max");
  CHECK((*done)[0].before == "50");
  CHECK((*done)[0].after == "60");
  CHECK((*done)[1].after == "(set)");
  CHECK(f.applications == 1);
  CHECK(f.live->current().origins.at("client.max") == "runtime");
  CHECK(f.live->current().origins.at("data_dir") == f.path + ":1");
}

TEST_CASE("reloading: the file holds, what needs a restart is named, a wrong file changes nothing") {
  LiveConfigFixture f;
  REQUIRE(f.live->apply_config({{"client.max", "60"}, {"slowlog.max_len", "7"}}));
  f.write("data_dir: /other\nclient:\n  max: 70\nruntime:\n  spin: 10us\n");
  const auto done = f.live->reload();
  REQUIRE(done);
  CHECK(done->waiting == std::vector<std::string>{"data_dir"});
  REQUIRE(done->applied.size() == 2);
  CHECK(f.applied.connections.clients_max == 70);
  CHECK(f.applied.sessions.slowlog_max_len == 128);
  CHECK(f.applied.data_dir == "/d");
  CHECK(f.applied.runtime.spin == 0);  // the flag wins, as at the start
  CHECK(f.live->current().origins.at("client.max") == f.path + ":3");
  f.write("data_dir: /d\nclient:\n  max: lots\n");
  const auto wrong = f.live->reload();
  REQUIRE(!wrong);
  CHECK(wrong.error().message.find(f.path + ":3") != std::string::npos);
  CHECK(f.live->current().connections.clients_max == 70);
}

TEST_CASE("a key that counts only when a cluster is created says so, and asks for no restart") {
  LiveConfigFixture f;
  const auto [key, value] = GENERATE(table<std::string, std::string>({{"cluster.sharding", "whole"},
                                                                      {"cluster.ranges", "1"},
                                                                      {"cluster.rebalancing", "fixed"},
                                                                      {"cluster.replication_factor", "5"}}));
  const std::string refusal = f.set({{key, value}});
  CHECK(refusal.contains("counts only when a cluster is created"));
  CHECK(!refusal.contains("restart"));
  f.write("data_dir: /d\n" + key + ": " + value + "\n");
  const auto done = f.live->reload();
  REQUIRE(done);
  CHECK(done->waiting.empty());
  CHECK(done->unheeded == std::vector{key});
}

TEST_CASE("reloading: what is probably not meant is refused, unless the node has started with it") {
  LiveConfigFixture f;
  const std::string folder = f.path + ".d", text = "data_dir: " + folder + "\npeer.secret: \u201Cold\u201D\n";
  std::filesystem::create_directory(folder);
  std::ofstream(folder + "/IDENTITY") << "a node has run here";
  f.write(text);
  const auto started = config::load(f.request);
  REQUIRE(started);
  LiveConfig live(*started, f.request, [](const auto&) {});
  f.write("# a line more\n" + text + "client.max: 70\n");
  REQUIRE(live.reload());
  CHECK(live.current().connections.clients_max == 70);
  f.write(text + "requirepass: \u201Chush\u201D\n");
  const auto fresh = live.reload();
  std::filesystem::remove_all(folder);
  REQUIRE_FALSE(fresh);
  CHECK(fresh.error().message.starts_with(f.path + ":3: `requirepass` is in typographic quotes"));
  CHECK(live.current().node.requirepass.empty());
}

TEST_CASE("CONFIG REWRITE writes what was changed, and only what reads back") {
  LiveConfigFixture f;
  CHECK(f.set({{"maxclients", "60"}, {"timeout", "5"}}) == "OK");
  REQUIRE(f.live->rewrite());
  CHECK(f.read() == "data_dir: /d\nclient:\n  idle_timeout: 5s\n  max: 60  # few\n");
  CHECK(f.live->current().origins.at("client.max") == f.path + ":4");
  CHECK(f.set({{"runtime.spin", "20us"}}) == "OK");
  const auto flag = f.live->rewrite();
  REQUIRE(!flag);
  CHECK(flag.error().message.find("flag --runtime.spin") != std::string::npos);
  CHECK(f.set({{"runtime.spin", "0"}}) == "OK");
  const std::string flow = "data_dir: /d\nclient: {max: 50}\n";
  f.write(flow);
  REQUIRE(f.live->reload());
  CHECK(f.set({{"maxclients", "80"}}) == "OK");
  CHECK(!f.live->rewrite());
  CHECK(f.read() == flow);
}

TEST_CASE("a stored value wins over the file, and a value of this node alone wins until the stored one changes") {
  LiveConfigFixture f;
  f.stores = true;
  const auto clients = [&] { return std::pair(f.applied.connections.clients_max, f.applied.origins.at("client.max")); };
  using Is = std::pair<uint64_t, std::string>;
  CHECK(f.set({{"maxclients", "60"}, {"runtime.spin", "20us"}}) == "OK");
  CHECK(f.stored == StoredSettings::Values{{"client.max", "60"}});
  CHECK(f.live->own_settings() == std::vector<OwnSetting>{{"client.max", "50", f.path + ":3"}});
  REQUIRE(f.live->reload());
  CHECK(clients() == Is(60, "cluster"));
  REQUIRE(f.live->apply_config({{"client.max", "50"}}));
  CHECK(clients() == Is(50, "runtime"));
  f.live->follow({{"client.max", "60"}, {"slowlog.max_len", "7"}});
  CHECK(clients() == Is(50, "runtime"));
  f.live->follow({{"client.max", "70"}, {"of.a_later_release", "1"}, {"log.level", "trace"}, {"admin.tls", "require"}});
  CHECK(clients() == Is(70, "cluster"));
  CHECK((f.applied.log_level == "info" && f.applied.tls.admin_mode == config::AdminTls::kOff));
  f.live->follow({});
  CHECK(clients() == Is(50, f.path + ":3"));
}

TEST_CASE("a setting that cannot be stored changes nothing, except in a transaction, where the status then shows it") {
  LiveConfigFixture f;
  f.stores = true;
  f.failure = "-CLUSTERDOWN no leader\r\n";
  CHECK(f.set({{"maxclients", "60"}}) == "CLUSTERDOWN no leader");
  CHECK(f.get("maxclients") == "50");
  CHECK(f.set({{"maxclients", "60"}}, false) == "OK");
  CHECK(f.live->own_settings() == std::vector<OwnSetting>{{"client.max", "60", "runtime"}});
  CHECK(f.set({{"requirepass", "sesame"}}, false).contains("cannot be set in a transaction"));
  CHECK(!f.passwords);
}

TEST_CASE("no secret, address or path is a cluster setting, so none of them enters a backup") {
  for (const config::KeySpec& key : config::key_specs()) {
    INFO(key.name);
    const bool describes_machine = key.kind == config::KeyKind::kSecret || key.kind == config::KeyKind::kAddress ||
                                   key.name.ends_with("file") || key.name.ends_with("dir") || key.name.contains("tls");
    CHECK(!(describes_machine && key.of_cluster()));
  }
}
