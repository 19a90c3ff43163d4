#include "test/sim/crossing/rival_clients.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>
#include <set>

#include "server/cluster/state/data_plane_metrics.h"

namespace cairn::sim::crossing {
namespace {
constexpr std::string_view kLeaveTheLoop = "for i = 1, 340000 do end ";
// The tiniest entries take fewer rows than some of these scripts write.
constexpr std::string_view kExceedsEntry = "the script would write more than";
constexpr std::string_view kExceedsRange = "a transaction across ranges may write";
constexpr Duration kRivalScriptTime = 40 * kMillisecond;

std::string long_script_text(std::string_view body) { return std::string(kLeaveTheLoop).append(body); }

void set_time_of_scripts(Stage& stage, Duration time) {
  for (const auto& machine : stage.subject().machines()) machine->script_time = time;
}

uint64_t sum_over_leaders(Stage& stage, Counter server::ReplicaMetrics::*counter) {
  uint64_t sum = 0;
  for (const auto& machine : stage.subject().machines())
    sum += (machine->node()->data_plane().counters().replica.*counter).get();
  return sum;
}

// An error that contains `allowed` is returned like any reply.
Reply receive_without_error(Connection& connection, const Words& command, std::string_view allowed = {}) {
  Reply reply = connection.receive();
  if (!allowed.empty() && reply.text.contains(allowed)) return reply;
  if (reply.error() || reply.in_doubt())
    throw Violation(fmt::format("beside its rivals {} gets {}", to_text(command), to_text(reply)));
  return reply;
}

// MSET and a long script give all prices one edition, while SORT reads them alone, in EXEC and in a script.
void sort_beside_writers(Stage& stage) {
  constexpr int kPrices = 6, kEditions = 4;
  std::string pattern = stage.key_with_tag(0, "price*");
  const std::string list = stage.key_with_tag(0, "shown");
  if (stage.any_slots()) pattern.replace(pattern.find('{'), std::string::npos, "{*}price");
  Words prices, push{"RPUSH", list};
  for (int i = 0; i < kPrices; ++i) {
    prices.push_back(std::string(pattern).replace(pattern.find('*'), 1, std::to_string(i)));
    push.push_back(std::to_string(i));
  }
  const auto writer = stage.connect(stage.number());
  writer->require(push);
  std::vector<Words> writes;
  for (int edition = 0; edition < kEditions; ++edition) {
    const std::string value = std::to_string(edition);
    Words script{"EVAL", long_script_text("for _, key in ipairs(KEYS) do redis.call('SET', key, ARGV[1]) end"),
                 std::to_string(kPrices)};
    Words mset{"MSET"};
    for (const std::string& key : prices) {
      mset.insert(mset.end(), {key, value});
      script.push_back(key);
    }
    script.push_back(value);
    writes.push_back(edition == 1 ? script : mset);
  }
  const Words sort{"SORT", list, "BY", "nosort", "GET", pattern};
  const std::vector<std::vector<Words>> reads{
      {sort},
      {{"SORT_RO", list, "BY", "nosort", "GET", pattern}},
      {{"MULTI"}, sort, {"EXEC"}},
      {{"EVAL", "return redis.call('SORT', KEYS[1], 'BY', 'nosort', 'GET', ARGV[1])", "1", list, pattern}}};
  const auto reader = stage.connect(stage.number());
  writer->send(writes);
  for (uint64_t next = stage.random().below(reads.size()); !writer->has_all_replies(); ++next) {
    const std::vector<Words>& read = reads[next % reads.size()];
    reader->send(read);
    Reply got;
    for (const Words& command : read) got = receive_without_error(*reader, command);
    const std::vector<Reply>& seen = read.size() > 1 ? got.items.at(0).items : got.items;
    if (std::ranges::count(seen, seen.at(0)) != kPrices)
      throw Violation(fmt::format("{} sees a part of a write: {}", to_text(read.at(read.size() / 2)), to_text(got)));
    stage.subject().run_for(stage.random().below(300) * kMicrosecond + kMicrosecond);
  }
  // In tiny chunks and with an index, the script's rows can be more than the tiniest entry takes.
  for (const Words& write : writes) receive_without_error(*writer, write, kExceedsEntry);
  prices.push_back(list);
  for (const std::string& key : prices) writer->require({"DEL", key});
}

// Several clients write one edition each to the same keys in all ranges, so that their MSETs share commits.
void write_to_all_ranges_at_once(Stage& stage) {
  constexpr int kKeys = 40, kWriters = 4, kRounds = 2;
  if (!stage.any_slots()) return;
  Words read{"MGET"};
  for (int i = 0; i < kKeys; ++i) read.push_back(stage.key_with_tag(static_cast<uint64_t>(i), "wide"));
  const auto reader = stage.connect(stage.number());
  // With an index, even a lone MSET can have more rows than the tiniest entry takes. The second one removes old terms
  // too.
  bool fits = true;
  for (const char* edition : {"first", "second"}) {
    Words mset{"MSET"};
    for (const std::string& key : read | std::views::drop(1)) mset.insert(mset.end(), {key, edition});
    reader->send({mset});
    fits = !receive_without_error(*reader, mset, stage.is_tiny("small entries") ? kExceedsRange : "").error();
    if (!fits) break;
  }
  std::vector<std::unique_ptr<Connection>> writers;
  while (writers.size() < kWriters) writers.push_back(stage.connect(stage.number()));
  for (int round = 0; fits && round < kRounds; ++round) {
    std::vector<Words> writes;
    std::set<std::string> editions;
    for (const auto& writer : writers) {
      Words& mset = writes.emplace_back(Words{"MSET"});
      const std::string& edition = *editions.insert(fmt::format("{}.{}", round, writes.size())).first;
      for (const std::string& key : read | std::views::drop(1)) mset.insert(mset.end(), {key, edition});
      writer->send({mset});
    }
    for (const auto& [writer, write] : std::views::zip(writers, writes)) {
      receive_without_error(*writer, write);
      const Reply got = reader->require(read);
      if (std::ranges::count(got.items, got.items.at(0)) != kKeys || !editions.contains(got.items.at(0).text))
        throw Violation(fmt::format("after {} the keys hold {}", to_text(write), to_text(got)));
    }
  }
  for (const std::string& key : read | std::views::drop(1)) reader->require({"DEL", key});
}

// Each command has a connection of its own. Meanwhile a rival counts up `shared` if that is not empty, and otherwise
// writes keys of its own in the same slot.
std::vector<Reply> run_beside_writer(Stage& stage, const std::vector<Words>& commands, const std::string& shared = {},
                                     std::string_view allowed = {}) {
  std::vector<std::unique_ptr<Connection>> clients;
  const auto rival = stage.connect(stage.number());
  while (clients.size() < commands.size()) clients.push_back(stage.connect(stage.number()));
  for (size_t i = 0; i < commands.size(); ++i) clients[i]->send({commands[i]});
  // Across ranges, a script may collide eight times, and each of its attempts has several runs.
  const Instant end = stage.subject().world().now() + 400 * kRivalScriptTime;
  for (uint64_t i = 0; !std::ranges::all_of(clients, &Connection::has_all_replies); ++i) {
    if (stage.subject().world().now() > end)
      throw Violation(fmt::format("{} does not end beside a writer", to_text(commands.front())));
    rival->require(shared.empty() ? Words{"SET", stage.key_with_tag(0, fmt::format("visit{}", i % 64)), "1"}
                                  : Words{"INCR", shared});
    stage.subject().run_for(kMillisecond);
  }
  std::vector<Reply> replies;
  for (size_t i = 0; i < commands.size(); ++i)
    replies.push_back(receive_without_error(*clients[i], commands[i], allowed));
  return replies;
}

// The script makes other names in each run.
void name_keys_by_the_time(Stage& stage) {
  const std::string text = long_script_text(R"(
    for i = 1, 6 do
      local now = redis.call('TIME')
      local key = KEYS[1] .. now[1] .. now[2]
      redis.call('SET', key, math.random(9))
      redis.call('DEL', key)
    end
    return ARGV[1] and redis.call('INCRBY', ARGV[1], 1000000) or 0)");
  const std::string own = stage.key_with_tag(0, "job"), shared = stage.key_with_tag(0, "shared");
  const auto runs = [&] { return sum_over_leaders(stage, &server::ReplicaMetrics::script_runs); };
  const uint64_t before = runs(), holds = sum_over_leaders(stage, &server::ReplicaMetrics::write_holds);
  if (run_beside_writer(stage, {{"EVAL", text, "1", own}}, {}, kExceedsEntry).front().error()) return;
  if (runs() > before + 2 || sum_over_leaders(stage, &server::ReplicaMetrics::write_holds) != holds)
    throw Violation(fmt::format("beside writes of other keys a script runs {} times", runs() - before));
  const uint64_t unrelated = runs();
  const Reply reply = run_beside_writer(stage, {{"EVAL", text, "1", own, shared}}, shared, kExceedsEntry).front();
  const int64_t seen = reply.error() ? 0 : reply.number, millions = reply.error() ? 0 : 1;
  const auto client = stage.connect(stage.number());
  if (const int64_t count = client->require({"INCR", shared}).number; count <= seen || count / 1'000'000 != millions)
    throw Violation(fmt::format("a script has counted up to {}, and the next count is {}", seen, count));
  if (runs() > unrelated + 5) throw Violation(fmt::format("a script runs {} times", runs() - unrelated));
  client->require({"DEL", shared});
}

// Each script takes a place unless it lists a taken one.
void list_and_take_a_place(Stage& stage) {
  const std::string text =
      long_script_text("if #redis.call('KEYS', '*}seat*') > 0 then return 0 end return redis.call('INCR', KEYS[1])");
  const Words seats{stage.key_with_tag(0, "seat1"), stage.key_with_tag(0, "seat2")};
  const std::vector<Reply> won =
      run_beside_writer(stage, {{"EVAL", text, "1", seats.front()}, {"EVAL", text, "1", seats.back()}});
  if (won.front().number + won.back().number != 1)
    throw Violation(fmt::format("of two scripts {} take the one place", won.front().number + won.back().number));
  const auto client = stage.connect(stage.number());
  for (const std::string& seat : seats) client->require({"DEL", seat});
  for (const Reply& key : client->require({"KEYS", "*}visit*"}).items) client->require({"DEL", key.text});
}

// It follows "Settling a token" in docs/using/consistency.md.
void repeat_and_settle_tokens(Stage& stage) {
  const std::string key = stage.commands().key("account"), sent = stage.new_token(), unsent = stage.new_token();
  const auto first = stage.connect(stage.number()), second = stage.connect(stage.number());
  const auto transfer = [&key](Connection& connection, const std::string& token) {
    return connection.ask_all({{"MULTI"}, {"INCR", key}, {"CAIRN.ONCE", token, "EXEC"}}).back();
  };
  const Instant watched_at = stage.subject().world().now();
  first->require({"WATCH", key});
  const Reply done = transfer(*first, sent);
  if (done.nil() && stage.subject().has_transferred_since(watched_at)) return;  // A watch ends with its leader.
  for (const Reply& again : {second->ask({"CAIRN.SETTLE", key, sent}), transfer(*second, sent)}) {
    if (done.items.size() != 1 || again != done)
      throw Violation(fmt::format("a token gets {}, and on another connection {}", to_text(done), to_text(again)));
  }
  for (const Reply& refused : {second->ask({"CAIRN.SETTLE", key, unsent}), transfer(*first, unsent)}) {
    if (!refused.text.starts_with("ABORTED"))
      throw Violation("a token that was settled first gets " + to_text(refused));
  }
  if (stage.restricted()) {
    second->require(stage.login());
    for (const Reply& refused : {second->ask({"CAIRN.SETTLE", key, sent}), transfer(*second, sent)}) {
      if (!refused.text.starts_with("NOPERM")) throw Violation("the token of another user gets " + to_text(refused));
    }
  }
  if (const Reply left = first->require({"GETDEL", key}); left.text != "1")
    throw Violation("one INCR with a token leaves " + to_text(left));
}
}  // namespace

void meet_rival_clients(Stage& stage) {
  stage.avoid(nullptr);
  stage.arrange_ranges();
  sort_beside_writers(stage);
  write_to_all_ranges_at_once(stage);
  set_time_of_scripts(stage, kRivalScriptTime);
  name_keys_by_the_time(stage);
  list_and_take_a_place(stage);
  set_time_of_scripts(stage, 0);
  repeat_and_settle_tokens(stage);
  stage.subject().settle();
}

}  // namespace cairn::sim::crossing
