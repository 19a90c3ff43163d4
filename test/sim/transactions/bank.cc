#include "test/sim/transactions/bank.h"

#include <fmt/ranges.h>

#include <charconv>
#include <memory>
#include <numeric>

#include "server/call/outcome.h"
#include "test/sim/transactions/keys.h"

namespace cairn::sim::transactions {
namespace {
// By GET and SET, so that it loses the transfers of others unless it is isolated.
constexpr std::string_view kTransferScript = R"(
for i, change in ipairs({-ARGV[1], ARGV[1], 1}) do
  redis.call('SET', KEYS[i], (redis.call('GET', KEYS[i]) or 0) + change)
end
return 1)";

// Of a reply to MGET; nil is 0.
std::vector<int64_t> numbers_in(std::string_view reply) {
  std::vector<int64_t> numbers(server::take_head(reply).children);
  for (int64_t& number : numbers) {
    const std::string_view text = server::take_head(reply).text;
    std::from_chars(text.begin(), text.end(), number);
  }
  return numbers;
}

std::string counter_of(uint64_t group) { return key_in_group(group, "transfers", 0); }
bool has_connection(SimClient& client) {
  return client.connected() || client.ask({"PING"}, [](std::string_view) {});
}
}  // namespace

void Bank::act(SimClient& client) {
  if (!client.idle() || !has_connection(client)) return;
  const Transfer transfer = draw_transfer();
  const auto& [group, from, to, counter, amount] = transfer;
  const std::string sum = std::to_string(amount);
  const uint64_t dice = world_.random.below(100);
  if (dice < 40) return watch(client, transfer);
  if (dice < 60) {
    requests_.send(client, {"EVAL", std::string(kTransferScript), "3", from, to, counter, sum}, true, book(group));
  } else if (dice < 75) {
    requests_.send_exec(client, {{"DECRBY", from, sum}, {"INCRBY", to, sum}, {"INCR", counter}}, true, book(group));
  }
  audit(client, group, false);
}

bool Bank::read_everything(SimClient& client) {
  if (!has_connection(client)) return false;
  for (uint64_t group = 0; group < kGroups; ++group) audit(client, group, true);
  return true;
}

Bank::Transfer Bank::draw_transfer() {
  Random& random = world_.random;
  const uint64_t group = random.below(kGroups), from = random.below(kAccounts);
  const uint64_t to = (from + random.between(1, kAccounts - 1)) % kAccounts;
  return {group, key_in_group(group, "account", from), key_in_group(group, "account", to), counter_of(group),
          static_cast<int64_t>(random.between(1, 1000))};
}

void Bank::watch(SimClient& client, const Transfer& transfer) {
  const auto watching = std::make_shared<bool>(false);
  client.ask({"WATCH", transfer.from, transfer.to},
             [watching](std::string_view reply) { *watching = reply.starts_with('+'); });
  const auto done = [this, &client, transfer, watching](Outcome outcome, std::string_view reply) {
    if (*watching && outcome == Outcome::kOk) return write_watched(client, transfer, reply);
    if (!reply.empty()) client.ask({"UNWATCH"}, [](std::string_view) {});
  };
  requests_.send(client, {"MGET", transfer.from, transfer.to}, false, done);
}

void Bank::write_watched(SimClient& client, const Transfer& transfer, std::string_view balances) {
  const std::vector<int64_t> before = numbers_in(balances);
  requests_.send_exec(client,
                      {{"SET", transfer.from, std::to_string(before.at(0) - transfer.amount)},
                       {"SET", transfer.to, std::to_string(before.at(1) + transfer.amount)},
                       {"INCR", transfer.counter}},
                      true, book(transfer.group));
}

Requests::Done Bank::book(uint64_t group) {
  Ledger& ledger = ledgers_.at(group);
  ++ledger.possible;
  return [&ledger](Outcome outcome, std::string_view) {
    if (outcome == Outcome::kOk) ++ledger.acknowledged;
    if (outcome == Outcome::kNotApplied) --ledger.possible;
  };
}

void Bank::audit(SimClient& client, uint64_t group, bool must_answer) {
  Words words{"MGET", counter_of(group)};
  for (uint64_t account = 0; account < kAccounts; ++account) words.push_back(key_in_group(group, "account", account));
  const int64_t least = ledgers_.at(group).acknowledged;
  requests_.send(client, words, false, [this, group, must_answer, least](Outcome outcome, std::string_view reply) {
    const auto complain = [&](const std::string& what) {
      requests_.complain(
          fmt::format("bank {} at {:.6f}: {}", group, static_cast<double>(world_.now()) / kSecond, what));
    };
    if (outcome != Outcome::kOk) {
      if (must_answer) complain(fmt::format("it cannot be read after healing: {}", first_line(reply)));
      return;
    }
    const std::vector<int64_t> numbers = numbers_in(reply);
    const int64_t transfers = numbers.at(0), most = ledgers_.at(group).possible;
    if (std::accumulate(numbers.begin() + 1, numbers.end(), int64_t{0}) != 0)
      complain(fmt::format("the accounts {} do not add up to 0", fmt::join(numbers.begin() + 1, numbers.end(), " ")));
    if (transfers < least || transfers > most)
      complain(fmt::format("it has counted {} transfers, and not {} to {}", transfers, least, most));
  });
}

}  // namespace cairn::sim::transactions
