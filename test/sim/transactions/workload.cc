// The modes `transactions`, `one-slot` and `indexes`: clients whose requests have several keys, with faults that are
// aimed at them.
#include <algorithm>

#include "test/sim/protocol_workload.h"
#include "test/sim/transactions/activity.h"
#include "test/sim/transactions/ambush.h"

namespace cairn::sim::transactions {
namespace {
constexpr Duration kThinkMean = 100 * kMillisecond;
constexpr Duration kRestLimit = 3 * kSecond;  // for any request after the healing
constexpr Duration kGatherEvery = kSecond;
constexpr Duration kConnectLimit = 60 * kSecond;

class TransactionWorkload final : public ProtocolWorkload {
 public:
  explicit TransactionWorkload(Stage stage) : stage_(std::move(stage)) {
    Random& random = stage_.world.setup;
    const Activity::Tools tools{stage_.world.random, stage_.world, keys_, requests_};
    // The fewer activities a life has, the more clients meet in each. The lists get two shares of them.
    const bool indexes = stage_.choice.keyspace.name == "indexes";
    const ListType type = stage_.seed % 5 == 1 ? ListType::kString : ListType::kList;
    seats_.assign(2, activities_.emplace_back(indexes ? make_documents(tools) : make_lists(tools, type)).get());
    for (const auto make : {&make_bank, &make_twins, &make_herds, &make_queues, &make_census}) {
      if (!indexes && random.chance(0.5)) seats_.push_back(activities_.emplace_back(make(tools)).get());
    }
    rush(random.between(300, 2000) * kMillisecond);
    // An ordered keyspace begins with one range.
    const bool ordered = stage_.choice.keyspace.sharding == server::Sharding::kRange;
    if (ordered || random.chance(indexes ? 0.6 : 0.3)) keep_reshaping(random.between(100, 600) * kMillisecond);
    if (stage_.seed % 2 == 0) keep_gathering_leaders();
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
    requests_.expect_health();
    const auto each = [&](void (Activity::*step)(SimClient&)) {
      return [this, &client, step] {
        for (const auto& activity : activities_) ((*activity).*step)(client);
      };
    };
    // Two readings: half a transaction of unknown outcome shows only in a read that follows the read of its other half.
    const bool answered = at_rest(client, "not every client is served", each(&Activity::release_blocked)) &&
                          at_rest(client, "not every key is written", [&] { write_every_key(client); }) &&
                          at_rest(client, "not every key is read", each(&Activity::read_everything)) &&
                          at_rest(client, "not every key is read", each(&Activity::read_everything));
    if (stage_.world.verbose) requests_.print_all();
    for (size_t i = 0; answered && i < activities_.size(); ++i) activities_[i]->judge();
    return requests_.problems();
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
    const server::ForwardingMetrics& metrics = machine.node()->data_plane().range_router().forwarding().metrics();
    doubts.asked += metrics.doubted.get();
    doubts.unsettled += metrics.lost.get();
  }

  void act(size_t client) { seats_[client % seats_.size()]->act(*clients_[client]); }

  void think(size_t client) {
    stage_.world.after(stage_.world.exponential(kThinkMean), [this, client] {
      if (stopped_) return;
      act(client);
      think(client);
    });
  }

  // All clients send at once, a few times. Mostly a fault strikes meanwhile, or a range changes.
  void rush(Duration mean_gap) {
    World& world = stage_.world;
    world.after(draw_exponential(world.faults, mean_gap), [this, &world, mean_gap] {
      if (stopped_) return;
      const bool reshapes = world.faults.chance(0.5);
      if (reshapes) ambush_.reshape();
      const Duration length = (reshapes ? 20 : 3) * kMillisecond;  // an order takes some rounds to reach its range
      for (size_t turn = 0; turn < 3 * clients_.size(); ++turn) {
        world.after(world.random.below(length), [this, turn] {
          if (!stopped_) act(turn % clients_.size());
        });
      }
      if (world.faults.chance(reshapes ? 0.4 : 0.9)) ambush_.lay();
      rush(mean_gap);
    });
  }

  void keep_reshaping(Duration mean_gap) {
    ambush_.reshape();
    stage_.world.after(draw_exponential(stage_.world.faults, mean_gap), [this, mean_gap] {
      if (!stopped_) keep_reshaping(mean_gap);
    });
  }

  void keep_gathering_leaders() {
    ambush_.gather_leaders();
    stage_.world.after(kGatherEvery, [this] {
      if (!stopped_) keep_gathering_leaders();
    });
  }

  // On a new connection. False: somebody has no reply in time.
  bool at_rest(SimClient& client, const std::string& lack, const std::function<void()>& send) {
    const bool connected = stage_.run_until(stage_.world.now() + kConnectLimit, [&] {
      client.stay_at(nullptr);
      return has_connection(client);
    });
    if (!connected) {
      requests_.complain("no node takes a connection after healing");
      return false;
    }
    send();
    if (stage_.run_until(stage_.world.now() + kRestLimit,
                         [&] { return std::ranges::all_of(clients_, &SimClient::idle); }))
      return true;
    requests_.complain_of_unanswered(lack + " within 3 s, long after the last fault");
    return false;
  }

  // A lock that was left behind would stop these writes, which leave the values as they are.
  void write_every_key(SimClient& client) {
    for (const std::string& key : keys_.named()) {
      requests_.send(client, {"PEXPIREAT", key, std::to_string(kFarExpiry)}, Requests::Kind::kWrite,
                     [](Outcome, std::string_view) {});
    }
  }

  Stage stage_;
  Keys keys_{stage_.choice};
  Requests requests_{stage_.world, stage_.choice.is_converted};
  std::vector<std::unique_ptr<Activity>> activities_;
  std::vector<Activity*> seats_;  // the clients take them by turns
  std::vector<SimClient*> clients_;
  Ambush ambush_{stage_, clients_};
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
