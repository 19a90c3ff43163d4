// Clients that append unique numbers to lists and read them: by single commands, EXEC and scripts, alone and in
// pipelines. check_lists() judges their history. Lists may also be kept as strings, which SORT with a pattern and a
// script that lists keys can read. Such a survey is one more read of the history.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <map>
#include <ranges>
#include <set>

#include "server/call/outcome.h"
#include "test/sim/transactions/activity.h"
#include "test/sim/transactions/list_checker.h"

namespace cairn::sim::transactions {
namespace {
constexpr std::string_view kSingle = "command", kSort = "SORT", kListing = "listing";

constexpr size_t kElementDigits = 8;  // Each element of a list that is kept as a string has so many bytes.

// Two arguments for each step: the key, and the element, or nothing for a read.
constexpr std::string_view kStepsScript = R"(
local replies = {}
for i = 1, #ARGV / 2 do
  local key, element = ARGV[2 * i - 1], ARGV[2 * i]
  replies[i] = element == '' and redis.call('LRANGE', key, 0, -1) or redis.call('RPUSH', key, element)
end
return replies)";
constexpr std::string_view kStringStepsScript = R"(
local replies = {}
for i = 1, #ARGV / 2 do
  local key, element = ARGV[2 * i - 1], ARGV[2 * i]
  if element == '' then replies[i] = redis.call('GET', key) else replies[i] = redis.call('APPEND', key, element) end
end
return replies)";
// Returns the names and values of all lists. It then idles for ARGV[1] rounds, and may append ARGV[2] to its key.
constexpr std::string_view kListingScript = R"(
local found = {}
for _, key in ipairs(redis.call('KEYS', '*tape*')) do
  found[#found + 1] = key
  found[#found + 1] = redis.call('GET', key)
end
for i = 1, tonumber(ARGV[1]) do end
if KEYS[1] then redis.call('APPEND', KEYS[1], ARGV[2]) end
return found)";
constexpr std::string_view kRoundsInBackground = "340000";

Requests::Kind kind_of(const std::vector<Step>& steps) {
  const bool appends = std::ranges::any_of(steps, [](const Step& step) { return step.appended.has_value(); });
  return appends ? Requests::Kind::kWrite : Requests::Kind::kRead;
}

std::string element_of(const Step& step, ListType type) {
  if (!step.appended) return "";
  return fmt::format("{:0{}}", *step.appended, type == ListType::kString ? kElementDigits : 1);
}

Words command_of(const Step& step, ListType type) {
  const bool string = type == ListType::kString;
  if (step.appended) return {string ? "APPEND" : "RPUSH", step.key, element_of(step, type)};
  return string ? Words{"GET", step.key} : Words{"LRANGE", step.key, "0", "-1"};
}

Words script_of(const std::vector<Step>& steps, bool read_only, ListType type) {
  Words keys, arguments;
  for (const Step& step : steps) {
    if (step.declared) keys.push_back(step.key);
    arguments.insert(arguments.end(), {step.key, element_of(step, type)});
  }
  const std::string text(type == ListType::kString ? kStringStepsScript : kStepsScript);
  return joined(joined({read_only ? "EVAL_RO" : "EVAL", text, std::to_string(keys.size())}, keys), arguments);
}

// False: the text is no number.
bool add_element(Step& step, std::string_view text) {
  return std::from_chars(text.begin(), text.end(), step.read.emplace_back()).ec == std::errc();
}

// False: `reply` does not begin with a reply to the step.
bool take_result(Step& step, std::string_view& reply, ListType type) {
  const server::ReplyHead head = server::take_head(reply);
  const bool string = type == ListType::kString;
  if (step.appended) {
    step.length = static_cast<size_t>(head.number) / (string ? kElementDigits : 1);
    return head.type == ':';
  }
  if (head.type != (string ? '$' : '*')) return false;
  for (size_t at = 0; string && head.number > 0 && at < head.text.size(); at += kElementDigits) {
    if (!add_element(step, head.text.substr(at, kElementDigits))) return false;
  }
  for (size_t i = 0; i < head.children; ++i) {
    if (!add_element(step, server::take_head(reply).text)) return false;
  }
  return true;
}

// Reads an array of names and values. None: the reply has another form.
std::optional<std::map<std::string, Step>> reads_of_survey(std::string_view reply) {
  std::map<std::string, Step> reads;
  const server::ReplyHead head = server::take_head(reply);
  for (size_t i = 0; i < head.children; i += 2) {
    Step step{.key = std::string(server::take_head(reply).text), .declared = false};
    if (!take_result(step, reply, ListType::kString) || !reads.emplace(step.key, step).second) return std::nullopt;
  }
  return head.type == '*' ? std::optional(reads) : std::nullopt;
}

class Lists final : public Activity {
 public:
  Lists(Tools tools, ListType type)
      : tools_(tools),
        type_(type),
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
    if (random.chance(0.4)) return send_pipeline(client);
    pipeline_ = ++last_pipeline_;
    client.together([&] { send_pipeline(client); });
    pipeline_ = 0;
  }

  void read_everything(SimClient& client) override {
    connections_[&client].number = ++last_connection_;
    for (const std::string& key : keys_) send_single(client, {key});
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

  // Half of the pipelines have only simple commands, which change their range most often without a barrier between.
  void send_pipeline(SimClient& client) {
    Random& random = tools_.random;
    uint64_t group = random.below(groups_.size());
    const bool is_simple = random.chance(0.5), only_reads = is_simple && random.chance(0.3);
    for (uint64_t left = random.chance(0.3) ? 1 : random.between(2, is_simple ? 8 : 5); left > 0; --left) {
      if (is_simple) {
        send_single(client, draw_step(group, only_reads));
      } else {
        type_ == ListType::kString&& random.chance(0.15) ? send_survey(client, group) : send_drawn(client, group);
      }
      if (random.chance(0.2)) group = random.below(groups_.size());
    }
  }

  void send_single(SimClient& client, const Step& step) {
    tools_.requests.send(client, command_of(step, type_), kind_of({step}), begin(client, {step}, kSingle));
  }

  Step draw_step(uint64_t group, bool only_reads = false) {
    Random& random = tools_.random;
    List& list = groups_.at(group).at(random.chance(0.3) ? 0 : random.below(kListsOfGroup));
    if (list.appends == appends_max_) list = {list.number + kListsOfGroup, 0};
    Step step{tools_.keys.in_group(group, type_ == ListType::kString ? "tape" : "list", list.number)};
    keys_.insert(step.key);
    if (only_reads || random.chance(0.4)) return step;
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
    if (dice < 45) return send_single(client, steps[0]);
    if (dice < 70) {
      for (Step& step : steps) step.declared = dice < 57 || random.chance(0.3);
      // With EVAL, a script that only reads is a write that changes nothing.
      const Words script = script_of(steps, kind == Requests::Kind::kRead && random.chance(0.5), type_);
      return tools_.requests.send(client, script, kind, begin(client, steps, script[0]));
    }
    std::vector<Words> commands(steps.size());
    std::ranges::transform(steps, commands.begin(), [&](const Step& step) { return command_of(step, type_); });
    tools_.requests.send_exec(client, commands, kind, begin(client, steps, "EXEC"));
  }

  // SORT reads the lists that a set names. The script reads all lists, and perhaps appends to one of them.
  void send_survey(SimClient& client, uint64_t group) {
    Random& random = tools_.random;
    const Step step = draw_step(group);
    if (random.chance(0.5)) {
      const std::string names = tools_.keys.in_group(group, "names", 0);
      tools_.requests.send(client, {"SADD", names, step.key}, Requests::Kind::kWrite, [](Outcome, std::string_view) {});
      const Words sort{random.chance(0.5) ? "SORT" : "SORT_RO", names, "BY", "nosort", "GET", "#", "GET", "*"};
      return tools_.requests.send(client, sort, Requests::Kind::kRead, begin(client, {}, kSort));
    }
    const std::vector<Step> steps = step.appended ? std::vector{step} : std::vector<Step>();
    const std::string rounds(random.chance(0.2) ? kRoundsInBackground : "0");
    const Words arguments = step.appended ? Words{"1", step.key, rounds, element_of(step, type_)} : Words{"0", rounds};
    tools_.requests.send(client, joined({"EVAL", std::string(kListingScript)}, arguments), kind_of(steps),
                         begin(client, steps, kListing));
  }

  // Puts the reads of a survey before its append. A list that a listing lacks was empty then.
  bool take_survey(Transaction& survey, std::string_view reply) const {
    auto reads = reads_of_survey(reply);
    if (!reads) return false;
    if (survey.form == kListing) {
      for (const std::string& key : keys_) reads->try_emplace(key, Step{.key = key, .declared = false});
    }
    const auto steps = *reads | std::views::values;
    survey.steps.insert(survey.steps.begin(), steps.begin(), steps.end());
    return true;
  }

  bool take_results(Transaction& transaction, std::string_view reply) const {
    if (transaction.form == kSort || transaction.form == kListing) return take_survey(transaction, reply);
    const bool whole = transaction.form == kSingle || server::take_head(reply).children == transaction.steps.size();
    return whole && std::ranges::all_of(transaction.steps, [&](Step& step) { return take_result(step, reply, type_); });
  }

  Requests::Done begin(SimClient& client, const std::vector<Step>& steps, std::string_view form) {
    Connection& connection = connections_.at(&client);
    ++connection.waiting;
    history_.push_back({.connection = connection.number,
                        .steps = steps,
                        .invoked = tools_.world.now(),
                        .passes_reads = connection.read_only,
                        .pipeline = pipeline_,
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
    if (take_results(transaction, reply)) return;
    transaction.outcome = Outcome::kUnknown;
    transaction.error = "a reply that does not fit";
    tools_.requests.complain(describe(history_, index),
                             transaction.steps.empty() ? Words() : Words{transaction.steps[0].key});
  }

  Tools tools_;
  const ListType type_;
  const uint64_t appends_max_;  // then a new list takes over, so that reads stay short
  const double read_only_;      // the share of connections that send READONLY
  std::vector<std::array<List, kListsOfGroup>> groups_;
  std::set<std::string> keys_;
  std::map<const SimClient*, Connection> connections_;
  uint64_t last_element_ = 0, last_connection_ = 0, last_pipeline_ = 0;
  uint64_t pipeline_ = 0;  // The number of the pipeline that is being collected, or 0.
  History history_;
};
}  // namespace

std::unique_ptr<Activity> make_lists(Activity::Tools tools, ListType type) {
  return std::make_unique<Lists>(tools, type);
}

}  // namespace cairn::sim::transactions
