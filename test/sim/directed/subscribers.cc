#include "test/sim/directed/subscribers.h"

#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <set>

#include "server/replica/replica.h"

namespace cairn::sim::directed {
namespace {
// One way to cause numbered messages, and the subscription that gets them.
struct Broadcast {
  Words subscribe;
  std::function<Words(const std::string& text)> send;
  bool is_ordered = true;
};

Broadcast plain_broadcast() {
  return {{"SUBSCRIBE", "news"}, [](const std::string& text) { return Words{"PUBLISH", "news", text}; }};
}

Broadcast shard_broadcast(const std::string& channel) {
  return {{"SSUBSCRIBE", channel}, [channel](const std::string& text) { return Words{"SPUBLISH", channel, text}; }};
}

// The message is the name of a key. Its text follows the hash tag.
Broadcast event_broadcast(const std::string& tag) {
  const auto set = [tag](const std::string& text) { return Words{"SET", fmt::format("{{{}}}{}", tag, text), ""}; };
  return {{"PSUBSCRIBE", "__keyevent@*:set"}, set, false};
}

Broadcast script_broadcast(const std::string& key) {
  const auto run = [key](const std::string& text) {
    return Words{"EVAL", "redis.call('INCR', KEYS[1]) return redis.call('PUBLISH', 'jobs', ARGV[1])", "1", key, text};
  };
  return {{"SUBSCRIBE", "jobs"}, run, false};
}

// Each broadcast has one publisher, and a subscriber on every node.
class Audience {
 public:
  Audience(Cluster& cluster, SimMachine& door, const std::vector<Broadcast>& broadcasts) : cluster_(cluster) {
    Connection(cluster, door).require({"CONFIG", "SET", "notify-keyspace-events", "E$"});
    cluster.settle();
    for (const Broadcast& broadcast : broadcasts) {
      Publisher& publisher = publishers_.emplace_back(broadcast, std::make_unique<Connection>(cluster, door));
      for (const auto& machine : cluster.machines()) publisher.subscribers.push_back(subscribe(*machine, broadcast));
    }
    for (const auto& machine : cluster.machines())
      sentinel_clients_.push_back(subscribe(*machine, {{"SUBSCRIBE", "+switch-master", "+sdown"}, {}}));
  }

  void publish_until(const Cluster::Condition& done) {
    for (const Instant end = cluster_.world().now() + 2 * Cluster::kPatience; !done(); cluster_.run_for(kPause)) {
      require_situation(cluster_.world().now() < end, "the change ends");
      for (Publisher& publisher : publishers_) {
        if (take_reply(publisher)) send_next(publisher);
      }
    }
  }
  void publish_for(Duration time) {
    publish_until([this, end = cluster_.world().now() + time] { return cluster_.world().now() >= end; });
  }
  // Waits until all that is under way has arrived, or its loss has been noticed.
  void judge() {
    cluster_.run_for(4 * kSecond);
    for (Publisher& publisher : publishers_) {
      (void)take_reply(publisher);
      require_situation(!publisher.acknowledged.empty(), "messages are published");
      for (const auto& subscriber : publisher.subscribers) {
        if (!subscriber->broken()) judge_messages(publisher, *subscriber);
      }
    }
  }
  // Only the clients of `stopped` may be gone.
  void require_open(size_t broadcast, const SimMachine* stopped) const {
    require_all_open(publishers_[broadcast].subscribers, stopped, to_text(publishers_[broadcast].broadcast.subscribe));
  }
  void require_sentinel_clients(const SimMachine* stopped) const {
    require_all_open(sentinel_clients_, stopped, "Sentinel's channels");
  }

 private:
  static constexpr Duration kPause = 2 * kMillisecond;
  using Connections = std::vector<std::unique_ptr<Connection>>;
  struct Publisher {
    Broadcast broadcast;
    std::unique_ptr<Connection> connection;
    Connections subscribers = {};
    std::vector<uint64_t> acknowledged = {};
    uint64_t awaited = 0;  // The number of the message whose reply is outstanding, or 0.
  };

  std::unique_ptr<Connection> subscribe(SimMachine& machine, const Broadcast& broadcast) {
    auto connection = std::make_unique<Connection>(cluster_, machine);
    connection->require({"HELLO", "3"});
    connection->require(broadcast.subscribe);
    return connection;
  }
  // True: the publisher can send.
  static bool take_reply(Publisher& publisher) {
    if (publisher.awaited != 0 && publisher.connection->has_reply()) {
      const Reply got = publisher.connection->receive();
      const uint64_t number = std::exchange(publisher.awaited, 0);
      if (!got.error() && !got.in_doubt()) publisher.acknowledged.push_back(number);
    }
    return publisher.awaited == 0 && !publisher.connection->broken();
  }
  void send_next(Publisher& publisher) {
    publisher.awaited = ++last_number_;
    publisher.connection->send({publisher.broadcast.send(std::to_string(last_number_))});
  }
  static void judge_messages(const Publisher& publisher, Connection& subscriber) {
    const auto violation = [&](std::string_view what, uint64_t number) {
      return Violation(fmt::format("the open connection of {} on {} {} message {}",
                                   to_text(publisher.broadcast.subscribe), subscriber.machine().address(), what,
                                   number));
    };
    std::set<uint64_t> heard;
    for (const Reply& push : subscriber.take_pushes()) {
      const std::string& text = push.items.back().text;
      const uint64_t number = std::stoull(text.substr(text.find_first_of("0123456789")));
      if (!heard.insert(number).second) throw violation("has twice got", number);
      if (publisher.broadcast.is_ordered && number != *heard.rbegin()) throw violation("gets too late", number);
    }
    for (const uint64_t number : publisher.acknowledged) {
      if (!heard.contains(number)) throw violation("lacks the acknowledged", number);
    }
  }
  static void require_all_open(const Connections& connections, const SimMachine* stopped, std::string_view what) {
    for (const auto& connection : connections) {
      if (connection->broken() && &connection->machine() != stopped)
        throw Violation(fmt::format("{} closes a subscriber of {}", connection->machine().address(), what));
    }
  }

  Cluster& cluster_;
  std::deque<Publisher> publishers_;
  Connections sentinel_clients_;
  uint64_t last_number_ = 0;
};

std::vector<Broadcast> usual_broadcasts(const SpreadCluster& nodes, bool with_script) {
  std::vector<Broadcast> all{plain_broadcast(), shard_broadcast(nodes.low.key), shard_broadcast(nodes.high.key),
                             event_broadcast(nodes.low.key), event_broadcast(nodes.high.key)};
  if (with_script) all.push_back(script_broadcast(nodes.high.key));
  return all;
}

SimMachine& machine_other_than(Cluster& cluster, const SimMachine* avoided) {
  for (;;) {
    if (SimMachine& machine = cluster.any_running(cluster.world().random); &machine != avoided) return machine;
  }
}

void transfer_any_range(Cluster& cluster, Audience& audience) {
  const auto spans = cluster.directory().range_map().spans({});
  const auto slot = static_cast<uint16_t>(spans[cluster.world().random.below(spans.size())].first_slot);
  const RangeId range = cluster.directory().range_map().locate({{}, slot}).value_or(RangeId());
  SimMachine& target = machine_other_than(cluster, cluster.leader_of(range));
  if (cluster.replica(target, range) == nullptr) return;
  cluster.ask({.kind = server::Request::Kind::kTransfer, .range = range, .node = target.node()->identity().node});
  audience.publish_for(150 * kMillisecond);
}
}  // namespace

// One data link is slow, so the messages of a new leader can arrive before those of the old one.
void planned_changes_lose_no_message(SpreadCluster& nodes) {
  Cluster& cluster = nodes.cluster;
  Random& random = cluster.world().random;
  const std::vector<Broadcast> broadcasts = usual_broadcasts(nodes, true);
  Audience audience(cluster, *nodes.bystander, broadcasts);
  SimMachine& leaving = *(random.chance(0.5) ? nodes.low : nodes.high).leader;
  cluster.network().slow(leaving.address(), nodes.system_leader->address(), random.below(40) * kMillisecond, true);
  for (int round = 0; round < 2; ++round) {
    for (int transfers = 0; transfers < 3; ++transfers) transfer_any_range(cluster, audience);
    const size_t before = count_ranges(cluster);
    require_situation(cluster.would_grant(next_reshape(cluster)), "the ranges may change");
    cluster.ask(next_reshape(cluster));
    audience.publish_until([&] { return count_ranges(cluster) != before; });
    audience.publish_for(100 * kMillisecond);
  }
  cluster.network().heal_all();
  audience.publish_for(100 * kMillisecond);
  require_situation(leaving.stop_gracefully([] {}), "a node stops");
  audience.publish_until([&] { return !leaving.running(); });
  audience.publish_for(kSecond);
  cluster.start(leaving);
  audience.publish_for(500 * kMillisecond);
  audience.judge();
  for (size_t i = 0; i < broadcasts.size(); ++i) audience.require_open(i, &leaving);
}

// The frames of a leader stop reaching another node. Then that leader dies, at once or after it has handed over, or the
// connection breaks, or the other node is cut off.
void faults_close_subscribers_that_miss(SpreadCluster& nodes) {
  Cluster& cluster = nodes.cluster;
  Random& random = cluster.world().random;
  Network& network = cluster.network();
  Audience audience(cluster, *nodes.bystander, usual_broadcasts(nodes, random.chance(0.5)));
  SimMachine &leader = *(random.chance(0.5) ? nodes.low : nodes.high).leader, &deaf = *nodes.system_leader;
  audience.publish_for(20 * kMillisecond);
  network.cut(leader.address(), deaf.address());
  audience.publish_for(random.between(5, 60) * kMillisecond);
  const uint64_t fault = random.below(4);
  if (fault == 0) network.reset(leader.address(), deaf.address());
  if (fault == 1) {
    for (const auto& other : cluster.machines()) {
      network.cut(other->address(), deaf.address());
      network.cut(deaf.address(), other->address());
    }
    audience.publish_for(random.between(200, 2000) * kMillisecond);
  }
  if (fault == 2) transfer_any_range(cluster, audience);
  if (fault >= 2) {
    network.reset(leader.address(), deaf.address());
    leader.kill(false);
  }
  network.heal_all();
  audience.publish_for(kSecond);
  audience.judge();
  audience.require_sentinel_clients(&leader);
}

// The range of slot 0 keeps its leader, and no script publishes.
void failover_spares_other_subscribers(SpreadCluster& nodes) {
  Cluster& cluster = nodes.cluster;
  Audience audience(cluster, *nodes.bystander, usual_broadcasts(nodes, false));
  SimMachine* dying = cluster.world().random.chance(0.5) ? nodes.high.leader : nodes.system_leader;
  audience.publish_for(20 * kMillisecond);
  dying->kill(false);
  audience.publish_for(kSecond);
  cluster.start(*dying);
  audience.publish_for(500 * kMillisecond);
  audience.judge();
  audience.require_open(0, dying);
  audience.require_open(1, dying);
}

}  // namespace cairn::sim::directed
