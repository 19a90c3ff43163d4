// A herd is a fixed set of elements that wander among a few keys: one by one, by LMOVE or SMOVE, or as a whole key, by
// RENAME. Whoever reads all these keys at once must find every element exactly once.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>

#include "test/sim/transactions/activity.h"

namespace cairn::sim::transactions {
namespace {

struct Breed {
  std::string_view name;
  std::string_view add;
  Words read;  // the key follows the first word
  bool renamed = false;
};

const std::array<Breed, 5> kBreeds{{{"list", "RPUSH", {"LRANGE", "0", "-1"}},
                                    {"set", "SADD", {"SMEMBERS"}},
                                    {"renamed-string", "SET", {"GET"}, true},
                                    {"renamed-list", "RPUSH", {"LRANGE", "0", "-1"}, true},
                                    {"renamed-set", "SADD", {"SMEMBERS"}, true}}};

// Finds the key among its arguments, and gives it the next name.
constexpr std::string_view kRenameScript = R"(
for i, key in ipairs(ARGV) do
  if redis.call('EXISTS', key) == 1 then return redis.call('RENAME', key, ARGV[i % #ARGV + 1]) end
end
return redis.error_reply('the key has none of its names'))";

class Herd {
 public:
  Herd(Activity::Tools tools, const Breed& breed) : tools_(tools), breed_(breed) {
    Random& random = tools_.random;
    const uint64_t size = breed.add == "SET" ? 1 : breed.renamed && random.chance(0.3) ? 150 : random.between(1, 6);
    const std::string padding(size == 1 && random.chance(0.3) ? 500 : 0, '.');
    for (uint64_t i = 0; i < size; ++i) elements_.push_back(fmt::format("e{}{}", i, padding));
    std::ranges::sort(elements_);
  }

  void act(SimClient& client) {
    if (places_.empty()) return found(client);
    const uint64_t dice = tools_.random.below(100);
    if (dice < 70) breed_.renamed ? rename(client) : move_element(client);
    if (dice >= 55) dice < 85 ? gather(client) : count(client);
  }

  void gather(SimClient& client) {
    if (places_.empty()) return;
    std::vector<Words> commands;
    for (const std::string& place : shuffled(places_, tools_.random)) {
      Words& read = commands.emplace_back(breed_.read);
      read.insert(read.begin() + 1, place);
      if (breed_.renamed) commands.push_back({"PEXPIRETIME", place});
    }
    tools_.requests.send_exec(client, commands, Kind::kRead, [this](Outcome outcome, std::string_view reply) {
      if (outcome != Outcome::kOk) return;
      Words seen = texts_in(reply);
      std::ranges::sort(seen);
      if (seen != elements_) {
        complain(fmt::format("its keys hold {} elements that are not its {}", seen.size(), elements_.size()));
      } else if (breed_.renamed && !reply.contains(fmt::format(":{}\r\n", kFarExpiry))) {
        complain("the key has lost its time to live");
      }
    });
  }

 private:
  using Kind = Requests::Kind;

  void complain(const std::string& what) {
    tools_.requests.complain(fmt::format("herd {}: {}", breed_.name, what), places_);
  }

  // Each attempt has keys of its own, for one of unknown outcome may still take effect.
  void found(SimClient& client) {
    const uint64_t group = attempts_++;
    const Words places =
        tools_.keys.first_of_group(group, fmt::format("herd-{}", breed_.name), tools_.random.between(2, 4));
    std::vector<Words> commands{joined({std::string(breed_.add), places[0]}, elements_)};
    if (breed_.renamed) commands.push_back({"PEXPIREAT", places[0], std::to_string(kFarExpiry)});
    tools_.requests.send_exec(client, commands, Kind::kWrite, [this, places, group](Outcome outcome, std::string_view) {
      if (outcome != Outcome::kOk || !places_.empty()) return;
      places_ = places;
      last_seen_ = places[0];
      union_ = tools_.keys.in_group(group, fmt::format("union-{}", breed_.name), 0);
    });
  }

  void rename(SimClient& client) {
    Random& random = tools_.random;
    Words names = shuffled(places_, random);
    const uint64_t dice = random.below(100);
    const auto ignore = [](Outcome, std::string_view) {};
    if (dice < 15)
      return tools_.requests.send(client, joined({"EVAL", std::string(kRenameScript), "0"}, names), Kind::kWrite,
                                  ignore);
    if (random.chance(0.7)) std::iter_swap(names.begin(), std::ranges::find(names, last_seen_));
    const std::string &from = names[0], &to = names[1];
    if (dice < 30) return tools_.requests.send_exec(client, {{"COPY", from, to}, {"DEL", from}}, Kind::kWrite, ignore);
    const Words command{dice < 45 ? "RENAMENX" : "RENAME", from, to};
    tools_.requests.send(client, command, Kind::kWrite, [this, to](Outcome outcome, std::string_view reply) {
      if (outcome != Outcome::kOk) return;
      last_seen_ = to;
      if (reply.starts_with(":0")) complain("RENAMENX has found the key under both names");
    });
  }

  void move_element(SimClient& client) {
    Random& random = tools_.random;
    const Words names = shuffled(places_, random);
    const std::string &from = names[0], &to = names[1];
    const std::array<Words, 3> of_lists{
        {{"LMOVE", from, to, "LEFT", "RIGHT"}, {"RPOPLPUSH", from, to}, {"BLMOVE", from, to, "RIGHT", "RIGHT", "0.2"}}};
    const Words command = breed_.add == "SADD" ? Words{"SMOVE", from, to, elements_[random.below(elements_.size())]}
                                               : of_lists.at(random.below(of_lists.size()));
    tools_.requests.send(client, command, Kind::kWrite, [](Outcome, std::string_view) {});
  }

  // By one command whose answer is always the same.
  void count(SimClient& client) {
    const Words places = shuffled(places_, tools_.random);
    if (breed_.add != "SADD")
      return breed_.renamed ? expect_number(client, joined({"EXISTS"}, places), 1) : gather(client);
    if (tools_.random.chance(0.3)) return expect_number(client, {"SINTERCARD", "2", places[0], places[1]}, 0);
    expect_number(client, joined({"SUNIONSTORE", union_}, places), std::ssize(elements_));
  }

  void expect_number(SimClient& client, const Words& command, int64_t expected) {
    const Kind kind = command[0].ends_with("STORE") ? Kind::kWrite : Kind::kRead;
    tools_.requests.send(client, command, kind,
                         [this, name = command[0], expected](Outcome outcome, std::string_view reply) {
                           if (outcome == Outcome::kOk && number_in(reply) != expected)
                             complain(fmt::format("{} answers {}, and not {}", name, number_in(reply), expected));
                         });
  }

  Activity::Tools tools_;
  const Breed& breed_;
  Words elements_;  // sorted
  Words places_;    // none until its first key is acknowledged
  std::string last_seen_, union_;
  uint64_t attempts_ = 0;
};

class Herds final : public Activity {
 public:
  explicit Herds(Tools tools)
      : random_(tools.random),
        herds_{{{tools, kBreeds.at(tools.random.below(2))}, {tools, kBreeds.at(tools.random.between(2, 4))}}} {}

  void act(SimClient& client) override {
    if (client.idle() && has_connection(client)) herds_.at(random_.below(herds_.size())).act(client);
  }
  void read_everything(SimClient& client) override {
    for (Herd& herd : herds_) herd.gather(client);
  }

 private:
  Random& random_;
  std::array<Herd, 2> herds_;
};
}  // namespace

std::unique_ptr<Activity> make_herds(Activity::Tools tools) { return std::make_unique<Herds>(tools); }

}  // namespace cairn::sim::transactions
