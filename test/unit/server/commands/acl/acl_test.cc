// Rules, their text, and the judge. test/process/access/run_users.py compares them with Redis.
#include <catch2/catch.hpp>
#include <ranges>

#include "server/commands/acl/authorize.h"
#include "server/commands/acl/required_permissions.h"
#include "server/commands/acl/secrets.h"
#include "server/commands/acl/user_table.h"
#include "server/commands/info/command_info.h"

namespace cairn::server::acl {
namespace {

std::vector<std::string_view> words_in(std::string_view line) {
  std::vector<std::string_view> words;
  for (const auto word : std::views::split(line, ' ')) words.emplace_back(word.begin(), word.end());
  return words;
}

User user_with(std::string_view rules, User user = {}) {
  REQUIRE(user.apply_setuser_rules(words_in(rules)).has_value());
  return user;
}

// "key a", "command get", or nothing.
std::string denied(std::string_view rules, std::string_view command, const AccessContext& context = AccessContext(0)) {
  const std::vector<std::string_view> argv = words_in(command);
  REQUIRE(look_up(argv).has_arity());
  const auto denial = find_command_acl_denial(user_with(rules).selectors, look_up(argv), context);
  return denial ? std::string(denial->reason_name()) + " " + denial->object : "";
}

struct IndexScene final : AccessContext {
  IndexScene() : AccessContext(0) {}
  Words index_prefixes(const Invocation& /*command*/) const override { return {"a:1", "a:2"}; }
  uint32_t database_of(std::string_view key) const override { return key.starts_with("far") ? 7 : 0; }
};

TEST_CASE("a user's rules are printed without those that later rules override") {
  const auto printed = [](std::string_view rules) { return join_with_spaces(user_with(rules).to_rule_strings({})); };
  CHECK(printed("on +get -get +set") == "on resetchannels -@all +set");
  CHECK(printed("+@all +get -config|set +config") == "off resetchannels +@all");
  CHECK(printed("%R~a %W~a %W~b &c db=2,0 +@READ -get") == "off ~a %W~b resetchannels &c db=0,2 -@all +@read -get");
  CHECK(printed("%RW~* ~b resetdbs (+set ~x)") ==
        "off %RW~* ~b resetchannels resetdbs -@all (~x resetchannels -@all +set)");
}

TEST_CASE("a key needs the rights that its command uses") {
  CHECK(denied("+@all %W~k", "SET k get").empty());
  CHECK(denied("+@all %W~k", "SET k v GET") == "key k");
  CHECK(denied("+@all %W~k", "SET k v IFEQ old") == "key k");
  CHECK(denied("+@all %R~k", "BITFIELD k GET u8 0").empty());
  CHECK(denied("+@all %R~k", "BITFIELD k GET u8 0 SET u8 0 1") == "key k");
  CHECK(denied("+@all %R~a %W~b", "COPY a b").empty());
  CHECK(denied("+@all %R~a %W~b", "COPY b a") == "key b");
  CHECK(denied("+@all ~a", "MEMORY USAGE b") == "key b");
  CHECK(denied("(+get ~a) (+set ~b)", "GET b") == "key b");
  CHECK(denied("+@all ~a", "CAIRN.WITH ALL CAIRN.ONCE t SET b 1") == "key b");
  CHECK(denied("+@all ~a", "CAIRN.TRACE CAIRN.WITH ALL GET b") == "key b");
  CHECK(denied("+get ~a", "CAIRN.WITH ALL GET a") == "command cairn.with");
}

TEST_CASE("keys that a command does not name need a pattern that covers them") {
  CHECK(denied("+@all ~a*", "SORT a BY a*") == "key BY");
  CHECK(denied("+@all ~a*", "SORT a BY nosort STORE a2").empty());
  CHECK(denied("+@all ~a*", "TS.MRANGE - + FILTER x=y") == "key *");
  CHECK(denied("+@all %R~*", "TS.MRANGE - + FILTER x=y").empty());
  CHECK(denied("+@all ~a:*", "CAIRN.RANGE a: a;").empty());
  CHECK(denied("+@all ~a:*", "CAIRN.RANGE a: a;1") == "key a*");
  CHECK(denied("+@all ~a:*", "CAIRN.RANGE a: +") == "key *");
  CHECK(denied("+@all %R~a:*", "FT.SEARCH i *", IndexScene()).empty());
  CHECK(denied("+@all %R~a:*", "FT.DROPINDEX i DD", IndexScene()) == "key a:1*");
  CHECK(denied("+@all ~a:1* ~a:2?*", "FT.SEARCH i *", IndexScene()) == "key a:2*");
}

TEST_CASE("a command needs every database that it uses") {
  const std::string_view rules = "+@all ~* &* db=0,2";
  for (const auto& [command, denial] :
       std::vector<std::pair<std::string_view, std::string_view>>{{"SELECT 2", ""},
                                                                  {"SELECT 1", "database 1"},
                                                                  {"MOVE k 1", "database 1"},
                                                                  {"COPY a b REPLACE DB 3", "database 3"},
                                                                  {"SWAPDB 0 3", "database 3"},
                                                                  {"FLUSHALL", "database *"},
                                                                  {"MGET k far", "database 7"}})
    CHECK(denied(rules, command, IndexScene()) == denial);
  CHECK(denied(rules, "DBSIZE", AccessContext(1)) == "database 1");
  CHECK(denied(rules, "PUBLISH c m", AccessContext(1)).empty());
}

// A new command joins by itself.
TEST_CASE("every command that reads or writes data needs a key or database permission") {
  for (const Invocation& command : with_subcommands(command_table())) {
    const CommandSpec& spec = *command.spec;
    if (spec.place == CommandPlace::kConnection || spec.place == CommandPlace::kHome || has_subcommands(spec)) continue;
    const RequiredPermissions& needs = cached_required_permissions(command);
    INFO(spec.name);
    CHECK((needs.keys.any() || needs.databases != RequiredPermissions::Databases::kNone));
    if (needs.keys.any() && (spec.flags & kWrite) != 0 && spec.name != "XREADGROUP")  // as in Redis
      CHECK(((needs.of_first_key | needs.of_other_keys) & kWrites) != 0);
  }
}

TEST_CASE("the default user accepts the node's passwords until a rule resets them or turns the user off") {
  const auto takes = [](std::string_view rules, std::string_view password, NodePasswords node) {
    return user_with(rules, User::make_initial_default_user())
        .accepts_password_hash(sha256_hex_of_secret(password), node);
  };
  CHECK(takes("on", "any", {}));
  CHECK_FALSE(takes("on", "any", {"one"}));
  CHECK(takes(">stored", "two", {"one", "two"}));
  CHECK_FALSE(takes(">stored", "", {}));
  CHECK_FALSE(takes(">stored <stored", "any", {}));
  CHECK_FALSE(takes("resetpass", "one", {"one"}));
  CHECK_FALSE(takes("off", "one", {"one"}));
}

TEST_CASE("only an admin may change a user with a role, and a deleted keyspace leaves the db= rules") {
  UserTable table;
  table.next_version();
  table.put({.name = "root", .role = Role::kAdmin});
  CHECK_FALSE(table.set_user("root", words_in(">mine"), Role::kOperator).has_value());
  CHECK_FALSE(table.delete_user("root", Role::kNone).has_value());
  REQUIRE(table.set_user("root", words_in("reset db=1,20"), Role::kAdmin).has_value());
  CHECK(table.revoke_deleted_databases({{20, KeyspaceId{5}}}));
  table = UserTable::decode(table.encode());
  CHECK(table.find("root")->role == Role::kAdmin);
  CHECK_FALSE(table.revoke_deleted_databases({{20, KeyspaceId{5}}}));
  CHECK(table.revoke_deleted_databases({{20, KeyspaceId{6}}}));
  CHECK(table.find("root")->selectors.front().database_rule_string() == "db=1");
}

TEST_CASE("a rule may name a command that only Redis or Valkey has, and grants nothing by it") {
  const std::string rules = "+psync +debug|sleep +cluster|reset +@topk +cf.add +commandlog|get";
  CHECK(join_with_spaces(user_with(rules).to_rule_strings({})) == "off resetchannels -@all " + rules);
  CHECK(denied(rules, "CLUSTER INFO") == "command cluster|info");
  CHECK(user_with("~* &* +@all -debug -acl|load -@cuckoo").unrestricted());
  for (const std::string_view slip : {"-debugg", "-cluster|rest", "-ft.dropindx", "-@jsn", "+debug|", "-json.a b"})
    CHECK_FALSE(User().apply_setuser_rules(Argv(&slip, 1)).has_value());
}

TEST_CASE("a slip in the name of a JSON command is refused, unless a build without these commands has stored it") {
  CHECK_FALSE(User().apply_setuser_rules(words_in("-json.sett")).has_value());
  std::string stored;
  put_bytes(stored, "+@all -json.sett -bf.ad");
  CHECK(encode_selectors(decode_selectors(stored)).ends_with("+@all -json.sett -bf.ad"));
  CHECK(denied("~* +@all -@json", "JSON.GET k") == "command json.get");
}

TEST_CASE("a user who may run FT.INFO gets the usual error for an absent index, and others get NOPERM") {
  struct NoIndexes final : AccessContext {
    NoIndexes() : AccessContext(0) {}
    bool knows_index(std::string_view /*name*/) const override { return false; }
  };
  const std::vector<std::string_view> argv = words_in("FT.INFO i");
  const auto reply = [&](std::string_view rules) {
    const auto denial = find_command_acl_denial(user_with(rules).selectors, look_up(argv), NoIndexes());
    return denial ? denial->client_error_text("u") : "";
  };
  CHECK(reply("+@all ~a:*") == "Unknown index name");
  CHECK(reply("+get (+ft.info ~a:*)") == "Unknown index name");
  CHECK(reply("+get ~a:*").starts_with("NOPERM"));
  CHECK(reply("+@all ~*").empty());
}

TEST_CASE("decoding a changed user table reuses the objects of unchanged users") {
  UserTable before;
  before.next_version();
  for (const char* name : {"a", "b"}) REQUIRE(before.set_user(name, words_in("on >p ~k +get"), Role::kAdmin));
  UserTable changed = before;
  REQUIRE(changed.set_user("b", words_in("+set"), Role::kAdmin));
  const UserTable after = UserTable::decode(changed.encode(), &before);
  CHECK(after.encode() == changed.encode());
  CHECK((after.find("a") == before.find("a") && after.default_user() == before.default_user()));
  CHECK(after.find("b")->to_rule_strings({}).back() == "+set");
}

TEST_CASE("a row that cannot be read lets nobody in") {
  UserTable table;
  table.next_version();
  const std::string row = table.encode();
  CHECK(UserTable::decode(row).default_user()->enabled);
  for (size_t size = 1; size < row.size(); ++size)
    CHECK_FALSE(UserTable::decode(row.substr(0, size)).default_user()->enabled);
}

}  // namespace
}  // namespace cairn::server::acl
