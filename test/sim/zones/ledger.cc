#include "test/sim/zones/ledger.h"

#include <fmt/format.h>

#include <algorithm>

#include "sharding/slot.h"

namespace cairn::sim::zones {
namespace {

constexpr uint64_t kCounters = 24, kAccounts = 8;
constexpr size_t kClients = 6;

std::string counter_key(uint64_t number) { return fmt::format("counter:{}", number); }
std::string account_key(uint64_t number) { return fmt::format("account:{}", number); }
int64_t number_in(const Reply& reply) { return reply.nil() ? 0 : std::stoll(reply.text); }

// A leader in the standby may hold an increment that it never committed. That one survives, and may give the counter
// the value that the primary has since returned for `write`.
bool has_rival(const std::vector<Operation>& history, const Operation& write) {
  return std::ranges::any_of(history, [&](const Operation& other) {
    return other.id < write.id && other.key == write.key && other.kind == OpKind::kIncrement &&
           other.outcome != Outcome::kNotApplied &&
           (!other.result || std::stoll(*other.result) > std::stoll(write.result.value_or("0")));
  });
}
}  // namespace

Ledger::Ledger(Cluster& cluster, KeyspaceId keyspace)
    : cluster_(cluster), keyspace_(keyspace), number_(cluster.directory().keyspace(keyspace).number) {}

std::unique_ptr<Connection> Ledger::open_connection(SimMachine& machine) {
  auto connection = std::make_unique<Connection>(cluster_, machine);
  connection->require({"SELECT", std::to_string(number_)});
  return connection;
}

void Ledger::connect(const std::vector<SimMachine*>& machines) {
  clients_.clear();
  for (size_t i = 0; i < kClients && !machines.empty(); ++i)
    clients_.push_back({open_connection(*machines[i % machines.size()])});
}

void Ledger::send(Client& client) {
  Random& random = cluster_.world().random;
  std::vector<Words> commands;
  client.operation.reset();
  if (random.chance(0.15)) {
    commands = {{"MULTI"},
                {"DECR", account_key(random.below(kAccounts))},
                {"INCR", account_key(random.below(kAccounts))},
                {"EXEC"}};
  } else {
    const bool reads = random.chance(0.2);
    const std::string key = counter_key(random.below(kCounters));
    if (ballast_bytes != 0) commands.push_back({"SET", "ballast:" + key, std::string(ballast_bytes, 'b')});
    commands.push_back({reads ? "GET" : "INCR", key});
    client.operation = history_.size();
    history_.push_back({history_.size(), 0, key, reads ? OpKind::kRead : OpKind::kIncrement, reads ? "" : "1",
                        Outcome::kUnknown, std::nullopt, cluster_.world().now(), kNever});
  }
  client.open = commands.size();
  client.connection->send(commands);
}

void Ledger::receive(Client& client) {
  Reply reply;
  for (; client.open > 0; --client.open) {
    reply = client.connection->receive();
    if ((reply.error() || reply.in_doubt()) && !tolerates_errors)
      throw Violation(fmt::format("a client of {} gets {}", client.connection->machine().name(), to_text(reply)));
  }
  if (!client.operation || reply.in_doubt()) return;
  Operation& operation = history_[*std::exchange(client.operation, {})];
  operation.returned = cluster_.world().now();
  operation.outcome = reply.error() ? Outcome::kNotApplied : Outcome::kOk;
  if (reply.error()) return;
  ++acknowledged_;
  if (!reply.nil()) operation.result = reply.type == ':' ? std::to_string(reply.number) : reply.text;
}

void Ledger::step() {
  for (Client& client : clients_) {
    if (client.open != 0 && client.connection->has_all_replies()) receive(client);
    if (client.open == 0 && !client.connection->broken() && cluster_.world().random.chance(0.15)) send(client);
  }
}

void Ledger::finish() {
  for (Client& client : clients_) receive(client);
}

void Ledger::check_history() const {
  const CheckResult result = check_linearizable(history_);
  if (result.verdict != Verdict::kLinearizable)
    throw Violation(fmt::format("the history of {} is not linearizable: {}", result.key, result.explanation));
}

void Ledger::note_recovered_ranges() {
  for (uint64_t i = 0; i < kCounters; ++i) {
    const std::string key = counter_key(i);
    ranges_[key] = cluster_.directory().range_map().locate({keyspace_, sharding::key_slot(key)}).value_or(RangeId());
  }
}

size_t Ledger::check_survivors(SimMachine& machine, Instant safe_before) {
  const auto connection = open_connection(machine);
  std::map<std::string, int64_t> values, sent;
  for (uint64_t i = 0; i < kCounters; ++i)
    values[counter_key(i)] = number_in(connection->require({"GET", counter_key(i)}));

  size_t lost = 0;
  std::map<RangeId, Instant> first_loss;
  for (const Operation& write : history_) {
    if (write.kind != OpKind::kIncrement || write.outcome == Outcome::kNotApplied) continue;
    sent[write.key] += std::stoll(write.argument);
    if (!write.result) continue;
    Instant& lost_at = first_loss.try_emplace(ranges_[write.key], kNever).first->second;
    if (std::stoll(*write.result) > values[write.key]) {
      if (write.returned < safe_before)
        throw Violation(
            fmt::format("the recovery has lost {} of range {}", to_string(write), ranges_[write.key].value));
      ++lost;
      lost_at = std::min(lost_at, write.returned);
    } else if (write.invoked > lost_at && !counters_have_moved && !has_rival(history_, write)) {
      throw Violation(fmt::format("{} has survived, but an earlier write of its range has not", to_string(write)));
    }
  }
  history_.clear();
  for (const auto& [key, value] : values) {
    if (value > sent[key]) throw Violation(fmt::format("{} is {} after {} increments", key, value, sent[key]));
    if (value != 0)
      history_.push_back({history_.size(), 0, key, OpKind::kIncrement, std::to_string(value), Outcome::kOk,
                          std::to_string(value), 0, 1});
  }
  return lost;
}

size_t Ledger::counters_in_own_keyspace(SimMachine& machine) {
  const auto connection = open_connection(machine);
  connection->limit_to_one_keyspace();
  return connection->require({"KEYS", "counter:*"}).items.size();
}

int64_t Ledger::bank_total(SimMachine& machine) {
  Words words{"MGET"};
  for (uint64_t i = 0; i < kAccounts; ++i) words.push_back(account_key(i));
  const Reply balances = open_connection(machine)->require(words);
  int64_t total = 0;
  for (const Reply& balance : balances.items) total += number_in(balance);
  return total;
}

}  // namespace cairn::sim::zones
