// Which keys of a pipeline are named ahead of their commands.
#include "server/session/pipeline_prefetcher.h"

#include <catch2/catch.hpp>

#include "test/support/session_harness.h"

using namespace cairn;
using namespace cairn::server;
using cairn::test::request;

namespace {
using Hints = std::vector<std::vector<std::string>>;

// It takes hints, and runs nothing.
struct HintedSink final : CommandSink {
  Hints hints;
  KeyspaceId hinted_keyspace;
  bool hinted_followers = false;
  SessionHub sessions;

  uint32_t level() const override { return kBuildLevel; }
  void expect(KeyspaceId keyspace, Argv keys, std::span<const uint16_t> slots, bool on_followers) override {
    for (size_t i = 0; i < keys.size(); ++i) CHECK(slots[i] == sharding::key_slot(keys[i]));
    hints.emplace_back(keys.begin(), keys.end());
    hinted_keyspace = keyspace;
    hinted_followers = on_followers;
  }
  void expect_members(KeyPlace place, std::string_view key, Argv members, bool /*on_followers*/) override {
    CHECK(place.slot == sharding::key_slot(key));
    std::vector<std::string>& hint = hints.emplace_back(1, "members of " + std::string(key));
    hint.insert(hint.end(), members.begin(), members.end());
  }
  bool execute(const CommandSpec& /*spec*/, Argv /*argv*/, KeyPlace /*place*/, ReplySlot /*where*/, int /*proto*/,
               RespWriter& /*reply*/) override {
    return false;
  }
  void execute_everywhere(const CommandSpec& /*spec*/, Argv /*argv*/, KeyPlace /*place*/, ReplySlot /*where*/,
                          int /*proto*/) override {}
  bool whole() const override { return false; }
  RedirectMode redirect_mode() const override { return {}; }
  bool advertised_here(KeyPlace /*place*/, ListenerKind /*kind*/, std::string* /*moved_to*/) const override {
    return true;
  }
  Topology topology() const override { return {}; }
  Instant now() const override { return 0; }
  uint64_t wall_us() const override { return 0; }
  InfoSections info_sections(Argv /*wanted*/) const override { return {}; }
  SessionHub& hub() override { return sessions; }
  std::string_view requirepass() const override { return {}; }
};

struct Pipeline {
  HintedSink sink;
  ClientState client;
  KeyspaceChoices choices;
  KeyLocator places{client, sink, choices};
  InputMemory memory;
  InputBuffer input{memory};
  PipelinePrefetcher lookahead{input, places, client, sink};
  std::vector<std::string> prepared;  // The commands that needed no second parsing.

  // The commands arrive together, with `rest` behind them, and run one after another.
  Hints run(const std::vector<std::string>& commands, std::string_view rest = {}) {
    for (const std::string& command : commands) input.append(command);
    input.append(rest);
    PreparedRun run;
    for (const std::string& command : commands) {
      if (lookahead.has_news()) lookahead.prepare(run);
      if (const PreparedRun::Command* ready = run.take(input.view())) {
        CHECK(request({ready->argv().begin(), ready->argv().end()}) == command);
        CHECK((ready->bytes == command.size() && ready->spec == find_command(ready->words[0])));
        prepared.push_back(command);
      }
      input.consume(command.size());
    }
    return std::exchange(sink.hints, {});
  }
};

std::string get(const std::string& key) { return request({"GET", key}); }
}  // namespace

TEST_CASE("lookahead hints the keys of a pipeline, in the keyspace of their connection") {
  Pipeline pipeline;
  CHECK(pipeline.run({get("a"), request({"PING"}), request({"set", "b", "1"}), get("b"), request({"ECHO", "c"}),
                      request({"NOSUCH", "d"}), request({"ZADD", "{e}f", "1", "m"})}) == Hints{{"a", "b", "{e}f"}});
  CHECK(!pipeline.sink.hinted_followers);
  pipeline.client.read_only = true;
  pipeline.client.selected.keyspace = {5};
  CHECK(pipeline.run({get("a"), get("b")}) == Hints{{"a", "b"}});
  CHECK((pipeline.sink.hinted_followers && pipeline.sink.hinted_keyspace == KeyspaceId{5}));
}

TEST_CASE("lookahead hints a long pipeline sixteen keys at a time, each of them once") {
  std::vector<std::string> commands;
  Hints expected(3);
  for (size_t i = 0; i < 40; ++i) commands.push_back(get(expected[i / 16].emplace_back(std::to_string(i))));
  CHECK(Pipeline().run(commands) == expected);
}

TEST_CASE("lookahead hints nothing for one command, for one key, or with prefix rules") {
  Pipeline pipeline;
  CHECK(pipeline.run({get("a")}).empty());
  CHECK(pipeline.run({get("a"), get("a"), get("a")}).empty());
  pipeline.choices.rules.push_back({"a", {}, {5}});
  CHECK(pipeline.run({get("a"), get("b")}).empty());
}

TEST_CASE("lookahead hints the members of the first collection that a pipeline uses twice") {
  const auto score = [](const std::string& key, const std::string& member) { return request({"ZSCORE", key, member}); };
  CHECK(Pipeline().run({score("z", "a"), request({"ZCARD", "z"}), request({"ZINCRBY", "z", "1", "b"})}) ==
        Hints{{"members of z", "a", "b"}});
  CHECK(Pipeline().run({score("y", "a"), score("z", "b"), score("z", "c"), score("y", "d"), score("z", "e")}) ==
        Hints{{"y", "z", "y", "z"}, {"members of z", "b", "c", "e"}});
  CHECK(Pipeline().run({score("y", "a"), score("z", "a")}) == Hints{{"y", "z"}});
}

TEST_CASE("lookahead stops at an unfinished command, and resumes after an inline one") {
  const std::string unfinished = get("f").substr(0, get("f").size() - 1);
  CHECK(Pipeline().run({get("a"), get("b"), "GET c\r\n", get("d"), get("e")}, unfinished) ==
        Hints{{"a", "b"}, {"d", "e"}});
}

TEST_CASE("lookahead prepares all commands of a pipeline, whatever their numbers of arguments") {
  std::vector<std::string> commands;
  for (const size_t words : {2, 99, 29, 1, 99, 99, 2})
    commands.push_back(request(std::vector<std::string>(words, "DEL")));
  Pipeline pipeline;
  pipeline.run(commands);
  CHECK(pipeline.prepared == commands);
}
