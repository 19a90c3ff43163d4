// What CONFIG SET requirepass does to the user `default`.
#include "server/commands/acl/default_passwords.h"

#include <catch2/catch.hpp>
#include <string_view>

#include "server/commands/acl/access_change.h"
#include "server/commands/acl/secrets.h"
#include "server/commands/acl/user_table.h"

namespace cairn::server::acl {
namespace {

bool default_user_accepts(const UserTable& table, std::string_view password, NodePasswords node) {
  return table.default_user()->accepts_password_hash(sha256_hex_of_secret(password), node);
}

TEST_CASE("requirepass by request replaces the passwords of the files and all earlier ones") {
  UserTable table;
  const NodePasswords files{"old", "older"};
  REQUIRE(set_default_passwords(table, {.second = "next"}, files));
  CHECK((default_user_accepts(table, "old", files) && default_user_accepts(table, "next", {})));
  CHECK(!default_user_accepts(table, "older", files));
  REQUIRE(set_default_passwords(table, {.first = "new"}, files));
  CHECK(default_user_accepts(table, "new", {}));
  CHECK((!default_user_accepts(table, "old", files) && !default_user_accepts(table, "next", files)));
}

TEST_CASE("after requirepass was set and removed by request, one in the files protects the node") {
  UserTable table;
  CHECK(!set_default_passwords(table, {.second = "alone"}, {}));
  REQUIRE(set_default_passwords(table, {.first = "word"}, {}));
  CHECK(!lets_anybody_in(table, false));
  REQUIRE(set_default_passwords(table, {.first = ""}, {}));
  CHECK(lets_anybody_in(table, false));
  CHECK(!lets_anybody_in(table, true));
}

}  // namespace
}  // namespace cairn::server::acl
