// Clients that move money between accounts, under WATCH, by scripts and by EXEC, and that add the accounts up.
// All accounts begin at 0 and may go below it, so the sum of a group is always 0. A transfer that ran twice or not at
// all would keep that sum, so each transfer also counts itself.
// Some transfers under WATCH have a token. Another connection settles that while the EXEC is on its way, before it is
// sent, or after its reply was lost. The EXEC and CAIRN.SETTLE must tell the same outcome, and the count must follow
// it.
#include <fmt/ranges.h>

#include <array>
#include <charconv>
#include <deque>
#include <numeric>
#include <optional>

#include "server/call/outcome.h"
#include "test/sim/transactions/activity.h"

namespace cairn::sim::transactions {
namespace {
// By GET and SET, so that it loses the transfers of others unless it is isolated. The keys that it does not declare
// stand before the amount.
constexpr std::string_view kTransferScript = R"(
local amount = ARGV[#ARGV]
for i, change in ipairs({-amount, amount, 1}) do
  local key = KEYS[i] or ARGV[i - #KEYS]
  redis.call('SET', key, (redis.call('GET', key) or 0) + change)
end
return 1)";
constexpr std::string_view kAuditScript = R"(
local values = {}
for i, key in ipairs(ARGV) do values[i] = redis.call('GET', key) end
return values)";

// Of an array of strings; nil is 0.
std::vector<int64_t> numbers_in(std::string_view reply) {
  std::vector<int64_t> numbers(server::take_head(reply).children);
  for (int64_t& number : numbers) {
    const std::string_view text = server::take_head(reply).text;
    std::from_chars(text.begin(), text.end(), number);
  }
  return numbers;
}

class Bank final : public Activity {
 public:
  explicit Bank(Tools tools) : tools_(tools) {
    for (uint64_t group = 0; group < ledgers_.size(); ++group) {
      ledgers_.at(group).accounts = tools_.keys.first_of_group(group, "account", kAccounts);
      ledgers_.at(group).counter = tools_.keys.in_group(group, "transfers", 0);
    }
  }

  void act(SimClient& client) override {
    if (!client.idle() || !has_connection(client)) return;
    if (!unsettled_.empty()) {
      settle(client, unsettled_.front());
      return unsettled_.pop_front();
    }
    Random& random = tools_.random;
    Ledger& ledger = ledgers_.at(random.below(ledgers_.size()));
    const Words accounts = shuffled(ledger.accounts, random);
    const Transfer transfer{&ledger, accounts[0], accounts[1], static_cast<int64_t>(random.between(1, 1000))};
    const std::string amount = std::to_string(transfer.amount);
    const uint64_t dice = random.below(100);
    if (dice < 40) return watch(client, transfer);
    if (dice < 65) {
      const std::string declared = std::to_string(random.chance(0.5) ? 3 : random.below(3));
      tools_.requests.send(
          client, {"EVAL", std::string(kTransferScript), declared, transfer.from, transfer.to, ledger.counter, amount},
          Kind::kWrite, catalog(transfer));
    } else if (dice < 80) {
      tools_.requests.send_exec(
          client, {{"DECRBY", transfer.from, amount}, {"INCRBY", transfer.to, amount}, {"INCR", ledger.counter}},
          Kind::kWrite, catalog(transfer));
    }
    audit(client, ledger);
  }

  void read_everything(SimClient& client) override {
    for (const Ledger& ledger : ledgers_) audit(client, ledger);
  }

 private:
  using Kind = Requests::Kind;
  static constexpr uint64_t kAccounts = 4;
  struct Ledger {
    Words accounts;
    std::string counter;
    int64_t acknowledged = 0;
    int64_t possible = 0;  // transfers that were sent, and not refused
  };
  struct Transfer {
    Ledger* ledger = nullptr;
    std::string from, to;
    int64_t amount = 0;
  };
  struct TokenTransfer {
    Transfer transfer;
    std::string token;
    std::optional<bool> applied = {};  // by the first reply that tells
  };
  using SharedTransfer = std::shared_ptr<TokenTransfer>;

  void watch(SimClient& client, const Transfer& transfer) {
    const auto watching = std::make_shared<bool>(false);
    tools_.requests.send(client, {"WATCH", transfer.from, transfer.to}, Kind::kRead,
                         [watching](Outcome outcome, std::string_view) { *watching = outcome == Outcome::kOk; });
    const auto done = [this, &client, transfer, watching](Outcome outcome, std::string_view reply) {
      if (*watching && outcome == Outcome::kOk) return write_watched(client, transfer, numbers_in(reply));
      if (!reply.empty()) client.ask({"UNWATCH"}, [](std::string_view) {});
    };
    tools_.requests.send(client, {"MGET", transfer.from, transfer.to}, Kind::kRead, done);
  }

  void write_watched(SimClient& client, const Transfer& transfer, const std::vector<int64_t>& before) {
    const std::vector<Words> commands{{"SET", transfer.from, std::to_string(before.at(0) - transfer.amount)},
                                      {"SET", transfer.to, std::to_string(before.at(1) + transfer.amount)},
                                      {"INCR", transfer.ledger->counter}};
    if (tools_.random.chance(0.5)) return write_with_token(client, transfer, commands);
    tools_.requests.send_exec(client, commands, Kind::kWatchedWrite, catalog(transfer));
  }

  void write_with_token(SimClient& client, const Transfer& transfer, const std::vector<Words>& commands) {
    const auto sent = std::make_shared<TokenTransfer>(transfer, fmt::format("transfer-{}", ++tokens_));
    ++transfer.ledger->possible;
    const uint64_t dice = tools_.random.below(10);
    const bool never_arrives = dice == 0, arrives_late = dice == 1;
    if (!arrives_late && dice < 5) unsettled_.push_back(sent);
    if (never_arrives) return void(client.ask({"UNWATCH"}, [](std::string_view) {}));
    if (arrives_late) settle(client, sent);
    const auto done = [this, sent](Outcome outcome, std::string_view) {
      outcome == Outcome::kUnknown ? unsettled_.push_back(sent) : learn(*sent, outcome == Outcome::kOk);
    };
    tools_.requests.send_exec(client, commands, Kind::kWatchedWrite, done, sent->token);
  }

  void settle(SimClient& client, const SharedTransfer& sent) {
    const auto done = [this, sent](Outcome outcome, std::string_view reply) {
      const bool aborted = reply.starts_with("-ABORTED");
      const bool tells = aborted || reply.starts_with('*');
      tells ? learn(*sent, outcome == Outcome::kOk) : unsettled_.push_back(sent);
    };
    tools_.requests.send(client, {"CAIRN.SETTLE", sent->transfer.from, sent->token}, Kind::kWatchedWrite, done);
  }

  void learn(TokenTransfer& sent, bool applied) {
    const std::optional<bool> known = std::exchange(sent.applied, applied);
    if (!known) return count(sent.transfer, applied ? Outcome::kOk : Outcome::kNotApplied);
    if (*known != applied) tools_.requests.complain("the token " + sent.token + " has had two outcomes", {sent.token});
  }

  Requests::Done catalog(const Transfer& transfer) {
    ++transfer.ledger->possible;
    return [this, transfer](Outcome outcome, std::string_view) { count(transfer, outcome); };
  }

  void count(const Transfer& transfer, Outcome outcome) {
    Ledger& ledger = *transfer.ledger;
    if (outcome == Outcome::kNotApplied) --ledger.possible;
    if (outcome != Outcome::kOk) return;
    ++ledger.acknowledged;
    for (const std::string& key : {transfer.from, transfer.to, ledger.counter}) tools_.keys.note_lasting(key);
  }

  void audit(SimClient& client, const Ledger& ledger) {
    const Words keys = joined({ledger.counter}, shuffled(ledger.accounts, tools_.random));
    const Words reader = tools_.random.chance(0.8) ? Words{"MGET"} : Words{"EVAL_RO", std::string(kAuditScript), "0"};
    const auto done = [this, &ledger, keys, least = ledger.acknowledged](Outcome outcome, std::string_view reply) {
      if (outcome != Outcome::kOk) return;
      const std::vector<int64_t> numbers = numbers_in(reply);
      const int64_t transfers = numbers.at(0);
      if (std::accumulate(numbers.begin() + 1, numbers.end(), int64_t{0}) != 0) {
        tools_.requests.complain(
            fmt::format("the accounts {} do not add up to 0", fmt::join(numbers.begin() + 1, numbers.end(), " ")),
            keys);
      } else if (transfers < least || transfers > ledger.possible) {
        tools_.requests.complain(
            fmt::format("the bank has counted {} transfers, and not {} to {}", transfers, least, ledger.possible),
            keys);
      }
    };
    tools_.requests.send(client, joined(reader, keys), Kind::kRead, done);
  }

  Tools tools_;
  std::array<Ledger, 2> ledgers_;
  std::deque<SharedTransfer> unsettled_;  // The next idle client settles the first of them.
  uint64_t tokens_ = 0;
};
}  // namespace

std::unique_ptr<Activity> make_bank(Activity::Tools tools) { return std::make_unique<Bank>(tools); }

}  // namespace cairn::sim::transactions
