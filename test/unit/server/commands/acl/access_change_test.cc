// The check of changes to users and configuration. test/process/access/run_access_mistakes.py tries each way to it.
#include "server/commands/acl/access_change.h"

#include <catch2/catch.hpp>

#include "server/commands/acl/acl_file.h"

namespace cairn::server::acl {
namespace {

UserTable with_rules(UserTable table, std::string_view name, std::string_view rules) {
  REQUIRE(apply_acl_rules_to_user(table, name, split_at_blanks(rules)).has_value());
  return table;
}

UserTable with_role(UserTable table, std::string_view name, Role role, std::vector<Token> tokens = {}) {
  User user = *table.find(name);
  user.role = role;
  user.tokens = std::move(tokens);
  table.put(std::move(user));
  return table;
}

// "refused: WHY", or the remarks.
std::string verdict_on(const AccessSettings& before, const AccessSettings& after, const Intent& intent = {}) {
  const auto judged = check_access_change(before, after, intent);
  return judged ? join_with_spaces(*judged) : "refused: " + judged.error().message;
}

TEST_CASE("a change that removes a protection is refused unless it asks for that explicitly") {
  const NodeLocks none, password{.requirepass = "a"}, token{.admin_token = true};
  const UserTable fresh, nopass = with_rules(fresh, "default", "nopass"), off = with_rules(fresh, "default", "off");
  CHECK(verdict_on({fresh, password}, {nopass, password}).starts_with("refused: the user `default`"));
  CHECK(verdict_on({off, none}, {fresh, none}).starts_with("refused: the user `default`"));
  CHECK(verdict_on({fresh, password}, {fresh, none}).starts_with("refused: `requirepass` is not in the file"));
  CHECK(verdict_on({fresh, password}, {fresh, none}, {.may_open = true}).contains("are now open"));
  CHECK(verdict_on({off, password}, {off, none}).empty());
  CHECK(verdict_on({fresh, none}, {nopass, none}).empty());

  const UserTable plain = with_rules(fresh, "ada", "on >a"), admin = with_role(plain, "ada", Role::kAdmin);
  CHECK(verdict_on({admin, none}, {plain, none}).starts_with("refused: no user would keep a role"));
  CHECK(verdict_on({admin, none}, {plain, none}, {.may_open = true}).starts_with("the admin API is now open"));
  CHECK(verdict_on({admin, token}, {plain, token}).empty());

  const auto with_step = [](int step, bool stated) { return NodeLocks{.graded = {{"peer.tls", step, stated}}}; };
  CHECK(verdict_on({fresh, with_step(1, true)}, {fresh, with_step(0, false)}).starts_with("refused: `peer.tls`"));
  CHECK(verdict_on({fresh, with_step(1, true)}, {fresh, with_step(0, true)}).empty());
}

TEST_CASE("no change takes the last login of the last admin") {
  const NodeLocks none, token{.admin_token = true}, certificates{.admin_certificates = true};
  const UserTable admin = with_role(with_rules({}, "ada", "on >a"), "ada", Role::kAdmin);
  const UserTable bare = with_rules(admin, "ada", "resetpass");
  for (const UserTable& locked : {bare, with_rules(admin, "ada", "off"), with_role(admin, "ada", Role::kOperator),
                                  with_role(bare, "ada", Role::kAdmin, {{"brief", "hash", 5}})}) {
    CHECK(verdict_on({admin, none}, {locked, none}, {.may_open = true}).contains("neither an admin"));
    CHECK(verdict_on({admin, token}, {locked, token}).empty());
    CHECK(verdict_on({locked, none}, {with_rules(locked, "app", "on"), none}).empty());
  }
  CHECK(verdict_on({admin, none}, {with_role(bare, "ada", Role::kAdmin, {{"lasting", "hash", 0}}), none}).empty());
  CHECK(verdict_on({admin, certificates}, {bare, certificates}).empty());
  CHECK(verdict_on({bare, certificates}, {bare, none}).contains("neither an admin"));
}

TEST_CASE("a setting without effect is refused in a request, and reported after a reload") {
  const UserTable fresh, stored = with_rules(fresh, "default", "resetpass >a");
  const NodeLocks old{.requirepass = "a"}, next{.requirepass = "b"}, asks{.asks_client_certificates = true};
  const Intent sets{.keys = {"requirepass", "client.tls_auth"}};
  CHECK(verdict_on({fresh, old}, {fresh, next}, sets).empty());
  CHECK(verdict_on({stored, old}, {stored, next}, sets).starts_with("refused: `requirepass` has no effect"));
  CHECK(verdict_on({stored, old}, {stored, old}, sets).starts_with("refused: `requirepass` has no effect"));
  CHECK(verdict_on({stored, old}, {stored, next}).starts_with("`requirepass` has no effect"));
  CHECK(verdict_on({fresh, old}, {stored, old}).starts_with("`requirepass` has no effect"));
  CHECK(verdict_on({stored, old}, {stored, old}, {.keys = {"log.level"}}).empty());
  CHECK(verdict_on({fresh, {}}, {fresh, asks}, sets).starts_with("refused: `client.tls_auth` has no effect"));
}

}  // namespace
}  // namespace cairn::server::acl
