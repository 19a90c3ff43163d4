#include "test/sim/directed/outages.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/replica/replica.h"
#include "storage/tablet/tablet.h"

namespace cairn::sim::directed {
namespace {
// A client that increments its own keys. With two keys, which lie in different ranges, it uses a transaction.
class CountingClient {
 public:
  CountingClient(Cluster& cluster, SimMachine& machine, Words keys)
      : connection_(cluster, machine), keys_(std::move(keys)) {}

  bool waits() const { return awaited_ > 0; }
  void send() {
    std::vector<Words> commands{{"INCR", keys_.front()}};
    if (keys_.size() > 1) commands = {{"MULTI"}, commands.front(), {"INCR", keys_.back()}, {"EXEC"}};
    awaited_ = commands.size();
    connection_.send(commands);
  }
  void judge_reply() {
    if (!waits() || !connection_.has_all_replies()) return;
    Reply got;
    for (; awaited_ > 0; --awaited_) got = connection_.receive();
    if (got.not_applied()) return;
    if (got.error() || (got.items.empty() ? got : got.items.back()).number != ++count_)
      throw Violation(fmt::format("around an outage, count {} of {} gets {}", count_, to_text(keys_), to_text(got)));
  }
  void judge_keys() {
    for (const std::string& key : keys_) {
      if (const Reply got = connection_.require({"INCRBY", key, "0"}); got.number != count_)
        throw Violation(fmt::format("after {} acknowledged increments, {} is {}", count_, key, to_text(got)));
    }
  }

 private:
  Connection connection_;
  const Words keys_;
  size_t awaited_ = 0;
  int64_t count_ = 0;
};

void flush_tablets(SimMachine& machine) {
  machine.run_on_loop([&machine] {
    for (const auto& [range, replica] : machine.node()->replicas()) replica->tablet().flush();
  });
}
}  // namespace

// All nodes but that of the clients die for 20 s. Each of them has flushed shortly before, so its restart does not
// replay all entries whose writes are in doubt.
void outcomes_outlast_an_outage(SpreadCluster& nodes) {
  constexpr int kClients = 64;
  Cluster& cluster = nodes.cluster;
  Random& random = cluster.world().random;
  SimMachine& survivor = cluster.any_running(random);
  std::deque<CountingClient> clients;
  for (int i = 0; i < kClients; ++i) {
    const Words keys{fmt::format("{{{}}}{}", nodes.low.key, i), fmt::format("{{{}}}{}", nodes.high.key, i)};
    clients.emplace_back(cluster, survivor, i % 4 == 0 ? keys : Words{keys[random.below(2)]});
  }
  const auto count_for = [&](Duration time, Duration pause) {
    for (const Instant end = cluster.world().now() + time; cluster.world().now() < end; cluster.run_for(pause)) {
      for (CountingClient& client : clients) {
        client.judge_reply();
        if (!client.waits()) client.send();
      }
    }
  };
  std::vector<SimMachine*> others;
  for (const auto& machine : cluster.machines()) {
    if (machine.get() != &survivor) others.push_back(machine.get());
  }

  count_for(20 * kMillisecond, kMillisecond);
  for (SimMachine* other : others)
    cluster.network().slow(other->address(), survivor.address(), 80 * kMillisecond, true);
  count_for(random.between(1, 5) * kMillisecond, kMillisecond);
  std::ranges::for_each(others, [](SimMachine* other) { flush_tablets(*other); });
  count_for(random.between(1, 120) * kMillisecond, kMillisecond);
  for (SimMachine* other : others) other->kill(random.chance(0.5));
  cluster.network().heal_all();
  count_for(20 * kSecond, 100 * kMillisecond);
  for (SimMachine* other : others) cluster.start(*other);
  const auto all_answered = [&] { return std::ranges::none_of(clients, &CountingClient::waits); };
  for (const Instant end = cluster.world().now() + Cluster::kPatience; !all_answered(); cluster.run_for(kMillisecond)) {
    if (cluster.world().now() > end) throw Violation("a write has no reply though the nodes have returned");
    std::ranges::for_each(clients, &CountingClient::judge_reply);
  }
  cluster.settle();
  std::ranges::for_each(clients, &CountingClient::judge_keys);
}

}  // namespace cairn::sim::directed
