// What a node does while the system range cannot confirm its users.
#include <catch2/catch.hpp>

#include "server/cluster/planner/advice.h"
#include "server/commands/acl/user_table.h"
#include "server/coordination/shared/cluster_user_store.h"
#include "server/session/hub.h"
#include "test/support/test_cluster.h"

namespace cairn::test {
namespace {

struct NodesWithoutUsers : TestCluster {
  static constexpr const char* kOutdated = "-CLUSTERDOWN this node cannot tell whether its users are current";

  NodesWithoutUsers() : TestCluster([](size_t, server::NodeOptions& options) { options.asks_for_users = true; }) {}

  void limit_staleness(Duration limit) {
    server::SessionHub& hub = third.node->data_plane().router().hub();
    server::SharedSettings settings = hub.settings;
    settings.users_staleness_max = limit;
    hub.set_settings(settings);
  }
  void create_user(const std::string& name) { REQUIRE(ask(first, {"ACL", "SETUSER", name}) == "+OK\r\n"); }
  std::vector<std::string> unconfirmed_users_warnings() {
    std::vector<std::string> texts;
    for (const auto& warning : first.node->admin().advice().warnings) {
      if (warning.name == "users_unconfirmed") texts.push_back(warning.text);
    }
    return texts;
  }

  HarnessNode &first = *nodes[0], &third = *nodes[2];
};

TEST_CASE_METHOD(NodesWithoutUsers, "a login on a node without loaded users waits for a leader of the system range") {
  const server::NodeOptions& options = third.options;
  cut_off(third);
  h.run_for(2 * kSecond);
  third.node->data_plane().user_store().note_version_of_peer(1);
  REQUIRE(!third.node->admin().users().loaded());
  CHECK(ask(third, {"HELLO", "2"}, options.wait_for_leader / 2).empty());
  std::string reply;
  const auto is_answered = [&] { return !(reply += third.take()).empty(); };
  SECTION("which answers in time") {
    h.cut.clear();
    REQUIRE(h.run_until(is_answered, options.wait_for_leader));
    CHECK_THAT(reply, Catch::StartsWith("*"));
  }
  SECTION("but no longer than other commands do, and only once") {
    REQUIRE(h.run_until(is_answered, options.wait_for_leader));
    CHECK_THAT(reply, Catch::StartsWith("-CLUSTERDOWN"));
    CHECK_THAT(ask(third, {"HELLO", "2"}, kMillisecond), Catch::StartsWith("-CLUSTERDOWN"));
  }
}

TEST_CASE_METHOD(NodesWithoutUsers, "by default, a deleted user loses an isolated node 30 s after its isolation") {
  const std::vector<std::string> read{"CAIRN.WITH", "ONE", "GET", "k"}, local{"CLIENT", "LIST"};
  REQUIRE(ask(first, {"ACL", "SETUSER", "eve", "on", ">word", "~*", "+@all"}) == "+OK\r\n");
  REQUIRE(ask(third, {"AUTH", "eve", "word"}) == "+OK\r\n");
  h.run_for(100 * kSecond);  // An idle node must not count as cut off.
  cut_off(third);
  REQUIRE(ask(first, {"ACL", "DELUSER", "eve"}) == ":1\r\n");
  h.run_for(10 * kSecond);
  CHECK(ask(third, read) == "$-1\r\n");
  h.run_for(22 * kSecond);
  for (const auto& command : {local, read, {"AUTH", "eve", "word"}})
    CHECK_THAT(ask(third, command), Catch::StartsWith(kOutdated));
  limit_staleness(0);
  CHECK(ask(third, read) == "$-1\r\n");
}

TEST_CASE_METHOD(NodesWithoutUsers, "an isolated node keeps serving clients that need no login") {
  if (GENERATE(false, true)) create_user("bob");
  cut_off(third);
  create_user("ada");
  h.run_for(60 * kSecond);
  CHECK_THAT(ask(third, {"CLIENT", "LIST"}, kMillisecond), Catch::StartsWith("$"));
}

TEST_CASE_METHOD(NodesWithoutUsers, "setting the first password answers OK only after every node requires a login") {
  const std::vector<std::string> close{"ACL", "SETUSER", "default", "resetpass", ">secret"};
  SECTION("with all nodes") {
    CHECK(ask(first, close) == "+OK\r\n");
    cut_off(third);
    CHECK(ask(first, close) == "+OK\r\n");
    CHECK_FALSE(server::acl::lets_anybody_in(*third.node->admin().users().table(), false));
  }
  SECTION("and so does taking the rights of clients without a login") {
    cut_off(third);
    h.run_for(5 * kSecond);
    for (int tries = 0; tries < 2; ++tries)
      CHECK_THAT(ask(first, {"ACL", "SETUSER", "default", "-@read"}),
                 Catch::StartsWith("-INDETERMINATE the change is stored"));
  }
  SECTION("with an isolated node, also if it has the users from before") {
    if (GENERATE(false, true)) create_user("ada");
    cut_off(third);
    h.run_for(5 * kSecond);
    CHECK_THAT(ask(first, close),
               Catch::StartsWith("-INDETERMINATE the change is stored") &&
                   Catch::Contains("node " + std::to_string(third.node->identity().node.value) + " has not"));
    CHECK_FALSE(server::acl::lets_anybody_in(*nodes[1]->node->admin().users().table(), false));
    CHECK_THAT(ask(first, close), Catch::StartsWith("-INDETERMINATE the change is stored"));
    create_user("bob");  // Later changes do not wait for that node.
  }
}

TEST_CASE_METHOD(
    NodesWithoutUsers,
    "setting the first password stays INDETERMINATE, across restarts and retries, until an isolated node has it") {
  const std::vector<std::string> close{"ACL", "SETUSER", "default", "resetpass", ">secret"};
  cut_off(third);
  h.run_for(5 * kSecond);
  REQUIRE_THAT(ask(first, close), Catch::StartsWith("-INDETERMINATE the change is stored"));
  SECTION("through restarts of all other nodes") {
    restart(first);
    restart(*nodes[1]);
    h.run_for(10 * kSecond);
    REQUIRE(ask(first, {"AUTH", "secret"}) == "+OK\r\n");
    CHECK_THAT(ask(first, close), Catch::StartsWith("-INDETERMINATE the change is stored"));
  }
  SECTION("for a retry with another password") {
    CHECK_THAT(ask(first, {"ACL", "SETUSER", "default", ">other"}),
               Catch::StartsWith("-INDETERMINATE the change is stored"));
  }
  SECTION("but not after the node has been back, although nobody has asked meanwhile") {
    h.cut.clear();
    h.run_for(10 * kSecond);
    cut_off(third);
    h.run_for(5 * kSecond);
    CHECK(ask(first, close) == "+OK\r\n");
    CHECK_FALSE(server::acl::lets_anybody_in(*third.node->admin().users().table(), false));
  }
}

TEST_CASE_METHOD(NodesWithoutUsers, "a password in the file of the asked node does not vouch for an isolated node") {
  const bool third_has_password = GENERATE(false, true);
  first.node->data_plane().router().hub().users.locks.requirepass = "of-the-file";
  for (HarnessNode* node : nodes)
    node->node->report_config({.clients_need_login = node != &third || third_has_password});
  h.run_for(kSecond);
  cut_off(third);
  h.run_for(5 * kSecond);
  CHECK_THAT(ask(first, {"ACL", "SETUSER", "default", "resetpass", ">secret"}),
             Catch::StartsWith(third_has_password ? "+OK" : "-INDETERMINATE the change is stored"));
}

TEST_CASE_METHOD(NodesWithoutUsers, "the admin token of the asked node does not vouch for an isolated node") {
  const bool third_has_token = GENERATE(false, true);
  first.node->data_plane().router().hub().users.locks.admin_token = true;
  for (HarnessNode* node : nodes) node->node->report_config({.has_admin_token = node != &third || third_has_token});
  REQUIRE(ask(first, {"ACL", "SETUSER", "ada", "on", ">secret"}) == "+OK\r\n");
  cut_off(third);
  h.run_for(5 * kSecond);
  const auto give_role = [](server::acl::UserTable& users) {
    server::acl::User ada = *users.find("ada");
    ada.role = server::acl::Role::kAdmin;
    users.put(std::move(ada));
    return Result<void>();
  };
  std::string reply;
  first.node->data_plane().user_store().edit_user_table(give_role, [&](std::string_view text) { reply = text; }, {});
  wait([&] { return !reply.empty(); }, "the reply");
  CHECK_THAT(reply, Catch::StartsWith(third_has_token ? "+OK" : "-INDETERMINATE the change is stored"));
}

TEST_CASE_METHOD(NodesWithoutUsers, "the status names an unreachable node that has not confirmed the current users") {
  cut_off(third);
  h.run_for(5 * kSecond);
  CHECK(unconfirmed_users_warnings().empty());
  create_user("bob");
  const std::vector<std::string> texts = unconfirmed_users_warnings();
  REQUIRE(texts.size() == 1);
  CHECK_THAT(texts.front(), Catch::StartsWith("node " + std::to_string(third.node->identity().node.value) + " "));
  h.cut.clear();
  h.run_for(5 * kSecond);
  CHECK(unconfirmed_users_warnings().empty());
}

}  // namespace
}  // namespace cairn::test
