#include "test/sim/steady/paced_clients.h"

#include <fmt/format.h>

#include <numeric>

#include "sharding/slot.h"

namespace cairn::sim::steady {
namespace {
constexpr Duration kPaceStep = 50 * kMillisecond;
constexpr uint64_t kPacedKeys = 2000;
constexpr double kPacedWrites = 0.05, kPacedJobs = 0.02;
}  // namespace

PacedClients::PacedClients(Cluster& cluster, uint32_t keyspace_number, LoadShape shape)
    : cluster_(cluster), shape_(std::move(shape)) {
  for (size_t node = 0; node < cluster.machines().size(); ++node) clients_.push_back(connect(node, keyspace_number));
  while (workers_.size() < shape_.workers) workers_.push_back(connect(draw_node("queue:high"), keyspace_number));
}

PacedClients::Client PacedClients::connect(size_t node, uint32_t keyspace_number) {
  using Port = Connection::Port;
  Client client{std::make_unique<Connection>(cluster_, *cluster_.machines()[node],
                                             shape_.weights.empty() ? Port::kCluster : Port::kPlain)};
  // One connection stands for many clients, whose commands form no pipeline.
  client.connection->require({"CAIRN.CONSISTENCY", "ORDER", "KEY"});
  if (keyspace_number != 0) client.connection->require({"SELECT", std::to_string(keyspace_number)});
  return client;
}

size_t PacedClients::draw_node(const std::string& key) {
  size_t node = 0;
  if (shape_.weights.empty()) {
    const sharding::SlotMap& map = cluster_.directory().slot_map();
    const uint16_t slot = sharding::key_slot(key);
    const NodeId owner = map.borrower_of(slot).value != 0 ? map.borrower_of(slot) : map.find(slot)->owner;
    while (cluster_.machines()[node].get() != cluster_.machine_of(owner)) ++node;
    return node;
  }
  uint64_t dice = cluster_.world().random.below(std::reduce(shape_.weights.begin(), shape_.weights.end()));
  for (; dice >= shape_.weights[node]; ++node) dice -= shape_.weights[node];
  return node;
}

void PacedClients::send_one() {
  Random& random = cluster_.world().random;
  const auto draw_key = [&] { return fmt::format("page:{}", random.below(kPacedKeys)); };
  Words words{"GET", draw_key()};
  if (random.chance(shape_.crossing)) {
    words = {"MGET", draw_key(), draw_key()};
  } else if (shape_.workers != 0 && random.chance(kPacedJobs)) {
    words = {"LPUSH", "queue:low", "job"};
  } else if (random.chance(kPacedWrites)) {
    words = {"SET", draw_key(), "value"};
  }
  Client& client = clients_[draw_node(words[1])];
  client.connection->send({words});
  ++client.open;
  ++sent_;
}

void PacedClients::receive(Client& client) {
  const Reply reply = client.connection->receive();
  --client.open;
  if (reply.in_doubt() || (reply.error() && !(shape_.weights.empty() && reply.text.starts_with("MOVED"))))
    throw Violation(fmt::format("a client of {} gets {}", client.connection->machine().address(), to_text(reply)));
}

void PacedClients::run_for(Duration time) {
  for (const Instant end = cluster_.world().now() + time; cluster_.world().now() < end;) {
    for (uint64_t i = 0; i < shape_.commands_per_s * kPaceStep / kSecond; ++i) send_one();
    for (Client& worker : workers_) {
      if (worker.open != 0) continue;
      worker.connection->send({{"BRPOP", "queue:high", "queue:low", "5"}});
      ++worker.open;
    }
    cluster_.run_for(kPaceStep);
    for (auto* group : {&clients_, &workers_}) {
      for (Client& client : *group) {
        while (client.open != 0 && client.connection->has_reply()) receive(client);
      }
    }
  }
}

uint64_t PacedClients::finish() {
  for (Client& client : clients_) {
    while (client.open != 0) receive(client);
  }
  return sent_;
}

}  // namespace cairn::sim::steady
