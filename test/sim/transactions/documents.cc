// The mode `indexes`: hashes change while indexes come and go. Every query must be whole, whatever is built by then.
#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>

#include "server/call/outcome.h"
#include "test/sim/transactions/activity.h"

namespace cairn::sim::transactions {
namespace {

class Documents final : public Activity {
 public:
  explicit Documents(Tools tools) : tools_(tools) {}

  void act(SimClient& client) override {
    if (std::ranges::count(clients_, &client) == 0) clients_.push_back(&client);
    if (!client.idle() || !has_connection(client)) return;
    const uint64_t dice = random().below(100);
    if (dice < 3) return define(client);
    if (dice < 25) return change_steady(client);
    if (dice < 45) return write_fresh(client);
    if (dice < 65) return churn(client);
    if (dice < 80) return race(client);
    if (dice < 88) return look_for_steady(client);
    if (dice < 92) count_steady(client);
  }

  void release_blocked(SimClient& client) override {
    for (const std::string_view index : kIndexes) await(client, std::string(index));
  }

  void read_everything(SimClient& client) override {
    for (const std::string& index : std::vector(existing_.begin(), existing_.end())) {
      for (const char* query : {"@c:{red}", "@c:{red|blue} @n:[2 700]", "ismissing(@c)", "*"})
        compare(client, index, query);
      for (const auto& [key, serial] : fresh_) expect_fresh(client, index, key, serial);
    }
    check_owners(client);
  }

 private:
  using Kind = Requests::Kind;
  static constexpr std::array<std::string_view, 3> kIndexes{"local", "global", "async"};
  static constexpr uint64_t kSteady = 24, kChurned = 12, kRacers = 6, kFreshMax = 100;

  Random& random() const { return tools_.random; }
  std::string colour() const { return random().chance(0.5) ? "red" : "blue"; }
  std::string any_index() const { return std::string(kIndexes.at(random().below(kIndexes.size()))); }
  static void ignore(Outcome /*outcome*/, std::string_view /*reply*/) {}
  static Words search(const std::string& index, const std::string& query) {
    return {"FT.SEARCH", index, query, "NOCONTENT", "LIMIT", "0", "1000"};
  }
  // The text or number behind a name of FT.INFO.
  static std::string figure(std::string_view reply, std::string_view name) {
    for (auto head = server::take_head(reply); head.type != 0; head = server::take_head(reply)) {
      if (head.text != name) continue;
      head = server::take_head(reply);
      return head.type == ':' ? std::to_string(head.number) : std::string(head.text);
    }
    return {};
  }

  void define(SimClient& client) {
    const std::string index = any_index();
    if (index != "global" && random().chance(0.15))
      return tools_.requests.send(client, {"FT.DROPINDEX", index}, Kind::kWrite, &ignore);
    Words words{"FT.CREATE", index, "PREFIX", "1", "doc"};
    if (index != "local") words = joined(words, {"SCOPE", "GLOBAL"});
    if (index == "async") words.emplace_back("ASYNC");
    words = joined(words, {"SCHEMA", "c", "TAG", "INDEXMISSING", "n", "NUMERIC", "s", "TAG", "u", "TAG"});
    if (index == "global") words.emplace_back("UNIQUE");
    tools_.requests.send(client, words, Kind::kWrite, &ignore);
  }

  // These always have one of two colours.
  void change_steady(SimClient& client) {
    const std::string key = fmt::format("doc:steady{}", random().below(kSteady));
    Words words{"HSET", key, "c", colour() + (random().chance(0.3) ? "," + std::string(90, 'x') : ""), "s", "steady"};
    tools_.requests.send(client, words, Kind::kWrite, [this, key](Outcome outcome, std::string_view) {
      if (outcome == Outcome::kOk) steady_.insert(key);
    });
  }

  void look_for_steady(SimClient& client) {
    const std::array<std::string, 3> queries{"@c:{red|blue}", "@s:{steady}", "*"};
    const Words words = search(random().chance(0.5) ? "local" : "global", queries.at(random().below(queries.size())));
    tools_.requests.send(
        client, words, Kind::kRead, [=, this, wanted = steady_](Outcome outcome, std::string_view reply) {
          const Words found = texts_in(reply);
          for (const std::string& key : outcome == Outcome::kOk ? wanted : std::set<std::string>()) {
            if (const auto count = std::ranges::count(found, key); count != 1)
              return tools_.requests.complain(fmt::format("{} {} finds {} {} times", words[1], words[2], key, count),
                                              {key, words[1]});
          }
        });
  }

  // A document that changes its colour during the query is counted once. COPY also gives churned keys the tag.
  void count_steady(SimClient& client) {
    tools_.requests.send(client, {"FT.SEARCH", "local", "@c:{red|blue} @s:{steady}", "LIMIT", "0", "0"}, Kind::kRead,
                         [this, least = steady_.size()](Outcome outcome, std::string_view reply) {
                           if (outcome != Outcome::kOk || server::take_head(reply).type != '*') return;
                           const auto hits = static_cast<uint64_t>(server::take_head(reply).number);
                           if (hits < least || hits > kSteady + kChurned)
                             tools_.requests.complain(fmt::format("local counts {} of {} documents", hits, least),
                                                      {"local"});
                         });
  }

  // Each is written once, in one of several ways, and is looked for at once through another node.
  void write_fresh(SimClient& client) {
    if (serial_ == kFreshMax) return;
    const std::string serial = std::to_string(1000 + ++serial_), key = "doc:fresh" + serial, draft = "draft" + serial;
    const auto written = [=, this](Outcome outcome, std::string_view) {
      if (outcome != Outcome::kOk) return;
      fresh_[key] = serial;
      SimClient& other = *clients_[random().below(clients_.size())];
      if (other.connected()) expect_fresh(other, random().chance(0.5) ? "local" : "global", key, serial);
    };
    const uint64_t way = random().below(4);
    if (way == 3)
      return tools_.requests.send_exec(client, {{"HSET", draft, "n", serial}, {"RENAME", draft, key}}, Kind::kWrite,
                                       written);
    const std::array<Words, 3> ways{{{"HSET", key, "n", serial, "c", colour() + "," + std::string(90, 'y')},
                                     {"HINCRBY", key, "n", serial},
                                     {"EVAL", "redis.call('HSET', KEYS[1], 'n', ARGV[1])", "1", key, serial}}};
    tools_.requests.send(client, ways.at(way), Kind::kWrite, written);
  }

  void expect_fresh(SimClient& client, const std::string& index, const std::string& key, const std::string& serial) {
    tools_.requests.send(client, search(index, fmt::format("@n:[{0} {0}]", serial)), Kind::kRead,
                         [=, this](Outcome outcome, std::string_view reply) {
                           if (outcome == Outcome::kOk && texts_in(reply) != Words{key})
                             tools_.requests.complain(index + " misses the acknowledged " + key, {key, index});
                         });
  }

  void churn(SimClient& client) {
    const auto any = [&] { return fmt::format("doc:churned{}", random().below(kChurned)); };
    const std::string key = any(), number = std::to_string(random().below(9));
    const std::array<Words, 9> ways{{{"HSET", key, "c", colour(), "n", number},
                                     {"HSET", key, "n", number, "other", std::string(random().below(200), 'z')},
                                     {"HSET", key, "n", "no number"},
                                     {"HDEL", key, "c"},
                                     {"DEL", key, any()},
                                     {"RENAME", key, any()},
                                     {"COPY", fmt::format("doc:steady{}", random().below(kSteady)), key, "REPLACE"},
                                     {"HPEXPIRE", key, "1", "FIELDS", "1", "c"},
                                     {"PEXPIRE", key, "1"}}};
    tools_.requests.send(client, ways.at(random().below(ways.size())), Kind::kWrite, &ignore);
  }

  // Nobody takes a unique value before the index is built.
  void race(SimClient& client) {
    if (!unique_) {
      return tools_.requests.send(client, {"FT.INFO", "global"}, Kind::kRead, [this](Outcome, std::string_view reply) {
        unique_ = unique_ || figure(reply, "indexing") == "0";
      });
    }
    if (random().chance(0.25)) return check_owners(client);
    const std::string key = fmt::format("doc:racer{}", random().below(kRacers)), value = colour();
    const std::array<Words, 4> ways{
        {{"HSET", key, "u", value}, {"HSETNX", key, "u", value}, {"HDEL", key, "u"}, {"DEL", key}}};
    tools_.requests.send(client, ways.at(random().below(ways.size())), Kind::kWrite, &ignore);
  }

  void check_owners(SimClient& client) {
    std::vector<Words> reads;
    for (uint64_t i = 0; i < kRacers; ++i) reads.push_back({"HGET", fmt::format("doc:racer{}", i), "u"});
    tools_.requests.send_exec(client, reads, Kind::kRead, [this](Outcome outcome, std::string_view reply) {
      const Words values = outcome == Outcome::kOk ? texts_in(reply) : Words();
      if (std::set(values.begin(), values.end()).size() != values.size())
        tools_.requests.complain("two keys have one unique value", {"doc:racer"});
    });
  }

  void await(SimClient& client, const std::string& index) {
    tools_.requests.send(client, {"FT._LIST"}, Kind::kRead, [this, &client, index](Outcome, std::string_view names) {
      if (std::ranges::count(texts_in(names), index) == 0) return;
      existing_.insert(index);
      tools_.requests.send(client, {"FT.INFO", index}, Kind::kRead,
                           [this, &client, index](Outcome outcome, std::string_view reply) {
                             const bool rests = figure(reply, "indexing") == "0" && figure(reply, "lag_ms") == "0";
                             if (outcome == Outcome::kOk && !rests) await(client, index);
                           });
    });
  }

  void compare(SimClient& client, const std::string& index, const std::string& query) {
    const auto scanned = std::make_shared<std::string>();
    tools_.requests.send(client, joined(search(index, query), {"BYSCAN"}), Kind::kRead,
                         [scanned](Outcome, std::string_view reply) { *scanned = reply; });
    tools_.requests.send(client, search(index, query), Kind::kRead, [=, this](Outcome, std::string_view reply) {
      if (reply != *scanned) tools_.requests.complain(index + " " + query + " differs from its scan", {index});
    });
    compare_first_hits(client, {"FT.SEARCH", index, query, "LIMIT", "0", "2"});
    compare_first_hits(client, {"FT.SEARCH", index, query, "SORTBY", "n", "DESC", "LIMIT", "0", "1"});
    if (query != "*") return;
    tools_.requests.send(client, {"FT.INFO", index}, Kind::kRead, [=, this](Outcome, std::string_view reply) {
      if (figure(reply, "num_docs") != std::to_string(texts_in(*scanned).size()))
        tools_.requests.complain(fmt::format("{} has postings of {} documents, and its scan finds {}", index,
                                             figure(reply, "num_docs"), texts_in(*scanned).size()));
    });
  }

  // The hits beyond the LIMIT are counted by their postings.
  void compare_first_hits(SimClient& client, const Words& words) {
    const auto counted = std::make_shared<std::string>();
    tools_.requests.send(client, words, Kind::kRead, [counted](Outcome, std::string_view reply) { *counted = reply; });
    tools_.requests.send(client, joined(words, {"BYSCAN"}), Kind::kRead, [=, this](Outcome, std::string_view reply) {
      if (reply != *counted)
        tools_.requests.complain(words[1] + " " + words[2] + " counts other hits than its scan", {words[1]});
    });
  }

  Tools tools_;
  std::vector<SimClient*> clients_;
  std::set<std::string> steady_, existing_;
  std::map<std::string, std::string> fresh_;  // acknowledged keys, and their serial numbers
  uint64_t serial_ = 0;
  bool unique_ = false;
};
}  // namespace

std::unique_ptr<Activity> make_documents(Activity::Tools tools) { return std::make_unique<Documents>(tools); }

}  // namespace cairn::sim::transactions
