// Clients make new keys by MSET. As soon as that is acknowledged, SCAN, KEYS and DBSIZE must show them, on any node.
#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "test/sim/transactions/activity.h"

namespace cairn::sim::transactions {
namespace {

class Census final : public Activity {
 public:
  explicit Census(Tools tools) : tools_(tools) {}

  void act(SimClient& client) override {
    if (std::ranges::count(clients_, &client) == 0) clients_.push_back(&client);
    if (!client.idle() || !tools_.random.chance(0.4) || !has_connection(client)) return;
    if (batches_ == kBatchesMax) return look(client);
    const Words keys = tools_.keys.first_of_group(batches_++, kNewcomer, tools_.random.between(2, 16));
    Words words{"MSET"};
    for (const std::string& key : keys) words.insert(words.end(), {key, "x"});
    tools_.requests.send(client, words, Kind::kWrite, [this, keys](Outcome outcome, std::string_view) {
      if (outcome != Outcome::kOk) return;
      for (const std::string& key : keys) tools_.keys.note_lasting(key);
      acknowledged_.insert(keys.begin(), keys.end());
      for (SimClient* onlooker : clients_) {
        if (onlooker->connected() && onlooker->idle()) look(*onlooker);
      }
    });
  }

  void read_everything(SimClient& client) override {
    count(client);
    scan(client, "0", acknowledged_);
  }

 private:
  using Kind = Requests::Kind;
  using Wanted = std::set<std::string>;
  static constexpr uint64_t kBatchesMax = 50;
  static constexpr std::string_view kNewcomer = "newcomer";

  static std::string pattern() { return fmt::format("*{}*", kNewcomer); }

  void look(SimClient& client) {
    const uint64_t dice = tools_.random.below(3);
    if (dice == 0) return count(client);
    if (dice == 1) return scan(client, "0", acknowledged_);
    tools_.requests.send(client, {"KEYS", pattern()}, Kind::kRead,
                         [this, wanted = acknowledged_](Outcome outcome, std::string_view reply) mutable {
                           if (outcome != Outcome::kOk) return;
                           for (const std::string& key : texts_in(reply)) wanted.erase(key);
                           expect_none_left("KEYS", wanted);
                         });
  }

  void count(SimClient& client) {
    const int64_t least = std::ssize(tools_.keys.lasting());
    tools_.requests.send(client, {"DBSIZE"}, Kind::kRead, [this, least](Outcome outcome, std::string_view reply) {
      const int64_t size = number_in(reply), most = tools_.keys.count_max();
      if (outcome == Outcome::kOk && (size < least || size > most))
        tools_.requests.complain(fmt::format("DBSIZE answers {}, and not {} to {}", size, least, most),
                                 {"DBSIZE", "MSET"});
    });
  }

  void scan(SimClient& client, const std::string& cursor, Wanted wanted) {
    const auto go_on = [this, &client, wanted = std::move(wanted)](Outcome outcome, std::string_view reply) mutable {
      if (outcome != Outcome::kOk) return;
      const Words texts = texts_in(reply);
      for (const std::string& key : texts) wanted.erase(key);
      texts.at(0) == "0" ? expect_none_left("SCAN", wanted) : scan(client, texts[0], std::move(wanted));
    };
    tools_.requests.send(client, {"SCAN", cursor, "MATCH", pattern(), "COUNT", "300"}, Kind::kRead, go_on);
  }

  void expect_none_left(const std::string& command, const Wanted& missed) {
    if (missed.empty()) return;
    tools_.requests.complain(
        fmt::format("{} misses {} acknowledged keys, such as {}", command, missed.size(), *missed.begin()),
        {command, *missed.begin()});
  }

  Tools tools_;
  std::vector<SimClient*> clients_;
  uint64_t batches_ = 0;
  Wanted acknowledged_;
};
}  // namespace

std::unique_ptr<Activity> make_census(Activity::Tools tools) { return std::make_unique<Census>(tools); }

}  // namespace cairn::sim::transactions
