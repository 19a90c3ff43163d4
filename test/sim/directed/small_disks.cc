#include "test/sim/directed/small_disks.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <memory>
#include <set>

namespace cairn::sim::directed {
namespace {
constexpr uint64_t kSmallVolume = 4U << 20;
constexpr uint32_t kFilledNumber = 20, kOrderedNumber = 21;
constexpr size_t kElements = 300, kOrderedKeys = 50, kRenamedKeys = 8, kTrimmedKeys = 12;

class SmallDiskLife {
 public:
  explicit SmallDiskLife(Cluster& cluster) : cluster_(cluster), random_(cluster.world().machines.next()) {}

  void play() {
    create_keyspaces();
    store_collections();
    // In half of the runs one disk is large, so that its node can lead followers that have much less room.
    const size_t large = random_.below(2 * clients_.size());
    for (size_t i = 0; i < clients_.size(); ++i)
      clients_[i]->machine().set_capacity(i == large ? 100 * kSmallVolume : random_.between(3, 5) * kSmallVolume / 4);
    cluster_.run_for(kSecond);

    for (size_t refusals = 0, rounds = 0; refusals < 12 && rounds < 200; ++rounds) refusals += write_at_once() ? 0 : 1;
    fill_up();
    check_reads();
    if (!is_leaderless_) check_renames();
    if (!is_leaderless_) check_partial_deletions();
    if (!is_leaderless_) check_concurrent_trims();
    delete_keys();
    await_writes();
    for (const auto& machine : cluster_.machines()) machine->set_capacity(uint64_t{1} << 40);
    cluster_.run_for(10 * kSecond);
  }

 private:
  Connection& any_client() { return *clients_[random_.below(clients_.size())]; }
  const std::string& new_key(std::string_view tag = {}) {
    return keys_.emplace_back(fmt::format("{}key:{}", tag, keys_.size()));
  }
  static std::string element(size_t number) { return fmt::format("element-{:030}", number); }
  static std::string renamed_key(size_t tag, size_t renames) { return fmt::format("{{renamed{}}}{}", tag, renames); }
  static std::string trimmed_key(size_t number) { return fmt::format("trimmed:{}", number); }

  void create_keyspaces() {
    using consensus::Protocol;
    constexpr std::array kProtocols{Protocol::kRaft, Protocol::kZab, Protocol::kMultiPaxos, Protocol::kQuorum};
    server::KeyspaceRecord filled{.strategy = {}, .name = "filled", .number = kFilledNumber};
    filled.ranges = 1U << (2 * random_.below(3));
    filled.replication.protocol = kProtocols.at(random_.below(kProtocols.size()));
    is_leaderless_ = filled.replication.protocol == Protocol::kQuorum;
    const server::KeyspaceRecord ordered{
        .strategy = {}, .name = "ordered", .number = kOrderedNumber, .sharding = server::Sharding::kRange};
    for (const server::KeyspaceRecord& record : {filled, ordered})
      cluster_.have_granted({.kind = server::Request::Kind::kCreateKeyspace, .text = record.encode()});
    cluster_.settle();
    for (const auto& machine : cluster_.machines()) {
      clients_.emplace_back(std::make_unique<Connection>(cluster_, *machine))
          ->require({"SELECT", std::to_string(kFilledNumber)});
    }
  }

  void store_collections() {
    Connection& client = any_client();
    client.require({"SELECT", std::to_string(kOrderedNumber)});
    for (size_t i = 0; i < kOrderedKeys; ++i) client.require({"SET", element(i), "1"});
    client.require({"SELECT", std::to_string(kFilledNumber)});
    client.require({"SET", "kept", "1"});
    if (is_leaderless_) return;
    Words sorted{"ZADD", "sorted"}, list{"RPUSH", "list"}, set{"SADD", "set"}, hash{"HSET", "hash"};
    for (size_t i = 0; i < kElements; ++i) {
      sorted.insert(sorted.end(), {std::to_string(i), element(i)});
      hash.insert(hash.end(), {element(i), "1"});
      list.push_back(element(i));
      set.push_back(element(i));
    }
    client.ask_all({sorted, list, set, hash, {"XADD", "stream", "1-1", "a", "1"}, {"XADD", "stream", "2-1", "a", "1"}});
    for (size_t key = 0; key < kTrimmedKeys; ++key) {
      sorted[1] = trimmed_key(key);
      client.require(sorted);
    }
    for (size_t tag = 0; tag < kRenamedKeys; ++tag) {
      Words push{"RPUSH", renamed_key(tag, 0)};
      push.insert(push.end(), 100, std::string(500, 'v'));
      client.require(push);
    }
    client.require({"JSON.SET", "json", "$", R"({"a":1,"b":[1,2,3]})"});
  }

  // Returns commands that write from 16 KiB to half of a disk, in one of the ways in which a log entry can be made.
  std::vector<Words> draw_write() {
    const size_t bytes = random_.between(16U << 10, size_t{32U << 10} << random_.below(7));
    const size_t value_bytes = std::min<size_t>(bytes, random_.chance(0.5) ? 8000 : 50'000);
    const std::string value(value_bytes, 'v');
    const size_t count = bytes / value_bytes;
    const std::string tag = random_.chance(0.5) ? fmt::format("{{{}}}", keys_.size()) : "";
    std::vector<Words> commands;
    const uint64_t way = random_.below(is_leaderless_ ? 2 : 7);
    if (way == 0) return {{"SET", new_key(), std::string(bytes, 'v')}};
    if (way <= 2) {
      for (size_t i = 0; i < count; ++i) commands.push_back({"SET", new_key(tag), value});
      if (way == 1) return commands;
      commands.insert(commands.begin(), {"MULTI"});
      commands.push_back({"EXEC"});
      return commands;
    }
    if (way == 3) {
      Words push{"RPUSH", new_key()};
      push.insert(push.end(), count, value);
      return {push, {"COPY", push[1], new_key("{" + push[1] + "}")}};
    }
    // The arguments of the scripts say nothing about the size of their writes.
    const std::string first = way == 4 ? "redis.call('DEL', KEYS[1]) " : "";
    Words script{"EVAL",
                 first + "for i = 1, #KEYS do redis.call('SET', KEYS[i], string.rep('v', ARGV[1])) end return 1",
                 std::to_string(count)};
    for (size_t i = 0; i < count; ++i) script.push_back(new_key(tag));
    script.push_back(std::to_string(value_bytes));
    return {script};
  }

  // Without a leader, the first replica may have room for a write that the others refuse.
  bool is_refused(const Reply& reply) const {
    if (!reply.error() && !reply.in_doubt()) return false;
    if (reply.text.contains("MISCONF") || (is_leaderless_ && reply.text.contains("too few replicas"))) return true;
    throw Violation(fmt::format("a write on a small disk gets {}", to_text(reply)));
  }

  // Several nodes get a write at the same time. False: one was refused.
  bool write_at_once() {
    std::vector<size_t> sent;
    for (const auto& client : clients_) {
      const std::vector<Words> commands = random_.chance(0.5) ? draw_write() : std::vector<Words>();
      if (!commands.empty()) client->send(commands);
      sent.push_back(commands.size());
    }
    bool all_stored = true;
    for (size_t i = 0; i < clients_.size(); ++i) {
      for (size_t left = sent[i]; left > 0; --left) all_stored = !is_refused(clients_[i]->receive()) && all_stored;
    }
    cluster_.run_for(random_.below(300) * kMillisecond);
    return all_stored;
  }

  void fill_up() {
    for (size_t refusals = 0; refusals < 40;) {
      if (!is_refused(any_client().ask({"SET", new_key(), std::string(3000, 'v')}))) continue;
      ++refusals;
      cluster_.run_for(100 * kMillisecond);
    }
  }

  void check_reads() {
    for (const auto& client : clients_) {
      if (client->require({"GET", "kept"}).text != "1") throw Violation("a key is lost on a full disk");
    }
    if (!is_leaderless_) any_client().require({"SORT", "list", "ALPHA", "LIMIT", "0", "1"});
    for (const auto& client : clients_) client->require({"SELECT", std::to_string(kOrderedNumber)});
    std::set<std::string> found;
    for (std::string cursor; cursor != "0";) {
      const Reply page = any_client().require({"SCAN", cursor.empty() ? "0" : cursor, "COUNT", "7"});
      cursor = page.items.at(0).text;
      for (const Reply& key : page.items.at(1).items) found.insert(key.text);
    }
    if (found.size() != kOrderedKeys) throw Violation(fmt::format("SCAN finds {} keys on a full disk", found.size()));
    for (const auto& client : clients_) client->require({"SELECT", std::to_string(kFilledNumber)});
  }

  // RENAME copies a collection, which must not use the reserve. Some space may have become free since the last refusal.
  void check_renames() {
    std::array<size_t, kRenamedKeys> renames{};
    for (size_t round = 0; round < 10; ++round) {
      std::vector<Words> burst;
      for (size_t tag = 0; tag < kRenamedKeys; ++tag)
        burst.push_back({"RENAME", renamed_key(tag, renames.at(tag)), renamed_key(tag, renames.at(tag) + 1)});
      const auto replies = any_client().ask_all(burst);
      for (size_t tag = 0; tag < kRenamedKeys; ++tag) renames.at(tag) += is_refused(replies.at(tag)) ? 0 : 1;
    }
    for (size_t tag = 0; tag < kRenamedKeys; ++tag) {
      if (any_client().require({"LLEN", keys_.emplace_back(renamed_key(tag, renames.at(tag)))}).number != 100)
        throw Violation("a renamed list is lost on a full disk");
    }
  }

  void check_partial_deletions() {
    const std::vector<Words> deletions{{"ZREMRANGEBYSCORE", "sorted", "-inf", std::to_string(kElements * 6 / 10)},
                                       {"ZREMRANGEBYRANK", "sorted", "0", "9"},
                                       {"ZPOPMIN", "sorted", "5"},
                                       {"LTRIM", "list", std::to_string(kElements * 6 / 10), "-1"},
                                       {"LREM", "list", "0", element(kElements - 9)},
                                       {"BLPOP", "list", "1"},
                                       {"SPOP", "set", std::to_string(kElements * 9 / 10)},
                                       {"HDEL", "hash", element(1), element(2)},
                                       {"XTRIM", "stream", "MAXLEN", "1"},
                                       {"JSON.DEL", "json", "$.b"},
                                       {"EXPIRE", "hash", "1000"},
                                       {"EVAL", "return redis.call('DEL', KEYS[1], KEYS[2])", "2", "set", "json"}};
    for (const Words& deletion : deletions) any_client().require(deletion);
    if (any_client().require({"ZCARD", "sorted"}).number != kElements * 4 / 10 - 16)
      throw Violation("a sorted set is not trimmed on a full disk");
  }

  // Each trim rewrites the rest of its set. Together they need more space than one deletion may take.
  void check_concurrent_trims() {
    constexpr size_t kRemoved = kElements * 6 / 10;
    std::vector<Words> burst;
    for (size_t key = 0; key < kTrimmedKeys; ++key)
      burst.push_back({"ZREMRANGEBYRANK", trimmed_key(key), "0", std::to_string(kRemoved - 1)});
    for (const Reply& reply : any_client().ask_all(burst)) {
      if (reply.number != kRemoved) throw Violation(fmt::format("a trim gets {} on a full disk", to_text(reply)));
    }
  }

  void delete_keys() {
    for (size_t at = 0; at < keys_.size();) {
      std::vector<Words> burst(random_.between(1, 30));
      for (Words& deletion : burst) {
        deletion = {"DEL"};
        for (size_t keys = is_leaderless_ ? 1 : random_.between(1, 3); keys > 0; --keys)
          deletion.push_back(keys_[std::min(at++, keys_.size() - 1)]);
      }
      for (const Reply& reply : any_client().ask_all(burst)) {
        if (reply.type != ':') throw Violation(fmt::format("DEL gets {} on a full disk", to_text(reply)));
      }
    }
  }

  void await_writes() {
    const Instant deadline = cluster_.world().now() + 90 * kSecond;
    for (size_t key = 0; key < 64;) {
      const Reply reply = any_client().ask({"SET", fmt::format("again:{}", key), std::string(10'000, 'v')});
      if (!is_refused(reply)) {
        ++key;
      } else if (cluster_.world().now() < deadline) {
        cluster_.run_for(kSecond);
      } else {
        throw Violation(fmt::format("all keys are deleted, and a write still gets {}", to_text(reply)));
      }
    }
  }

  Cluster& cluster_;
  SeededRandom random_;
  std::vector<std::unique_ptr<Connection>> clients_;
  std::vector<std::string> keys_;
  bool is_leaderless_ = false;
};
}  // namespace

// The sizes are in about the proportions that a real node chooses for a small disk.
void use_small_disk_options(server::NodeOptions& options) {
  options.reserve_bytes = kSmallVolume;
  options.log = {.first_segment_bytes = 64U << 10, .segment_bytes = 64U << 10, .batch_bytes_max = 32U << 10};
  options.log_budget_bytes = kSmallVolume / 16;
  options.store.memtable_bytes = options.store.memtable_budget_bytes = kSmallVolume / 32;
  options.store.compaction.ics.table_bytes_max = kSmallVolume / 128;
  options.store.compaction.space.reserve_bytes = kSmallVolume / 8;
  options.store.compression = storage::Compression::kNone;
  options.replica.whole_bytes_max = 64U << 10;
  options.replica.chunk_bytes = 4U << 10;
  options.replica.bulk_piece_bytes = 1U << 10;
  options.replica.work_here_max = 1024;
}

void any_writes_on_small_disks(SpreadCluster& nodes) { SmallDiskLife(nodes.cluster).play(); }

}  // namespace cairn::sim::directed
