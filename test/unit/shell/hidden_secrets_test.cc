// What other users of the machine, and admin users without the right to keys, do not get to see.
#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

#include "config/node_config.h"
#include "server/admin/hidden_key_names.h"
#include "server/cli/parts/secret_arguments.h"
#include "server/cluster/backups/census.h"
#include "server/transfer/piece.h"
#include "sharding/range_descriptor.h"

using namespace cairn;
using namespace cairn::server;
using nlohmann::json;

TEST_CASE("arguments: every secret setting is masked, however it is written") {
  using Line = std::vector<std::string>;
  size_t secrets = 0;
  for (const config::KeySpec& key : config::key_specs()) {
    const bool is_secret = key.kind == config::KeyKind::kSecret;
    const std::string name(key.name), shown = is_secret ? "*****" : "a=b c";
    secrets += is_secret ? 1 : 0;
    CHECK(with_secrets_masked({"start", "--" + name + "=a=b c", "--bootstrap"}) ==
          Line{"start", "--" + name + "=" + shown, "--bootstrap"});
    CHECK(with_secrets_masked({"demo", "--" + name, "a=b c", "--lab"}) == Line{"demo", "--" + name, shown, "--lab"});
    CHECK(with_secrets_masked({"config", "set", name + "=a=b c"}) == Line{"config", "set", name + "=" + shown});
    CHECK(with_secrets_masked({"config", "get", name, "--json"}) == Line{"config", "get", name, "--json"});
  }
  CHECK(secrets >= 5);
}

TEST_CASE("arguments: passwords in URLs, bodies, rules and traced commands are masked") {
  using Line = std::vector<std::string>;
  CHECK(with_secrets_masked({"import", "--from=redis://ada:p@/:w@db:6379"}) ==
        Line{"import", "--from=redis://ada:*****@db:6379"});
  CHECK(with_secrets_masked({"import", "--from", "redis://ada@db:6379"}) ==
        Line{"import", "--from", "redis://ada@db:6379"});
  CHECK(with_secrets_masked({"api", "--body", "{}", "PUT"}) == Line{"api", "--body", "**", "PUT"});
  CHECK(with_secrets_masked({"user", "set", "--rules=>pw"}) == Line{"user", "set", "--rules=***"});
  CHECK(with_secrets_masked({"trace", "AUTH", "pw"}) == Line{"trace", "****", "**"});
  CHECK(with_secrets_masked({"start", "--requirepass"}) == Line{"start", "--requirepass"});
  CHECK(with_secrets_masked({}).empty());
}

TEST_CASE("messages lose the names of keys, and keep all else") {
  const auto shown = [](const std::string& text) {
    const json document = {{"messages", json::array({{{"text", text}}})}};
    return json::parse(without_key_names(document.dump()))["messages"][0]["text"].get<std::string>();
  };
  for (const std::string& name : {std::string("card:1"), std::string("a\"b' of database \n"), std::string(300, 'x')}) {
    Census census;
    census.add_unreadable(0, name);
    census.add_unreadable(3, name);
    CHECK(shown(census.describe_unreadable_keys()) ==
          "2 unreadable keys: (hidden) in database 0, (hidden) in database 3");
    transfer::Key key;
    key.name = name;
    CHECK(shown(key.describe_with_location()) == "key (hidden) of database 0 at byte 0");
    const std::string quoted = sharding::quoted(name);
    CHECK(shown("the rows of key " + quoted + " in range 2") == "the rows of key (hidden) in range 2");
    CHECK(shown("with the prefix \"c\" of a, such as " + quoted + ".") ==
          "with the prefix \"c\" of a, such as (hidden).");
    CHECK(shown("links the series " + quoted + " and " + quoted) == "links the series (hidden)");
  }
  const std::string harmless = R"(the index "cards" lacks the zone "east", such as "west")";
  CHECK(shown(harmless) == harmless);
  CHECK((may_name_keys_in_messages("/v1/backups") && may_name_keys_in_messages("/v1/keyspaces/{name}")));
  CHECK((!may_name_keys_in_messages("/v1/keys/value") && !may_name_keys_in_messages("/v1/keyspaces/{name}/keys")));
}
