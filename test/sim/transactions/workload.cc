// The mode `transactions`: lists and a bank, with faults that are aimed at their writes.
#include <algorithm>
#include <cstdio>

#include "test/sim/protocol_workload.h"
#include "test/sim/transactions/ambush.h"
#include "test/sim/transactions/bank.h"
#include "test/sim/transactions/list_checker.h"
#include "test/sim/transactions/list_clients.h"

namespace cairn::sim::transactions {
namespace {
constexpr Duration kThinkMean = 100 * kMillisecond;
constexpr Duration kRepliesLimit = 60 * kSecond;
constexpr size_t kTellerEvery = 4;  // of the clients

class TransactionWorkload final : public ProtocolWorkload {
 public:
  explicit TransactionWorkload(Stage stage) : stage_(std::move(stage)) {
    rush(stage_.world.random.between(300, 2000) * kMillisecond);
  }

  void drive(SimClient& client) override {
    clients_.push_back(&client);
    think(clients_.size() - 1);
  }
  void stop() override {
    stopped_ = true;
    ambush_.stop();
  }
  uint64_t operations() const override { return requests_.sent(); }
  uint64_t answered() const override { return requests_.answered(); }
  void process_ends(SimMachine& machine) override { add_doubts(machine, ended_); }

  std::vector<std::string> judge(SimClient& client) override {
    await_replies();
    // Twice: half a transaction of unknown outcome shows only in a read that follows the read of its other half.
    for (int round = 0; round < 2; ++round) {
      const bool sent = stage_.run_until(stage_.world.now() + kRepliesLimit, [&] {
        client.stay_at(nullptr);
        return lists_.read_everything(client) && bank_.read_everything(client);
      });
      if (!sent) requests_.complain("no node takes a connection after healing");
      await_replies();
    }
    const History& history = lists_.history();
    for (size_t i = 0; stage_.world.verbose && i < history.size(); ++i) std::puts(describe(history, i).c_str());
    std::vector<std::string> problems;
    for (Anomaly& anomaly : check_lists(history)) problems.push_back(std::move(anomaly.text));
    problems.insert(problems.end(), requests_.problems().begin(), requests_.problems().end());
    return problems;
  }

  std::map<std::string, uint64_t> counts() const override {
    Doubts doubts = ended_;
    for (const auto& machine : stage_.machines) add_doubts(*machine, doubts);
    std::map<std::string, uint64_t> counts = ambush_.fired();
    counts["(in doubt)"] = doubts.asked;
    counts["(in doubt, and settled)"] = doubts.asked - std::min(doubts.asked, doubts.unsettled);
    for (const auto& [error, count] : requests_.write_errors()) counts["(write: " + error + ")"] = count;
    return counts;
  }

 private:
  struct Doubts {
    uint64_t asked = 0, unsettled = 0;
  };

  static void add_doubts(SimMachine& machine, Doubts& doubts) {
    if (machine.node() == nullptr) return;
    const server::ForwardingMetrics& metrics = machine.node()->shard(0).range_router().forwarding().metrics();
    doubts.asked += metrics.doubted.get();
    doubts.unsettled += metrics.lost.get();
  }

  void act(size_t client) { client % kTellerEvery == 1 ? bank_.act(*clients_[client]) : lists_.act(*clients_[client]); }

  void think(size_t client) {
    stage_.world.after(stage_.world.exponential(kThinkMean), [this, client] {
      if (stopped_) return;
      act(client);
      think(client);
    });
  }

  // All clients send at once, a few times, and mostly a fault strikes meanwhile.
  void rush(Duration mean_gap) {
    World& world = stage_.world;
    world.after(world.exponential(mean_gap), [this, &world, mean_gap] {
      if (stopped_) return;
      for (size_t turn = 0; turn < 3 * clients_.size(); ++turn) {
        world.after(world.random.between(0, 3000) * kMicrosecond, [this, turn] {
          if (!stopped_) act(turn % clients_.size());
        });
      }
      if (world.random.chance(0.8)) ambush_.lay();
      rush(mean_gap);
    });
  }

  void await_replies() {
    stage_.run_until(stage_.world.now() + kRepliesLimit,
                     [&] { return std::ranges::all_of(clients_, &SimClient::idle); });
  }

  Stage stage_;
  Requests requests_;
  ListClients lists_{stage_.world, requests_};
  Bank bank_{stage_.world, requests_};
  Ambush ambush_{stage_};
  std::vector<SimClient*> clients_;
  Doubts ended_;  // of processes that are gone
  bool stopped_ = false;
};
}  // namespace
}  // namespace cairn::sim::transactions

namespace cairn::sim {

std::unique_ptr<ProtocolWorkload> make_transaction_workload(ProtocolWorkload::Stage stage) {
  return std::make_unique<transactions::TransactionWorkload>(std::move(stage));
}

}  // namespace cairn::sim
