#include <catch2/catch.hpp>
#include <cctype>
#include <map>
#include <string>

#include "server/commands/command.h"
#include "server/commands/info/command_info.h"
#include "server/commands/keys.h"
#include "server/commands/rows/glob.h"
#include "server/session/connection_commands.h"

using namespace cairn::server;

TEST_CASE("every command is found in any case, and nothing else is") {
  for (const CommandSpec& spec : command_table()) {
    CHECK(find_command(spec.name) == &spec);
    std::string mixed(spec.name);
    for (size_t i = 0; i < mixed.size(); i += 2) mixed[i] = static_cast<char>(std::tolower(mixed[i]));
    CHECK(find_command(mixed) == &spec);
    CHECK(find_command(mixed + "_") == nullptr);
  }
  CHECK(find_command("") == nullptr);
  CHECK(find_command(std::string("GET\0", 4)) == nullptr);
  CHECK(find_command(std::string(1000, 'a')) == nullptr);
}

TEST_CASE("command lookup ignores letter case, and rejects every other change of one byte") {
  std::map<std::string, const CommandSpec*> by_name;
  for (const CommandSpec& spec : command_table()) by_name.emplace(spec.name, &spec);
  const auto check = [&](const std::string& name) {
    std::string upper = name;
    for (char& c : upper) c = c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
    const auto known = by_name.find(upper);
    if (find_command(name) != (known == by_name.end() ? nullptr : known->second)) FAIL(name);
  };
  REQUIRE(std::ranges::any_of(by_name, [](const auto& named) { return named.first.size() > 16; }));  // has a middle
  for (const auto& [upper, spec] : by_name) {
    std::string lower = upper;
    for (char& c : lower) c = static_cast<char>(std::tolower(c));
    REQUIRE(find_command(lower) == spec);
    for (const std::string& name : {upper, lower}) {
      for (size_t at = 0; at < name.size(); ++at) {
        for (const int bits : {0x01, 0x20, 0x40, 0x80, 0xA0})
          check(std::string(name).replace(at, 1, 1, static_cast<char>(name[at] ^ bits)));
        check(std::string(name).erase(at, 1));
        check(std::string(name).insert(at, 1, name[at]));
      }
    }
  }
}

TEST_CASE("exactly the commands that a connection answers itself have a handler") {
  for (const CommandSpec& spec : command_table()) {
    INFO(spec.name);
    const bool transactional = spec.session >= SessionCommand::kMulti;
    const bool own = spec.place == CommandPlace::kConnection && !transactional;
    if (!has_subcommands(spec)) CHECK((find_command_handler(spec, nullptr) != nullptr) == own);
  }
  for (const SubcommandSpec& subcommand : subcommand_table()) {
    INFO(subcommand.container << ' ' << subcommand.name);
    const CommandSpec& container = *find_command(subcommand.container);
    CHECK((container.evaluate != nullptr || find_command_handler(container, &subcommand) != nullptr));
  }
}

TEST_CASE("the table is complete in itself") {
  for (const CommandSpec& spec : command_table()) {
    INFO(spec.name);
    CHECK(spec.arity != 0);
    CHECK(spec.categories != 0);
    CHECK(!spec.summary.empty());
    CHECK(!spec.since.empty());
    CHECK(!spec.group.empty());
    const bool by_key = spec.place == CommandPlace::kRange || spec.place == CommandPlace::kScatter;
    const bool by_shard_channel = (spec.flags & kPubsub) != 0 && spec.summary.contains("shard");
    CHECK((by_key || by_shard_channel || spec.place == CommandPlace::kScript ||
           spec.session == SessionCommand::kWatch) == key_positions(spec).any());
    if (by_key && has_subcommands(spec)) continue;  // its subcommands have the key flags and categories
    if (by_key) {
      CHECK(spec.evaluate != nullptr);
      CHECK(!spec.key_flags.empty());
      CHECK(((spec.flags & kWrite) != 0) != ((spec.flags & kReadOnly) != 0));
    }
    CHECK((spec.place == CommandPlace::kConnection) == (spec.session != SessionCommand::kNone));
    if (spec.flags & kWrite) CHECK((spec.categories & kAclWrite) != 0);
    if (spec.flags & kReadOnly) CHECK((spec.categories & (kAclRead | kAclScripting)) != 0);
  }
  for (const SubcommandSpec& sub : subcommand_table()) {
    const CommandSpec* spec = find_command(sub.container);
    REQUIRE(spec != nullptr);
    CHECK(has_subcommands(*spec));
    CHECK(find_subcommand(sub.container, full_name(*spec, &sub).substr(sub.container.size() + 1)) == &sub);
  }
}

TEST_CASE("globs") {
  for (const auto& [pattern, text] : {std::pair{"*", ""},
                                      {"*", "abc"},
                                      {"a*c", "abbbc"},
                                      {"a?c", "abc"},
                                      {"[a-c]x", "bx"},
                                      {"[^a]x", "bx"},
                                      {"a\\*", "a*"},
                                      {"*a*b*", "xaybz"},
                                      {"max*", "maxmemory"},
                                      {"[c-a]", "b"}}) {
    CHECK(glob_matches(pattern, text));
  }
  for (const auto& [pattern, text] : {std::pair{"", "a"},
                                      {"a", ""},
                                      {"a?c", "ac"},
                                      {"[^a]x", "ax"},
                                      {"a\\*", "ab"},
                                      {"*b", "abc"},
                                      {"[ab", "c"},
                                      {"ABC", "abc"}}) {
    CHECK(!glob_matches(pattern, text));
  }
  CHECK(glob_matches("MAX*", "maxmemory", true));
  CHECK(!glob_matches(std::string(1000, '*') + "b", std::string(2000, 'a')));
}

TEST_CASE("COMMAND LIST, INFO and GETKEYS cover subcommands") {
  const auto answer = [](std::vector<std::string_view> argv) {
    std::string bytes;
    RespWriter reply(bytes, 2);
    argv.insert(argv.begin(), "COMMAND");
    answer_command(argv[1], argv, reply);
    return bytes;
  };
  CHECK(answer({"LIST", "FILTERBY", "PATTERN", "memory*"}) ==
        "*5\r\n$6\r\nmemory\r\n$13\r\nmemory|doctor\r\n$11\r\nmemory|help\r\n$12\r\nmemory|stats\r\n"
        "$12\r\nmemory|usage\r\n");
  CHECK(answer({"LIST", "FILTERBY", "ACLCAT", "read"}).find("memory|usage") != std::string::npos);
  CHECK(answer({"LIST", "FILTERBY", "ACLCAT", "read"}).find("memory|stats") == std::string::npos);
  CHECK(answer({"GETKEYS", "MEMORY", "USAGE", "k"}) == "*1\r\n$1\r\nk\r\n");
  CHECK(answer({"GETKEYS", "MEMORY", "USAGE"}) == "-ERR Invalid number of arguments specified for command\r\n");
  CHECK(answer({"GETKEYS", "MEMORY", "nosuch", "k"}) == "-ERR Invalid command specified\r\n");
  CHECK(answer({"GETKEYS", "CLIENT", "ID"}) == "-ERR The command has no key arguments\r\n");
  CHECK(answer({"INFO", "memory|usage"})
            .starts_with("*1\r\n*10\r\n$12\r\nmemory|usage\r\n:-3\r\n*1\r\n+readonly\r\n"
                         ":2\r\n:2\r\n:1\r\n"));
}
