// Clients that append unique numbers to lists and read them: by single commands, EXEC and scripts, alone and in
// pipelines. check_lists() judges their history.
#include <algorithm>
#include <array>
#include <charconv>
#include <map>
#include <set>

#include "server/call/outcome.h"
#include "test/sim/transactions/activity.h"
#include "test/sim/transactions/list_checker.h"

namespace cairn::sim::transactions {
namespace {
constexpr std::string_view kSingle = "command";

// Two arguments for each step: the key, and the element, or nothing for a read.
constexpr std::string_view kStepsScript = R"(
local replies = {}
for i = 1, #ARGV / 2 do
  local key, element = ARGV[2 * i - 1], ARGV[2 * i]
  replies[i] = element == '' and redis.call('LRANGE', key, 0, -1) or redis.call('RPUSH', key, element)
end
return replies)";

Requests::Kind kind_of(const std::vector<Step>& steps) {
  const bool appends = std::ranges::any_of(steps, [](const Step& step) { return step.appended.has_value(); });
  return appends ? Requests::Kind::kWrite : Requests::Kind::kRead;
}

Words command_of(const Step& step) {
  if (step.appended) return {"RPUSH", step.key, std::to_string(*step.appended)};
  return {"LRANGE", step.key, "0", "-1"};
}

Words script_of(const std::vector<Step>& steps, bool read_only) {
  Words keys, arguments;
  for (const Step& step : steps) {
    if (step.declared) keys.push_back(step.key);
    arguments.insert(arguments.end(), {step.key, step.appended ? std::to_string(*step.appended) : ""});
  }
  const Words head{read_only ? "EVAL_RO" : "EVAL", std::string(kStepsScript), std::to_string(keys.size())};
  return joined(joined(head, keys), arguments);
}

// False: `reply` does not begin with a reply to the step.
bool take_result(Step& step, std::string_view& reply) {
  const server::ReplyHead head = server::take_head(reply);
  if (step.appended) {
    step.length = static_cast<size_t>(head.number);
    return head.type == ':';
  }
  step.read.resize(head.children);
  for (uint64_t& element : step.read) {
    const std::string_view text = server::take_head(reply).text;
    if (std::from_chars(text.begin(), text.end(), element).ec != std::errc()) return false;
  }
  return head.type == '*';
}

class Lists final : public Activity {
 public:
  explicit Lists(Tools tools)
      : tools_(tools),
        appends_max_(tools.random.chance(0.2) ? 200 : 30),
        read_only_(tools.random.chance(0.5) ? 0.3 : 0),
        groups_(tools.random.between(1, 4)) {
    for (auto& group : groups_) {
      for (size_t i = 0; i < group.size(); ++i) group.at(i).number = i;
    }
  }

  // Sends a pipeline, perhaps behind one that has no replies yet.
  void act(SimClient& client) override {
    Random& random = tools_.random;
    if (!client.idle() && (connections_[&client].waiting >= kWaitingMax || random.chance(0.7))) return;
    if (!connect(client)) return;
    uint64_t group = random.below(groups_.size());
    for (uint64_t left = random.chance(0.4) ? 1 : random.between(2, 5); left > 0; --left) {
      send_drawn(client, group);
      if (random.chance(0.2)) group = random.below(groups_.size());
    }
  }

  void read_everything(SimClient& client) override {
    connections_[&client].number = ++last_connection_;
    for (const std::string& key : keys_) {
      const Step step{key};
      tools_.requests.send(client, command_of(step), Requests::Kind::kRead, begin(client, {step}, kSingle));
    }
  }

  void judge() override {
    for (const Anomaly& anomaly : check_lists(history_)) tools_.requests.complain(anomaly.text);
  }

 private:
  static constexpr size_t kListsOfGroup = 4, kWaitingMax = 10;
  struct List {
    uint64_t number = 0;
    uint64_t appends = 0;
  };
  struct Connection {
    uint64_t number = 0;
    bool read_only = false;
    size_t waiting = 0;  // transactions without a reply
  };

  bool connect(SimClient& client) {
    if (client.connected()) return true;
    const bool read_only = tools_.random.chance(read_only_);
    connections_[&client] = {++last_connection_, read_only};
    return client.ask({read_only ? "READONLY" : "PING"}, [](std::string_view) {});
  }

  Step draw_step(uint64_t group) {
    Random& random = tools_.random;
    List& list = groups_.at(group).at(random.chance(0.3) ? 0 : random.below(kListsOfGroup));
    if (list.appends == appends_max_) list = {list.number + kListsOfGroup, 0};
    Step step{tools_.keys.in_group(group, "list", list.number)};
    keys_.insert(step.key);
    if (random.chance(0.4)) return step;
    ++list.appends;
    step.appended = ++last_element_;
    return step;
  }

  void send_drawn(SimClient& client, uint64_t group) {
    Random& random = tools_.random;
    const uint64_t dice = random.below(100);
    std::vector<Step> steps(dice < 45 ? 1 : random.between(1, 5));
    for (Step& step : steps) step = draw_step(group);
    const Requests::Kind kind = kind_of(steps);
    if (dice < 45) return tools_.requests.send(client, command_of(steps[0]), kind, begin(client, steps, kSingle));
    if (dice < 70) {
      for (Step& step : steps) step.declared = dice < 57 || random.chance(0.3);
      // With EVAL, a script that only reads is a write that changes nothing.
      const Words script = script_of(steps, kind == Requests::Kind::kRead && random.chance(0.5));
      return tools_.requests.send(client, script, kind, begin(client, steps, script[0]));
    }
    std::vector<Words> commands(steps.size());
    std::ranges::transform(steps, commands.begin(), command_of);
    tools_.requests.send_exec(client, commands, kind, begin(client, steps, "EXEC"));
  }

  Requests::Done begin(SimClient& client, const std::vector<Step>& steps, std::string_view form) {
    Connection& connection = connections_.at(&client);
    ++connection.waiting;
    history_.push_back({.connection = connection.number,
                        .steps = steps,
                        .invoked = tools_.world.now(),
                        .passes_reads = connection.read_only,
                        .form = std::string(form),
                        .node = client.node_address()});
    return [this, &connection, index = history_.size() - 1](Outcome outcome, std::string_view reply) {
      --connection.waiting;
      finish(index, outcome, reply);
    };
  }

  void finish(size_t index, Outcome outcome, std::string_view reply) {
    Transaction& transaction = history_[index];
    transaction.outcome = outcome;
    if (!reply.empty()) transaction.returned = tools_.world.now();
    if (outcome != Outcome::kOk) {
      transaction.error = first_line(reply);
      return;
    }
    for (const Step& step : transaction.steps) {
      if (step.appended) tools_.keys.note_lasting(step.key);
    }
    const bool whole = transaction.form == kSingle || server::take_head(reply).children == transaction.steps.size();
    if (whole && std::ranges::all_of(transaction.steps, [&](Step& step) { return take_result(step, reply); })) return;
    transaction.outcome = Outcome::kUnknown;
    transaction.error = "a reply that does not fit";
    tools_.requests.complain(describe(history_, index), {transaction.steps[0].key});
  }

  Tools tools_;
  const uint64_t appends_max_;  // then a new list takes over, so that reads stay short
  const double read_only_;      // the share of connections that send READONLY
  std::vector<std::array<List, kListsOfGroup>> groups_;
  std::set<std::string> keys_;
  std::map<const SimClient*, Connection> connections_;
  uint64_t last_element_ = 0, last_connection_ = 0;
  History history_;
};
}  // namespace

std::unique_ptr<Activity> make_lists(Activity::Tools tools) { return std::make_unique<Lists>(tools); }

}  // namespace cairn::sim::transactions
