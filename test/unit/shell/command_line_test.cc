// The parts of the command line that need no node.
#include <catch2/catch.hpp>

#include "config/text.h"
#include "server/cli/cli.h"
#include "server/cli/command_words.h"
#include "server/cli/operator/admin_client.h"
#include "server/cli/operator/views.h"
#include "server/cli/parts/terminal_text.h"
#include "test/unit/shell/temp_file.h"

using namespace cairn::server;

namespace {

cairn::Result<CommandWords> sorted_line(const std::vector<std::string>& words) {
  return classify_command_line(all_commands(), words, {"data_dir", "client.max"});
}

std::string slip_in(const std::vector<std::string>& words) {
  const auto sorted = sorted_line(words);
  return sorted ? "" : sorted.error().message;
}

}  // namespace

TEST_CASE("a mistyped command or option is answered with the nearest valid one") {
  using Catch::Contains;
  CHECK_THAT(slip_in({"stauts"}), Contains("`cairnd stauts`") && Contains("is `cairnd status`"));
  CHECK_THAT(slip_in({"node", "decom", "4"}), Contains("is `cairnd node decommission`"));
  CHECK_THAT(slip_in({"drain", "4"}), Contains("is `cairnd node drain`"));
  CHECK_THAT(slip_in({"node", "drain", "4", "--dryrun"}), Contains("--dryrun") && Contains("is --dry-run"));
  CHECK_THAT(slip_in({"start", "--boostrap", "--join", "a:1"}), Contains("is --bootstrap"));
  CHECK_THAT(slip_in({"keyspace", "set", "a", "--consensus=zab"}),
             Contains("cannot change --consensus") && Contains("--siblings"));
  CHECK_THAT(slip_in({"keyspace", "show", "a", "--prefix=b"}), Contains("`cairnd keyspace create` has it"));
  CHECK_THAT(slip_in({"job"}), Contains("list, show, wait, cancel"));
  CHECK(slip_in({"range", "split", "1", "--key", "--odd"}).empty());
}

TEST_CASE("configuration flags are separated from the other words of a command line") {
  const auto sorted = sorted_line({"status", "--client.max", "5", "--data_dir=a=b", "host:1", "--json"});
  REQUIRE(sorted);
  CHECK(sorted->words == std::vector<std::string>{"status", "host:1", "--json"});
  CHECK(sorted->settings == decltype(sorted->settings){{"client.max", "5"}, {"data_dir", "a=b"}});
}

TEST_CASE("every command has exactly one table entry, and is reachable through its groups") {
  const CliTable table = all_commands();
  size_t reached = direct_subcommands_of(table, "").size();
  for (const CliCommand& command : table) {
    CHECK(std::ranges::count(table, command.name, &CliCommand::name) == 1);
    CHECK(direct_subcommands_of(table, command.name).empty() == static_cast<bool>(command.run));
    reached += direct_subcommands_of(table, command.name).size();
  }
  CHECK(reached == table.size());
}

TEST_CASE("an admin address may be a URL") {
  CHECK(normalize_admin_address("http://[::1]:8379/v1/cluster?x").value() == "[::1]:8379");
  CHECK(normalize_admin_address("http://db1").value() == "db1:80");
  CHECK(normalize_admin_address("https://db1").value() == "db1:443");
  CHECK(normalize_admin_address("db1:8379").value() == "db1:8379");
  for (const char* wrong : {"db1", "http://", "https://", "redis://db1:6379"})
    CHECK_FALSE(normalize_admin_address(wrong));
}

TEST_CASE("terminal control sequences in output are escaped") {
  CHECK(terminal_text("gr\xc3\xbcn \xf0\x9f\x98\x80") == "gr\xc3\xbcn \xf0\x9f\x98\x80");
  CHECK(terminal_text("\x1b[2J\r\x7f") == R"(\x1b[2J\x0d\x7f)");
  CHECK(terminal_text("\xc2\x9b|\x9b|\xc0\x9b|\xe2\x80\xae|\xe2\x80") ==
        R"(\xc2\x9b|\x9b|\xc0\x9b|\xe2\x80\xae|\xe2\x80)");
  CHECK(pretty_json_text("\xc2\x9b\x7f") == "\"\\u009b\\u007f\"\n");
  CHECK(format_aligned_columns({{"\xc3\xbc", "a"}, {"\t", "b"}}) == "\xc3\xbc     a\n\\x09  b\n");
}

TEST_CASE("progress is formatted as a bar or as plain text") {
  CHECK(progress_text(1, 4, "ranges", true) == "[######------------------] 1 of 4 ranges");
  CHECK(progress_text(0, 0, "ranges", true) == "[------------------------] 0 of 0 ranges");
  CHECK(progress_text(512, 3 << 19, "bytes", false) == "512 B of 1.5 MiB");
}

TEST_CASE("the events of all replicas are merged by their time") {
  const auto answer = nlohmann::json::parse(R"({"range": 5, "consensus": "raft", "unreachable": [3], "replicas": [
      {"node": 1, "role": "leader", "term": 3, "last": 10, "commit": 10, "applied": 9, "events": [
        {"seq": 1, "time_ms": 1, "kind": "vote", "text": "asks"},
        {"seq": 2, "time_ms": 1003, "kind": "role", "text": "leads"}]},
      {"node": 2, "role": "follower", "term": 3, "last": 9, "commit": 9, "applied": 9, "events": [
        {"seq": 7, "time_ms": 2, "kind": "vote", "text": "grants"}]}]})");
  CHECK(events_view(answer) ==
        "range 5, raft; no answer from node 3\n\n"
        "NODE  ROLE      TERM  LAST  COMMIT  APPLIED\n"
        "1     leader    3     10    10      9\n"
        "2     follower  3     9     9       9\n\n"
        "TIME                      NODE  KIND  EVENT\n"
        "1970-01-01T00:00:00.001Z  1     vote  asks\n"
        "1970-01-01T00:00:00.002Z  2     vote  grants\n"
        "1970-01-01T00:00:01.003Z  1     role  leads\n");
}

TEST_CASE("a password file is read by the rules of all text files") {
  const TempFile file(0);
  const auto password_in = [&](const std::string& content) {
    std::ofstream(file.path, std::ios::binary) << content;
    return read_password_file(file.path);
  };
  for (const char* content : {"hush", "hush\n", "hush\rmore", "\xEF\xBB\xBFhush\r\nmore"})
    CHECK(password_in(content) == cairn::Result<std::string>("hush"));
  for (const std::string& content : {std::string("\xFF\xFEh\0u\0", 6), std::string("caf\xE9")}) {
    const cairn::Result<std::string> password = password_in(content);
    REQUIRE_FALSE(password);
    CHECK(password.error().message == file.path + ": " + cairn::config::read_text(file.path).error().message);
  }
  CHECK(password_in("\nhush").error().message.ends_with("its first line is empty"));
}
