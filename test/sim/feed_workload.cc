// Clients change a keyspace that has a feed. In the end the stream must have the events of each key's committed
// history, once and in their order.
//
// Each element of a list names the events of the write that has added it, so a list is its own history. The other keys
// are written once. Now and then the stream's key holds a string for some seconds, so that ranges split and merge while
// their queues are long.
//
// A gap must be there when events may be missing, and must have a cause. In some lives the clients also flush the
// keyspace. A flush takes the histories away, so those lives flush once more in the end and judge what follows.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <ranges>

#include "server/cluster/planner/feed_grants.h"
#include "server/commands/events.h"
#include "server/commands/rows/feed.h"
#include "server/replica/commit/feed_queue.h"
#include "server/replica/replica.h"
#include "server/resp/reply_parser.h"
#include "sharding/slot.h"
#include "sharding/token_keys.h"
#include "storage/tablet/tablet.h"
#include "test/sim/keyspace_workload.h"
#include "test/sim/modes.h"
#include "test/sim/protocol_workload.h"

namespace cairn::sim {
namespace {

class FeedWorkload final : public ProtocolWorkload {
 public:
  explicit FeedWorkload(Stage stage) : stage_(std::move(stage)), ending_(choose_ending()) { begin_feed(); }

  void drive(SimClient& client) override {
    if (reader_ == nullptr) reader_ = &client;
    stage_.world.after(stage_.world.exponential(20 * kMillisecond), [this, &client] {
      if (stopped_) return;
      drive(client);
      if (client.idle()) &client == reader_ ? follow(client) : act(client);
    });
  }
  void stop() override { stopped_ = true; }
  uint64_t operations() const override { return operations_; }
  uint64_t answered() const override { return answered_; }
  std::map<std::string, uint64_t> counts() const override { return counts_; }

  std::vector<std::string> judge(SimClient& client) override {
    if (ending_ == Ending::kOverdueKeys) lose_leader_with_overdue_keys(client);
    (void)require(client, {{"SELECT", "0"}, {"EVAL", kMendStream, "2", kStream, kSavedStream}, select_source()});
    if (ending_ == Ending::kLostWrite) lose_write(client);
    if (ending_ == Ending::kFlush) wait(5 * kSecond);  // No earlier flush is on its way after that.
    const size_t judged_from = ending_ == Ending::kFlush ? flush_and_write_again(client) : 0;
    wait(5 * kSecond);  // The last keys expire.
    const Words stream = read_complete_stream(client);
    if (followed_.size() > stream.size() || !std::equal(followed_.begin(), followed_.end(), stream.begin()))
      problems_.emplace_back("a reader has got other entries than the stream has in the end");
    check_causes_of_gaps(gaps_in(stream));
    check_entries(client, stream, judged_from);
    if (has_small_queues()) check_burst(client, read_complete_stream(client).size());
    check_no_rows_wait();
    check_end_of_feed(client);
    return problems_;
  }

 private:
  using Words = std::vector<std::string>;
  enum class Ending : uint8_t {
    kPlain,
    kLostWrite,
    kOverdueKeys,
    kFlush
  };  // The order is that of dimensions::kFeedEnding.
  static constexpr uint64_t kLists = 12;
  static constexpr size_t kWordsOfEntry = 5;  // They are its id, and two fields with their values.
  static constexpr const char *kStream = "{f}", *kSavedStream = "{f}saved", *kJobs = "jobs";
  static constexpr const char* kBreakStream =
      "if redis.call('TYPE', KEYS[1]).ok == 'stream' then redis.call('RENAME', KEYS[1], KEYS[2]) "
      "redis.call('SET', KEYS[1], 'x') end return 1";
  static constexpr const char* kMendStream =
      "if redis.call('EXISTS', KEYS[2]) == 1 then redis.call('RENAME', KEYS[2], KEYS[1]) end return 1";
  static constexpr const char* kPushAndSet =
      "for _, key in ipairs(KEYS) do redis.call('RPUSH', key, 'rpush lset') redis.call('LSET', key, -1, 'rpush lset') "
      "end "
      "return 1";

  // A key that is written once.
  struct Single {
    Words events, last_events;  // The last ones come when it expires.
    bool is_acknowledged = false;
  };

  static Words select_source() { return {"SELECT", std::to_string(ProtocolChoice::kNumber)}; }
  static std::string list_key(uint64_t list) {
    return KeyspaceWorkload::ordered_key(list * KeyspaceWorkload::kOrderedKeys / kLists) + fmt::format("l{}", list);
  }
  static Words texts_of(std::string_view reply) {
    Words texts;
    for (server::ReplyHead head; server::read_reply_head(reply, head) == server::ReplyState::kComplete;
         reply.remove_prefix(head.bytes)) {
      if (head.type == '$') texts.emplace_back(head.text);
    }
    return texts;
  }

  Ending choose_ending() {
    const uint64_t seed = stage_.seed, usual = seed % 8 == 0 ? 2 : seed % 8 == 2 ? 3 : seed % 2;
    return static_cast<Ending>(stage_.aim.choose(dimensions::kFeedEnding, usual));
  }
  bool has_weak_durability() const {
    return is_weak(stage_.choice.keyspace.replication.gate.value_or(server::AckGate()).mode);
  }
  bool has_small_queues() const {
    return stage_.machines.front()->options().replica.feed_queue_bytes_max < (1U << 20U);
  }
  // Returns the reasons of the gaps from the word `from` of the stream on.
  static Words gaps_in(const Words& stream, size_t from = 0) {
    Words gaps;
    for (size_t at = from; at + kWordsOfEntry <= stream.size(); at += kWordsOfEntry) {
      if (stream[at + 2] == "gap") gaps.push_back(stream[at + 4]);
    }
    return gaps;
  }
  Words read_stream(SimClient& client) {
    return texts_of(require(client, {{"SELECT", "0"}, {"XRANGE", kStream, "-", "+"}, select_source()}, 1));
  }
  Words read_complete_stream(SimClient& client) {
    if (!stage_.run_until(stage_.world.now() + 60 * kSecond, [this] { return are_queues_empty(); }))
      problems_.emplace_back("the queues of the feed do not become empty");
    return read_stream(client);
  }
  // Returns the stream, which must have a gap with this reason from its word `from` on.
  Words expect_gap(SimClient& client, size_t from, const std::string& reason) {
    Words stream = read_complete_stream(client);
    if (std::ranges::count(gaps_in(stream, from), reason) == 0)
      problems_.push_back(fmt::format("the stream lacks the gap {}", reason));
    return stream;
  }

  void wait(Duration time) {
    stage_.world.after(time, [] {});
    stage_.run_until(stage_.world.now() + time, [] { return false; });
  }

  void set_feed(SimMachine& machine, std::string_view stream) {
    const server::Feed feed{
        .keep_ms = uint64_t{365} * 86'400'000, .classes = *server::parse_event_classes("A"), .stream = stream};
    machine.run_on_loop([&machine, id = keyspace_, text = feed.encode()] {
      machine.node()->admin().submit_operator_request(
          {.kind = server::Request::Kind::kSetFeed, .slot = id.value, .text = text}, false, [](const std::string&) {});
    });
  }

  void begin_feed() {
    SimMachine& machine = *stage_.machines.front();
    keyspace_ = *machine.node()->directory().keyspace_named(stage_.choice.keyspace.name);
    set_feed(machine, kStream);
    const auto has_begun = [&] {
      const server::Directory& directory = machine.node()->directory();
      const uint64_t id = server::Feed::decode(directory.feed(keyspace_)).id;
      return id != 0 && server::all_ranges_use_feed(directory, keyspace_, id);
    };
    if (!stage_.run_until(stage_.world.now() + 30 * kSecond, has_begun))
      problems_.emplace_back("the feed does not begin");
    wait(300 * kMillisecond);
  }

  // Sends the commands together. `done` gets the reply to the one at `wanted`, or to the last one.
  static void send(SimClient& client, const std::vector<Words>& commands,
                   const std::function<void(std::string_view)>& done, std::optional<size_t> wanted = {}) {
    for (size_t i = 0; i < commands.size(); ++i) {
      if (!client.ask(
              commands[i], i == wanted.value_or(commands.size() - 1) ? done : [](std::string_view) {}))
        return;
    }
  }

  std::string require(SimClient& client, const std::vector<Words>& commands, std::optional<size_t> wanted = {}) {
    std::string text;
    for (int attempt = 0; attempt < 10 && (text.empty() || text.starts_with('-')); ++attempt) {
      if (attempt > 0) wait(kSecond);
      send(
          client, commands, [&](std::string_view reply) { text = reply; }, wanted);
      stage_.run_until(stage_.world.now() + 20 * kSecond, [&] { return client.idle(); });
    }
    if (text.empty() || text.starts_with('-'))
      problems_.push_back(fmt::format("{} fails after healing: {}", commands.at(wanted.value_or(0))[0], text));
    return text;
  }

  void write(SimClient& client, const std::vector<Words>& commands, const Words& singles = {}) {
    send(client, commands, [this, singles](std::string_view reply) {
      if (reply.empty() || reply.starts_with('-')) return;
      ++answered_;
      for (const std::string& key : singles) singles_.at(key).is_acknowledged = true;
    });
  }

  std::string new_single(Words events, Words last_events = {}) {
    std::string key = KeyspaceWorkload::ordered_key(stage_.world.random.below(KeyspaceWorkload::kOrderedKeys)) +
                      fmt::format("s{}", singles_.size());
    singles_[key] = {std::move(events), std::move(last_events)};
    return key;
  }

  void act(SimClient& client) {
    Random& random = stage_.world.random;
    ++operations_;
    const std::string list = list_key(random.below(kLists)), other = list_key(random.below(kLists));
    const std::string life_ms = std::to_string(random.between(20, 3000));
    const uint64_t dice = random.below(1000);
    if (dice < 8 && ending_ == Ending::kFlush && !stopped_) return write(client, {{"FLUSHDB"}});
    if (dice < 300) return write(client, {{"RPUSH", list, "rpush"}});
    if (dice < 350) {  // It may be a long command.
      Words words{"RPUSH", list, "rpush"};
      words.resize(random.between(4, 40));
      return write(client, {words});
    }
    if (dice < 500) {
      return write(client, {{"MULTI"},
                            {"RPUSH", list, "rpush expire persist"},
                            {"EXPIRE", list, "100000000"},
                            {"PERSIST", list},
                            {"RPUSH", other, "rpush"},
                            {"EXEC"}});
    }
    if (dice < 600) return write(client, {{"EVAL", kPushAndSet, "2", list, other}});
    if (dice < 640) {  // This transaction is often aborted.
      return write(client,
                   {{"WATCH", list, other}, {"MULTI"}, {"RPUSH", list, "rpush"}, {"RPUSH", other, "rpush"}, {"EXEC"}});
    }
    if (dice < 700) return write(client, {{"RPUSH", kJobs, "job"}});
    if (dice < 760) return write(client, {{"BLMOVE", kJobs, list, "LEFT", "RIGHT", "0.1"}});
    if (dice < 820) {
      const Words keys{new_single({"set"}), new_single({"set"})};
      return write(client, {{"MSET", keys[0], "v", keys[1], "v"}}, keys);
    }
    if (dice < 940) {
      const std::string key = new_single({"set", "expire"}, {"expired"});
      return write(client, {{"SET", key, "v", "PX", life_ms}}, {key});
    }
    if (dice < 988) {
      const std::string key = new_single({"hset", "hexpire"}, {"hexpired", "del"});
      return write(client, {{"HSETEX", key, "PX", life_ms, "FIELDS", "1", "f", "v"}}, {key});
    }
    const bool breaks = dice < 994 && !stopped_;
    counts_["(stream broken)"] += breaks ? 1 : 0;
    write(
        client,
        {{"SELECT", "0"}, {"EVAL", breaks ? kBreakStream : kMendStream, "2", kStream, kSavedStream}, select_source()});
  }

  // Whoever reads a key after its entry must see that change, or a later one.
  void follow(SimClient& client) {
    const std::string last = followed_.empty() ? "0" : followed_[followed_.size() - kWordsOfEntry];
    const auto take = [this, &client](std::string_view reply) {
      const Words texts = reply.starts_with('*') ? texts_of(reply) : Words();
      if (texts.empty()) return;
      followed_.insert(followed_.end(), texts.begin() + 1, texts.end());
      std::string newest;
      for (size_t at = 1; at + kWordsOfEntry <= texts.size(); at += kWordsOfEntry) {
        if (texts[at + 2] == "rpush" && texts[at + 4] != kJobs) ++pushes_seen_[newest = texts[at + 4]];
      }
      if (newest.empty() || ending_ == Ending::kFlush) return;
      stage_.world.after(0, [this, &client, newest, least = pushes_seen_[newest]] {
        client.ask({"LRANGE", newest, "0", "-1"}, [this, newest, least](std::string_view elements) {
          const auto pushes = std::ranges::count_if(texts_of(elements), [](const auto& text) { return !text.empty(); });
          if (elements.starts_with('*') && std::cmp_less(pushes, least))
            problems_.push_back(
                fmt::format("the stream has {} pushes to {}, and the list only {}", least, newest, pushes));
        });
      });
    };
    send(client, {{"SELECT", "0"}, {"XREAD", "BLOCK", "200", "STREAMS", kStream, last}, select_source()}, take, 1);
  }

  server::Replica* replica_of(SimMachine& machine, const std::string& key) const {
    if (!machine.running()) return nullptr;
    return machine.node()->data_plane().ranges().find_replica_for_key({keyspace_, sharding::key_slot(key)}, key);
  }
  bool leads_key(SimMachine& machine, const std::string& key) const {
    return replica_of(machine, key) != nullptr && replica_of(machine, key)->leads();
  }

  // A leader that is cut off takes a write, whose client leaves. The links heal as soon as another replica leads.
  void lose_write(SimClient& client) {
    wait(5 * kSecond);  // No other event follows that write.
    const size_t words_before = read_stream(client).size();
    const std::string key = new_single({"set"});
    const auto leads = [&](const auto& machine) { return leads_key(*machine, key); };
    const auto leader = std::ranges::find_if(stage_.machines, leads);
    if (leader == stage_.machines.end()) return;
    client.stay_at(leader->get());
    (void)require(client, {{"PING"}});
    for (const auto& other : stage_.machines) {
      if (other == *leader) continue;
      stage_.network.cut((*leader)->address(), other->address());
      stage_.network.cut(other->address(), (*leader)->address());
    }
    write(client, {{"SET", key, "v"}}, {key});
    wait(50 * kMillisecond);
    client.stay_at(nullptr);
    const auto has_taken_over = [&](const auto& machine) { return machine != *leader && leads(machine); };
    stage_.run_until(stage_.world.now() + 3 * kSecond,
                     [&] { return std::ranges::any_of(stage_.machines, has_taken_over); });
    stage_.network.heal_all();
    ++counts_["(write of a cut-off leader)"];
    wait(5 * kSecond);
    if (!singles_.at(key).is_acknowledged || require(client, {{"EXISTS", key}}) != ":0\r\n") return;
    ++counts_["(write taken back)"];
    const Words gaps = gaps_in(read_complete_stream(client), words_before);
    if (std::ranges::count(gaps, "failover") + std::ranges::count(gaps, "overflow") == 0)
      problems_.emplace_back("a failover has taken back a write, and no gap tells of it");
  }

  // Returns the number of words in the stream after the flush. All later events must be there.
  size_t flush_and_write_again(SimClient& client) {
    const size_t words_before = read_complete_stream(client).size();
    (void)require(client, {{"FLUSHDB"}});
    const size_t words_after = expect_gap(client, words_before, "flush").size();
    singles_.clear();
    for (int turn = 0; turn < 100; ++turn) {
      act(client);
      stage_.run_until(stage_.world.now() + 20 * kSecond, [&] { return client.idle(); });
    }
    return words_after;
  }

  // One pipeline has more events than all queues may hold. The stream is healthy, so none may be dropped.
  void check_burst(SimClient& client, size_t words_before) {
    constexpr size_t kWrites = 150;
    std::vector<Words> commands;
    for (size_t i = 0; i < kWrites; ++i) commands.push_back({"SET", fmt::format("{{burst}}{:0200}", i), "v"});
    (void)require(client, commands);
    const Words stream = read_complete_stream(client);
    if (std::ranges::count(gaps_in(stream, words_before), "overflow") != 0 ||
        stream.size() < words_before + kWrites * kWordsOfEntry)
      problems_.emplace_back("a healthy feed has dropped events");
  }

  void check_end_of_feed(SimClient& client) {
    const auto is_running = [](const auto& machine) { return machine->running(); };
    Words stream;
    for (int looks = 0; looks < 10 && (stream.empty() || stream.back() != "off"); ++looks) {
      set_feed(**std::ranges::find_if(stage_.machines, is_running), "");
      wait(1500 * kMillisecond);
      stream = texts_of(
          require(client, {{"SELECT", "0"}, {"XREVRANGE", kStream, "+", "-", "COUNT", "1"}, select_source()}, 1));
    }
    if (stream.empty() || stream.back() != "off") problems_.emplace_back("the feed has ended without a gap");
  }

  // The followers learn that many keys expired long ago, and compact. Their leader dies before it has deleted them all.
  void lose_leader_with_overdue_keys(SimClient& client) {
    constexpr int64_t kJumpMs = 200'000;
    wait(61 * kSecond);  // A replica that has led within a minute keeps its due keys anyway.
    const auto key_of = [](int number) { return fmt::format("{{due}}{}", number); };
    for (int first = 0; first < 900; first += 100) {
      Words words{"MSETEX", "100"};
      for (int number = first; number < first + 100; ++number) {
        singles_[key_of(number)] = {{"set", "expire"}, {"expired"}};
        words.insert(words.end(), {key_of(number), "v"});
      }
      words.insert(words.end(), {"NX", "EX", "60"});
      (void)require(client, {words});
    }
    const auto replica_on = [&](const auto& machine) { return replica_of(*machine, key_of(0)); };
    const auto leads = [&](const auto& machine) { return leads_key(*machine, key_of(0)); };
    const auto leader = std::ranges::find_if(stage_.machines, leads);
    if (leader == stage_.machines.end()) return;
    const uint64_t late_ms = replica_on(*leader)->tablet().applied().time_ms + kJumpMs - 20'000;
    for (const auto& machine : stage_.machines) machine->clock().jump_wall(kJumpMs);
    const auto is_late = [&](const auto& machine) {
      return replica_on(machine) != nullptr && !leads(machine) &&
             replica_on(machine)->tablet().applied().time_ms > late_ms;
    };
    if (!stage_.run_until(stage_.world.now() + 5 * kSecond,
                          [&] { return std::ranges::any_of(stage_.machines, is_late); }))
      return;
    ++counts_["(leader lost with overdue keys)"];
    (*leader)->kill(false);
    for (const auto& machine : stage_.machines) {
      if (server::Replica* replica = replica_on(machine)) replica->tablet().compact([](Result<void>) {});
    }
    wait(3 * kSecond);
    (void)(*leader)->start();
    wait(3 * kSecond);
  }

  void for_each_leader(const std::function<void(server::Replica&)>& visit) {
    for (const auto& machine : stage_.machines) {
      if (!machine->running()) continue;
      for (const auto& [id, replica] : machine->node()->replicas()) {
        if (id != server::kSystemRange && replica->keyspace() == keyspace_ && replica->is_elected()) visit(*replica);
      }
    }
  }

  bool are_queues_empty() {
    bool are_empty = true;
    for_each_leader([&](server::Replica& replica) {
      const server::FeedQueue* queue = replica.backlog().feed;
      are_empty = are_empty && queue != nullptr && queue->has_current_settings() &&
                  queue->lag_and_error_status().lag_ms == 0 && queue->lag_and_error_status().bytes == 0;
    });
    return are_empty;
  }

  void check_no_rows_wait() {
    wait(kSecond);
    const auto rows = std::make_shared<uint64_t>(0);
    for_each_leader([&](server::Replica& replica) {
      storage::FetchRequest request;
      request.visit = [rows](std::string_view key, std::string_view value) {
        *rows += sharding::is_token_row(key) && value.starts_with('Q') ? 1 : 0;
        return true;
      };
      replica.tablet().fetch(std::move(request), [](Result<storage::FetchResult>) {});
    });
    wait(kSecond);
    if (*rows != 0) problems_.push_back(fmt::format("{} rows are left in the queues of the feed", *rows));
  }

  void check_causes_of_gaps(Words gaps) {
    const std::map<std::string, bool> is_possible{
        {"overflow", has_small_queues()}, {"failover", has_weak_durability()}, {"flush", ending_ == Ending::kFlush}};
    for (const auto& [reason, possible] : is_possible) {
      if (possible) counts_["(gaps: " + reason + ")"] += std::erase(gaps, reason);
    }
    if (gaps != Words{"start"}) problems_.push_back(fmt::format("the stream has the gaps {}", gaps));
  }

  void check_entries(SimClient& client, const Words& stream, size_t from) {
    std::map<std::string, Words> got;
    for (size_t at = from; at + kWordsOfEntry <= stream.size(); at += kWordsOfEntry) {
      if (stream[at + 2] != "gap") got[stream[at + 4]].push_back(stream[at + 2]);
    }
    counts_["(entries)"] += stream.size() / kWordsOfEntry;
    const Words gaps = gaps_in(stream, from);
    may_drop_ = std::ranges::count(gaps, "overflow") != 0;
    check_singles(client, got);
    if (has_lost_write_ && !may_drop_ && std::ranges::count(gaps, "failover") == 0)
      problems_.emplace_back("an acknowledged write is lost, and no gap tells of it");
    size_t moved = 0;
    for (uint64_t list = 0; list < kLists; ++list) {
      Words expected;
      for (const std::string& element : texts_of(require(client, {{"LRANGE", list_key(list), "0", "-1"}}))) {
        moved += element == "job" ? 1 : 0;
        const std::string events = element == "job" ? "rpush" : element;
        for (const auto event : std::views::split(events, ' ')) expected.emplace_back(event.begin(), event.end());
      }
      compare(list_key(list), got, expected);
    }
    check_jobs(got[kJobs], moved, texts_of(require(client, {{"LRANGE", kJobs, "0", "-1"}})).size());
    got.erase(kJobs);
    if (!got.empty()) problems_.push_back("the stream has events of the unknown key " + got.begin()->first);
  }

  // A read would delete a key that the leader has forgotten, so the stream was read first.
  void check_singles(SimClient& client, std::map<std::string, Words>& got) {
    for (const auto& [key, single] : singles_) {
      const bool exists = require(client, {{"EXISTS", key}}) == ":1\r\n", expires = !single.last_events.empty();
      const bool was_written =
          exists || (expires && !got[key].empty()) || (single.is_acknowledged && stage_.choice.keeps_writes);
      has_lost_write_ = has_lost_write_ || (single.is_acknowledged && !was_written);
      Words expected = was_written ? single.events : Words();
      if (was_written && !exists) expected.insert(expected.end(), single.last_events.begin(), single.last_events.end());
      compare(key, got, expected);
    }
  }

  // The events must be a possible history of a list with so many pushes and pops.
  void check_jobs(const Words& events, size_t moved, size_t left) {
    size_t length = 0, pops = 0;
    bool is_possible = true;
    for (size_t at = 0; at < events.size() && is_possible; ++at) {
      is_possible = events[at] == "rpush" || (events[at] == "lpop" && length > 0);
      events[at] == "rpush" ? ++length : (--length, ++pops);
      if (length == 0) is_possible = is_possible && ++at < events.size() && events[at] == "del";
    }
    if (!may_drop_ && (!is_possible || pops != moved || length != left))
      problems_.push_back(
          fmt::format("{} jobs were moved and {} are left, but the stream has {}", moved, left, events));
  }

  // Takes the events of the key out of `got`. After a gap some may be missing.
  void compare(const std::string& key, std::map<std::string, Words>& got, const Words& expected) {
    const Words events = std::move(got[key]);
    got.erase(key);
    size_t matched = 0;
    for (const std::string& event : expected) matched += matched < events.size() && events[matched] == event ? 1 : 0;
    if (may_drop_ ? matched == events.size() : events == expected) return;
    const auto [one, other] = std::ranges::mismatch(events, expected);
    problems_.push_back(fmt::format("the stream has {} events of {}, and its history {}; event {} is {} instead of {}",
                                    events.size(), key, expected.size(), one - events.begin(),
                                    one == events.end() ? "missing" : *one, other == expected.end() ? "none" : *other));
  }

  Stage stage_;
  const Ending ending_;
  KeyspaceId keyspace_;
  SimClient* reader_ = nullptr;
  Words followed_;  // The words of all entries that the reader has got.
  std::map<std::string, uint64_t> pushes_seen_, counts_;
  std::map<std::string, Single> singles_;
  bool stopped_ = false, may_drop_ = false, has_lost_write_ = false;
  uint64_t operations_ = 0, answered_ = 0;
  std::vector<std::string> problems_;
};
}  // namespace

std::unique_ptr<ProtocolWorkload> make_feed_workload(ProtocolWorkload::Stage stage) {
  return std::make_unique<FeedWorkload>(std::move(stage));
}

}  // namespace cairn::sim
