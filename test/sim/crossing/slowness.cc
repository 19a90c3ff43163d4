#include "test/sim/crossing/slowness.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <ranges>

#include "server/replica/replica.h"
#include "server/replica/transaction_participant.h"
#include "test/sim/crossing/node_events.h"

namespace cairn::sim::crossing {
namespace {
// No single step of a healthy cluster takes this long, at any distance that is drawn.
constexpr Duration kShortWaitForLeader = 500 * kMillisecond;
constexpr Duration kPipelineTime = 2 * kShortWaitForLeader;

// All keys of the event are new. `near` and `hash` lie beside the key of the commands, and the others in other slots.
struct SlowKeys {
  std::string near, hash, far, list, other_list;
};

SlowKeys draw_slow_keys(const Scene& scene) {
  const auto near = [&](std::string_view name) { return fmt::format("{}{}{}", scene.key, kEventKey, name); };
  const auto far = [&](std::string_view name) {
    return scene.stage.key_with_tag(scene.stage.random().below(1000), fmt::format("{}{}", kEventKey, name));
  };
  return {near("counter"), near("hash"), far("counter"), far("list"), far("queue")};
}

// A connection through a node that has to pass the commands on `key` to another one.
std::shared_ptr<Connection> connect_afar(Stage& stage, const std::string& key) {
  const SimMachine* leader = stage.subject().leader_of(stage.range_of(key));
  for (;;) {
    if (SimMachine& other = stage.subject().any_running(stage.random()); &other != leader)
      return stage.connect(other, stage.number());
  }
}

Violation error_while_healthy(const Words& command, const Reply& reply) {
  return Violation{fmt::format("in a healthy cluster {} of another client gets {}", to_text(command), to_text(reply))};
}

// ---- deep pipelines ----

// A pipeline repeats one step. The last reply of a step is a counter that the step has raised by one.
struct PipelineStep {
  std::string counter;
  std::vector<Words> commands;
  uint64_t trips = 0;  // one way between two nodes, if the step has to wait for the step before it
};

// Each of these has a counter of its own.
std::vector<PipelineStep> draw_pipeline_steps(Stage& stage, const SlowKeys& keys) {
  std::vector<PipelineStep> steps{{keys.near, {{"GET", keys.near}, {"INCR", keys.near}}, 2},
                                  {keys.hash, {{"HINCRBY", keys.hash, "1", "1"}}, stage.indexed_globally() ? 4U : 2U}};
  if (stage.convergent()) return steps;
  const Words script{"EVAL", kScript, "2", keys.near, keys.far, "0", "2", "INCR", keys.far};
  const std::array<PipelineStep, 3> across{
      {{keys.far, {script}, 8},
       {keys.far, {{"MULTI"}, {"EXISTS", keys.hash}, {"INCR", keys.far}, {"EXEC"}}, 8},
       {keys.far, {{"EXISTS", keys.hash, keys.far}, {"INCR", keys.far}}, 8}}};
  steps.push_back(across.at(stage.random().below(across.size())));
  return steps;
}

Happening send_pipeline(const Scene& scene, const PipelineStep& step, Duration distance) {
  const uint64_t depth = kPipelineTime / (step.trips * distance);
  std::vector<Words> all;
  for (uint64_t i = 0; i < depth; ++i) all.insert(all.end(), step.commands.begin(), step.commands.end());
  const auto client = connect_afar(scene.stage, step.counter);
  const auto check = [client, step, depth, flushes = scene.flushes] {
    for (uint64_t count = 1; count <= depth; ++count) {
      for (const Words& command : step.commands) {
        const Reply whole = client->receive();
        const Reply& reply = whole.items.empty() ? whole : whole.items.back();
        if (reply.error() || reply.in_doubt()) throw error_while_healthy(command, reply);
        const bool wrong = command.front() == "GET"
                               ? reply.text != (count == 1 ? "" : std::to_string(count - 1))
                               : &command == &step.commands.back() && std::cmp_not_equal(reply.number, count);
        if (wrong && !flushes)
          throw Violation(fmt::format("in step {} of a pipeline {} gets {}", count, to_text(command), to_text(reply)));
      }
    }
  };
  return {[client, all] { client->send(all); }, [client] { return client->has_all_replies(); }, check};
}

// ---- a long queue at one key ----

// Several clients take turns with a slow script on one key. Further ones join the queue once, with a command of one
// range or with a transaction across ranges. The queue lasts until those are answered.
class KeyQueue : public std::enable_shared_from_this<KeyQueue> {
 public:
  KeyQueue(const Scene& scene, const SlowKeys& keys);

  void begin();
  bool over() const { return over_; }
  void finish();

 private:
  // A script across ranges queues twice: in the range of its first key, and as a transaction.
  static constexpr uint64_t kTurnsOfOthersMax = 3;
  static constexpr uint64_t kStepsBeyondLoop = 340'000;  // A script with so many leaves the loop.
  static constexpr Duration kLookEvery = 10 * kMillisecond;
  struct Client {
    std::shared_ptr<Connection> connection;
    std::vector<Words> request;
    bool waits = false;
    uint64_t turns = 0, excused = 0;
  };
  void add(std::vector<Client>& clients, std::vector<Words> request);
  static void ask(Client& client);
  void take_replies(Client& client);
  bool is_far_range_locked();
  void look();
  void set_script_time(Duration time);

  Stage& stage_;
  const bool kills_scripts_, flushes_;
  const std::string key_, far_key_;
  const SimMachine* first_leader_ = nullptr;  // Null: the key has had another leader since.
  std::vector<Client> holders_, waiters_;
  std::optional<Violation> fault_;
  bool over_ = false;
};

KeyQueue::KeyQueue(const Scene& scene, const SlowKeys& keys)
    : stage_(scene.stage),
      kills_scripts_(scene.kills_scripts),
      flushes_(scene.flushes),
      key_(scene.key),
      far_key_(keys.far) {
  const std::string& key = scene.key;
  for (uint64_t left = stage_.random().between(6, 8); left > 0; --left)
    add(holders_, {{"EVAL", kScript, "1", key, std::to_string(kStepsBeyondLoop), "2", "TYPE", key}});
  add(waiters_, {{"TYPE", key}});
  if (stage_.random().chance(0.5)) {
    add(waiters_, {{"MULTI"}, {"TYPE", key}, {"INCR", keys.far}, {"EXEC"}});
  } else {
    add(waiters_, {{"EVAL", kScript, "2", key, keys.far, "0", "2", "INCR", keys.far}});
  }
}

void KeyQueue::add(std::vector<Client>& clients, std::vector<Words> request) {
  clients.push_back({stage_.connect(stage_.number()), std::move(request)});
}

void KeyQueue::set_script_time(Duration time) {
  for (const auto& machine : stage_.subject().machines()) machine->script_time = time;
}

void KeyQueue::ask(Client& client) {
  client.connection->send(client.request);
  client.waits = true;
}

void KeyQueue::begin() {
  first_leader_ = stage_.subject().leader_of(stage_.range_of(key_));
  set_script_time(stage_.random().between(240, 320) * kMillisecond);
  for (Client& holder : holders_) ask(holder);
  stage_.subject().world().after(2 * stage_.subject().network().distance, [self = shared_from_this()] {
    for (Client& waiter : self->waiters_) ask(waiter);
    self->look();
  });
}

void KeyQueue::take_replies(Client& client) {
  client.waits = false;
  ++client.turns;
  for (const Words& command : client.request) {
    const Reply reply = client.connection->receive();
    const bool killed = kills_scripts_ && reply.text.contains("Script killed by user");
    if ((reply.error() || reply.in_doubt()) && !killed && !fault_) fault_ = error_while_healthy(command, reply);
  }
}

// Only a lock on the whole range covers a key that no client uses.
bool KeyQueue::is_far_range_locked() {
  const RangeId range = stage_.range_of(far_key_);
  SimMachine* leader = stage_.subject().leader_of(range);
  const auto* participant = leader != nullptr ? leader->node()->replicas().at(range)->participant() : nullptr;
  return participant != nullptr && participant->locks("unused");
}

void KeyQueue::look() {
  // A waiter may lose its place to a new leader, but not again and again.
  if (first_leader_ != nullptr && first_leader_ != stage_.subject().leader_of(stage_.range_of(key_))) {
    first_leader_ = nullptr;
    for (Client& holder : holders_) holder.turns = 0;
  }
  for (Client& waiter : waiters_) {
    if (waiter.waits && waiter.connection->has_all_replies()) take_replies(waiter);
  }
  const auto waiter = std::ranges::find_if(waiters_, &Client::waits);
  for (Client& holder : holders_) {
    if (waiter == waiters_.end() || !holder.connection->has_all_replies()) continue;
    take_replies(holder);
    // A script that has once listed keys locks whole ranges, and may hold that of the far key while it queues for the
    // busy one. A transaction behind it has not reached the queue of the busy key yet, and so loses no turn there.
    if (&*waiter == &waiters_.back() && holder.excused < kTurnsOfOthersMax && is_far_range_locked()) {
      ++holder.excused;
      --holder.turns;
    }
    ask(holder);
  }
  const uint64_t turns = std::ranges::max(holders_ | std::views::transform(&Client::turns));
  over_ = fault_ || waiter == waiters_.end() || turns > kTurnsOfOthersMax;
  // Every flush drains the range, which then turns transactions away. The commands may flush in each of their rounds.
  if (turns > kTurnsOfOthersMax && !flushes_ && !fault_) {
    fault_.emplace(fmt::format("another client has had {} turns at a key, and {} has had none", turns,
                               to_text(waiter->request.back())));
  }
  if (over_) return set_script_time(0);
  stage_.subject().world().after(kLookEvery, [self = shared_from_this()] { self->look(); });
}

void KeyQueue::finish() {
  for (Client& holder : holders_) take_replies(holder);
  for (Client& waiter : waiters_) {
    if (waiter.waits) take_replies(waiter);
  }
  if (fault_) throw Violation(*fault_);
}

Happening form_queue(const Scene& scene, const SlowKeys& keys) {
  const auto queue = std::make_shared<KeyQueue>(scene, keys);
  return {[queue] { queue->begin(); }, [queue] { return queue->over(); }, [queue] { queue->finish(); }};
}

// ---- a client that is blocked for long ----

Happening block_until_transfer(const Scene& scene, const SlowKeys& keys) {
  Stage& stage = scene.stage;
  const auto client = connect_afar(stage, keys.list);
  const Words pop{"BLPOP", keys.list, keys.other_list, "0"};
  client->send({pop});
  const Instant overdue = stage.subject().world().now() + kShortWaitForLeader + (200 * kMillisecond);
  const auto transfer_and_feed = [&stage, client, pop, overdue, list = keys.list] {
    Cluster& cluster = stage.subject();
    cluster.run_for(overdue - std::min(overdue, cluster.world().now()));
    if (const auto transfer = transfer_leadership({stage, list})) {
      transfer->begin();
      if (!cluster.poll_until(transfer->over, Cluster::kPatience)) throw Violation("a transfer does not end");
    }
    stage.connect(stage.number())->require({"RPUSH", list, "job"});
    const Reply reply = client->receive();
    if (reply.items.empty() || reply.items.back().text != "job") throw error_while_healthy(pop, reply);
  };
  return {.finish = transfer_and_feed};
}
}  // namespace

std::optional<Happening> slow_down(const Scene& scene) {
  Stage& stage = scene.stage;
  Cluster& cluster = stage.subject();
  const Duration distance = stage.faults().between(10, 20) * kMillisecond;
  const SlowKeys keys = draw_slow_keys(scene);
  std::vector<Happening> parts;
  if (!stage.convergent() && stage.random().chance(0.4)) {
    parts.push_back(form_queue(scene, keys));
  } else {
    for (const PipelineStep& step : draw_pipeline_steps(stage, keys))
      parts.push_back(send_pipeline(scene, step, distance));
  }
  if (!stage.convergent() && stage.random().chance(0.5)) parts.push_back(block_until_transfer(scene, keys));
  cluster.set_wait_for_leader(kShortWaitForLeader);
  cluster.network().distance = distance;
  const auto begin = [parts] {
    for (const Happening& part : parts) part.begin();
  };
  const auto over = [parts] { return std::ranges::all_of(parts, [](const Happening& part) { return part.over(); }); };
  const auto finish = [&stage, &cluster, parts, keys] {
    for (const Happening& part : parts) part.finish();
    cluster.network().distance = 0;
    cluster.set_wait_for_leader();
    cluster.settle();
    stage.connect(stage.number())->require({"DEL", keys.near, keys.hash, keys.far});
  };
  return Happening{begin, over, finish};
}

}  // namespace cairn::sim::crossing
