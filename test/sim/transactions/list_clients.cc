#include "test/sim/transactions/list_clients.h"

#include <algorithm>
#include <charconv>

#include "server/call/outcome.h"
#include "test/sim/transactions/keys.h"

namespace cairn::sim::transactions {
namespace {
constexpr size_t kWaitingMax = 10;
constexpr std::string_view kSingle = "command";

// A key and an argument for each step: the element, or nothing for a read.
constexpr std::string_view kStepsScript = R"(
local replies = {}
for i, key in ipairs(KEYS) do
  replies[i] = ARGV[i] == '' and redis.call('LRANGE', key, 0, -1) or redis.call('RPUSH', key, ARGV[i])
end
return replies)";

bool appends_any(const std::vector<Step>& steps) {
  return std::ranges::any_of(steps, [](const Step& step) { return step.appended.has_value(); });
}

Words command_of(const Step& step) {
  if (step.appended) return {"RPUSH", step.key, std::to_string(*step.appended)};
  return {"LRANGE", step.key, "0", "-1"};
}

Words script_of(const std::vector<Step>& steps, bool read_only) {
  Words words{read_only ? "EVAL_RO" : "EVAL", std::string(kStepsScript), std::to_string(steps.size())};
  for (const Step& step : steps) words.push_back(step.key);
  for (const Step& step : steps) words.push_back(step.appended ? std::to_string(*step.appended) : "");
  return words;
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
}  // namespace

ListClients::ListClients(World& world, Requests& requests)
    : world_(world),
      requests_(requests),
      appends_max_(world.random.chance(0.2) ? 200 : 30),
      read_only_(world.random.chance(0.5) ? 0.3 : 0) {
  for (auto& group : lists_) {
    for (size_t i = 0; i < group.size(); ++i) group.at(i).number = i;
  }
}

bool ListClients::connect(SimClient& client) {
  if (client.connected()) return true;
  const bool read_only = world_.random.chance(read_only_);
  connections_[&client] = {++last_connection_, read_only};
  return client.ask({read_only ? "READONLY" : "PING"}, [](std::string_view) {});
}

void ListClients::act(SimClient& client) {
  Random& random = world_.random;
  if (!client.idle() && (connections_[&client].waiting >= kWaitingMax || random.chance(0.7))) return;
  if (!connect(client)) return;
  uint64_t group = random.below(kGroups);
  for (uint64_t left = random.chance(0.4) ? 1 : random.between(2, 5); left > 0; --left) {
    send_drawn(client, group);
    if (random.chance(0.2)) group = random.below(kGroups);
  }
}

Step ListClients::draw_step(uint64_t group) {
  Random& random = world_.random;
  List& list = lists_.at(group).at(random.chance(0.5) ? 0 : random.below(kListsOfGroup));
  if (list.appends == appends_max_) list = {list.number + kListsOfGroup, 0};
  Step step{key_in_group(group, "list", list.number)};
  keys_.insert(step.key);
  if (random.chance(0.4)) return step;
  ++list.appends;
  step.appended = ++last_element_;
  return step;
}

void ListClients::send_drawn(SimClient& client, uint64_t group) {
  Random& random = world_.random;
  const uint64_t dice = random.below(100);
  std::vector<Step> steps(dice < 60 ? 1 : random.between(1, 4));
  for (Step& step : steps) step = draw_step(group);
  const bool writes = appends_any(steps);
  if (dice < 60)
    return requests_.send(client, command_of(steps[0]), writes, begin(client, steps, std::string(kSingle)));
  if (dice < 75) {
    // With EVAL, a script that only reads is a write that changes nothing.
    const Words script = script_of(steps, !writes && random.chance(0.5));
    return requests_.send(client, script, writes, begin(client, steps, script[0]));
  }
  std::vector<Words> commands(steps.size());
  std::ranges::transform(steps, commands.begin(), command_of);
  requests_.send_exec(client, commands, writes, begin(client, steps, "EXEC"));
}

bool ListClients::read_everything(SimClient& client) {
  if (!connect(client)) return false;
  for (const std::string& key : keys_) {
    const Step step{key};
    const auto done = [this, key, record = begin(client, {step}, std::string(kSingle))](Outcome outcome,
                                                                                        std::string_view reply) {
      record(outcome, reply);
      if (outcome != Outcome::kOk)
        requests_.complain(fmt::format("{} cannot be read after healing: {}", key, first_line(reply)));
    };
    requests_.send(client, command_of(step), false, done);
  }
  return true;
}

Requests::Done ListClients::begin(SimClient& client, const std::vector<Step>& steps, std::string form) {
  Connection& connection = connections_.at(&client);
  ++connection.waiting;
  history_.push_back({.connection = connection.number,
                      .steps = steps,
                      .invoked = world_.now(),
                      .passes_reads = connection.read_only,
                      .form = std::move(form)});
  return [this, &connection, index = history_.size() - 1](Outcome outcome, std::string_view reply) {
    --connection.waiting;
    finish(index, outcome, reply);
  };
}

void ListClients::finish(size_t index, Outcome outcome, std::string_view reply) {
  Transaction& transaction = history_[index];
  transaction.outcome = outcome;
  if (!reply.empty()) transaction.returned = world_.now();
  if (outcome != Outcome::kOk) {
    transaction.error = first_line(reply);
    return;
  }
  std::string_view rest = reply;
  const bool whole = transaction.form == kSingle || server::take_head(rest).children == transaction.steps.size();
  if (whole && std::ranges::all_of(transaction.steps, [&](Step& step) { return take_result(step, rest); })) return;
  transaction.outcome = Outcome::kUnknown;
  transaction.error = reply.substr(0, 200);
  std::ranges::replace_if(
      transaction.error, [](char c) { return c < ' '; }, ' ');
  requests_.complain("a reply does not fit its request: " + describe(history_, index));
}

}  // namespace cairn::sim::transactions
