// Keys that MSET, MSETNX and DEL always change together. Each such set is one register, which must be linearizable,
// whether it is read by MGET or by a GET of one of its keys.
#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "test/sim/checker_adapter.h"
#include "test/sim/transactions/activity.h"

namespace cairn::sim::transactions {
namespace {

class Twins final : public Activity {
 public:
  explicit Twins(Tools tools) : tools_(tools), padding_(tools.random.chance(0.2) ? 300 : 0, '.') {
    for (uint64_t group = 0; group < kSets; ++group)
      sets_.push_back(tools_.keys.first_of_group(group, "twin", tools_.random.between(2, 6)));
  }

  void act(SimClient& client) override {
    if (!client.idle() || !connect(client)) return;
    Random& random = tools_.random;
    const uint64_t set = random.below(kSets);
    for (uint64_t left = random.between(1, 3); left > 0; --left) {
      // After READONLY a command on several keys may run in parts.
      const uint64_t dice = read_only_.at(&client) ? 99 : random.below(100);
      if (dice < 40) {
        write(client, set, dice < 30 ? OpKind::kWrite : OpKind::kSetIfAbsent);
      } else if (dice < 52) {
        remove(client, set);
      } else if (dice < 60) {
        count(client, set);
      } else {
        read(client, set, dice < 82 ? sets_[set].size() : 1);
      }
    }
  }

  void read_everything(SimClient& client) override {
    for (uint64_t set = 0; set < kSets; ++set) read(client, set, sets_[set].size());
  }

  void judge() override {
    bool undecided = false;
    for (const std::string& problem : check_history(history_, &undecided)) tools_.requests.complain(problem);
  }

 private:
  using Kind = Requests::Kind;
  using Result = std::optional<std::string>;
  static constexpr uint64_t kSets = 3;

  bool connect(SimClient& client) {
    if (client.connected()) return true;
    const bool read_only = read_only_[&client] = tools_.random.chance(0.25);
    return client.ask({read_only ? "READONLY" : "PING"}, [](std::string_view) {});
  }

  Words keys_of(uint64_t set) const { return shuffled(sets_[set], tools_.random); }

  Requests::Done record(uint64_t set, OpKind kind, std::string value,
                        std::function<Result(std::string_view)> result_of) {
    const size_t index = history_.size();
    Operation& operation = history_.emplace_back();
    operation.id = index;
    operation.key = sets_[set].front();
    operation.kind = kind;
    operation.argument = std::move(value);
    operation.outcome = Outcome::kUnknown;
    operation.invoked = tools_.world.now();
    return [this, index, result_of = std::move(result_of)](Outcome outcome, std::string_view reply) {
      history_[index].outcome = outcome;
      history_[index].returned = tools_.world.now();
      if (outcome == Outcome::kOk) history_[index].result = result_of(reply);
    };
  }

  bool all_or_none(uint64_t set, int64_t found) {
    if (found != 0 && found != std::ssize(sets_[set]))
      tools_.requests.complain(fmt::format("{} of {} twins exist", found, sets_[set].size()), sets_[set]);
    return found != 0;
  }

  void write(SimClient& client, uint64_t set, OpKind kind) {
    const std::string value = fmt::format("v{}{}", history_.size(), padding_);
    Words words{kind == OpKind::kWrite ? "MSET" : "MSETNX"};
    for (const std::string& key : keys_of(set)) words.insert(words.end(), {key, value});
    const auto result_of = [kind](std::string_view reply) {
      return kind == OpKind::kWrite ? Result() : std::to_string(number_in(reply));
    };
    tools_.requests.send(client, words, Kind::kWrite, record(set, kind, value, result_of));
  }

  void remove(SimClient& client, uint64_t set) {
    const auto result_of = [this, set](std::string_view reply) {
      return all_or_none(set, number_in(reply)) ? "1" : "0";
    };
    const Words name{tools_.random.chance(0.7) ? "DEL" : "UNLINK"};
    tools_.requests.send(client, joined(name, keys_of(set)), Kind::kWrite, record(set, OpKind::kDelete, {}, result_of));
  }

  void count(SimClient& client, uint64_t set) {
    const Words name{tools_.random.chance(0.7) ? "EXISTS" : "TOUCH"};
    tools_.requests.send(client, joined(name, keys_of(set)), Kind::kRead,
                         [this, set](Outcome outcome, std::string_view reply) {
                           if (outcome == Outcome::kOk) all_or_none(set, number_in(reply));
                         });
  }

  void read(SimClient& client, uint64_t set, size_t keys) {
    Words words = joined({keys == 1 ? "GET" : "MGET"}, keys_of(set));
    words.resize(1 + keys);
    const auto result_of = [this, set, keys](std::string_view reply) -> Result {
      const Words values = texts_in(reply);
      if (values.empty()) return std::nullopt;
      if (static_cast<size_t>(std::ranges::count(values, values.front())) != keys)
        tools_.requests.complain("an MGET shows twins that differ", sets_[set]);
      return values.front();
    };
    tools_.requests.send(client, words, Kind::kRead, record(set, OpKind::kRead, {}, result_of));
  }

  Tools tools_;
  const std::string padding_;
  std::vector<Words> sets_;
  std::map<const SimClient*, bool> read_only_;
  std::vector<Operation> history_;
};
}  // namespace

std::unique_ptr<Activity> make_twins(Activity::Tools tools) { return std::make_unique<Twins>(tools); }

}  // namespace cairn::sim::transactions
