// Clients push unique elements, and others wait for them at several keys at once. No element is delivered twice, and
// only a pop of unknown outcome may lose one. No pop passes over a key that had an element all the time.
#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "test/sim/transactions/activity.h"
#include "test/sim/transactions/history.h"

namespace cairn::sim::transactions {
namespace {

class Queues final : public Activity {
 public:
  explicit Queues(Tools tools)
      : tools_(tools),
        queues_(tools.keys.first_of_group(0, "queue", tools.random.between(2, 5))),
        pushing_(tools.random.chance(0.5) ? 0.3 : 0.5) {}

  void act(SimClient& client) override {
    if (!client.idle() || !has_connection(client)) return;
    Random& random = tools_.random;
    Words keys = shuffled(queues_, random);
    if (!random.chance(pushing_)) {
      keys.resize(random.between(random.chance(0.1) ? 1 : 2, keys.size()));
      return pop(client, keys);
    }
    keys.resize(random.chance(0.3) ? 2 : 1);
    push(client, keys);
  }

  // A client that still waits has found its keys empty. Then each gets an element, which must reach it.
  void release_blocked(SimClient& client) override {
    for (size_t index = 0; index < pops_.size(); ++index) {
      if (pops_[index].returned != 0) continue;
      const Words keys = pops_[index].keys;
      tools_.requests.send(client, joined({"EXISTS"}, keys), Kind::kRead,
                           [this, index, keys](Outcome outcome, std::string_view reply) {
                             if (outcome == Outcome::kOk && number_in(reply) != 0 && pops_[index].returned == 0)
                               tools_.requests.complain("a client stays blocked beside an element", keys);
                           });
    }
    // The reply to this follows the others.
    tools_.requests.send(client, {"PING"}, Kind::kRead, [this, &client](Outcome outcome, std::string_view) {
      for (const Pop& waiting : pops_) {
        for (uint64_t i = 0; outcome == Outcome::kOk && waiting.returned == 0 && i < kPoppedMax; ++i) {
          for (const std::string& queue : queues_) push(client, {queue});
        }
      }
    });
  }

  void read_everything(SimClient& client) override {
    for (const std::string& queue : queues_) {
      tools_.requests.send(client, {"LRANGE", queue, "0", "-1"}, Kind::kRead,
                           [this, queue](Outcome outcome, std::string_view reply) {
                             if (outcome == Outcome::kOk) left_[queue] = texts_in(reply);
                           });
    }
  }

  void judge() override {
    if (left_.size() != queues_.size()) return;  // Requests has complained
    for (const auto& [queue, elements] : left_) {
      for (const std::string& element : elements) deliver(element, queue, tools_.world.now());
    }
    check_losses();
    for (const Pop& answered : pops_) check_passed_keys(answered);
  }

 private:
  using Kind = Requests::Kind;
  static constexpr uint64_t kPoppedMax = 2;

  struct Element {
    std::string queue;
    Outcome outcome = Outcome::kUnknown;
    Instant acknowledged = 0;
    Instant wanted = 0;  // when the request that got it was sent; 0: nobody has it
  };
  struct Pop {
    Words keys;
    uint64_t count = 1;
    Instant invoked = 0, returned = 0;
    Outcome outcome = Outcome::kUnknown;
    std::string served_by = {};  // empty: nil
  };

  void push(SimClient& client, const Words& keys) {
    std::vector<Words> commands;
    for (const std::string& key : keys) {
      commands.push_back({"RPUSH", key, fmt::format("job{}", elements_.size())});
      elements_[commands.back().back()] = {key};
    }
    const auto done = [this, commands](Outcome outcome, std::string_view) {
      for (const Words& command : commands) {
        Element& element = elements_.at(command.back());
        element.outcome = outcome;
        element.acknowledged = tools_.world.now();
      }
    };
    if (keys.size() == 1) return tools_.requests.send(client, commands[0], Kind::kWrite, done);
    tools_.requests.send_exec(client, commands, Kind::kWrite, done);
  }

  void pop(SimClient& client, const Words& keys) {
    Random& random = tools_.random;
    const uint64_t dice = random.below(100), count = dice < 70 ? 1 : random.between(1, kPoppedMax);
    const std::string timeout = random.chance(0.15) ? "0" : random.chance(0.3) ? "0.003" : "0.3";
    const Words counted = joined(joined({std::to_string(keys.size())}, keys), {"LEFT", "COUNT", std::to_string(count)});
    const Words command = dice < 70   ? joined(joined({dice < 35 ? "BLPOP" : "BRPOP"}, keys), {timeout})
                          : dice < 90 ? joined({"BLMPOP", timeout}, counted)
                                      : joined({"LMPOP"}, counted);
    pops_.push_back({keys, count, tools_.world.now()});
    tools_.requests.send(client, command, Kind::kWrite,
                         [this, index = pops_.size() - 1](Outcome outcome, std::string_view reply) {
                           Pop& done = pops_[index];
                           done.outcome = outcome;
                           done.returned = tools_.world.now();
                           const Words texts = texts_in(reply);
                           if (texts.empty()) return;
                           done.served_by = texts[0];
                           for (size_t i = 1; i < texts.size(); ++i) deliver(texts[i], texts[0], done.invoked);
                         });
  }

  void deliver(const std::string& name, const std::string& queue, Instant wanted) {
    const auto element = elements_.find(name);
    if (element == elements_.end() || element->second.queue != queue)
      return tools_.requests.complain(fmt::format("nobody has pushed {} to {}", name, queue), {name});
    if (std::exchange(element->second.wanted, wanted) != 0)
      tools_.requests.complain(fmt::format("{} has come out of {} twice", name, queue), {name, queue});
  }

  void check_losses() {
    uint64_t excused = 0;
    for (const Pop& one : pops_) excused += one.outcome == Outcome::kUnknown ? one.count : 0;
    Words lost;
    for (const auto& [name, element] : elements_) {
      if (element.outcome == Outcome::kNotApplied && element.wanted != 0)
        tools_.requests.complain(fmt::format("{} was refused, and is there", name), {name});
      if (element.outcome != Outcome::kOk || element.wanted != 0) continue;
      lost.push_back(name);
      const auto may_have_it = [&](const Pop& one) {
        return one.outcome == Outcome::kUnknown && std::ranges::count(one.keys, element.queue) != 0;
      };
      if (std::ranges::none_of(pops_, may_have_it))
        tools_.requests.complain(name + " was acknowledged, and is lost", {name});
    }
    if (lost.size() > excused)
      tools_.requests.complain(
          fmt::format("{} elements are lost, but pops of unknown outcome explain only {}", lost.size(), excused), lost);
  }

  void check_passed_keys(const Pop& answered) {
    if (answered.outcome != Outcome::kOk) return;
    const auto passed_end = std::ranges::find(answered.keys, answered.served_by);
    for (const auto& [name, element] : elements_) {
      const bool stayed = element.outcome == Outcome::kOk && element.acknowledged < answered.invoked &&
                          element.wanted > answered.returned;
      if (!stayed || std::find(answered.keys.begin(), passed_end, element.queue) == passed_end) continue;
      return tools_.requests.complain(
          fmt::format("the pop of {}..{} has passed over {}, which held {} all the time", seconds_of(answered.invoked),
                      seconds_of(answered.returned), element.queue, name),
          {name});
    }
  }

  Tools tools_;
  const Words queues_;
  const double pushing_;  // the share of pushes among the requests
  std::map<std::string, Element> elements_;
  std::vector<Pop> pops_;
  std::map<std::string, Words> left_;  // in each queue at the end
};
}  // namespace

std::unique_ptr<Activity> make_queues(Activity::Tools tools) { return std::make_unique<Queues>(tools); }

}  // namespace cairn::sim::transactions
