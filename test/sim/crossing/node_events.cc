#include "test/sim/crossing/node_events.h"

#include <algorithm>
#include <array>

#include "server/commands/databases.h"
#include "server/replica/replica.h"
#include "storage/tablet/snapshots/tablet_image.h"
#include "storage/tablet/tablet.h"

namespace cairn::sim::crossing {
namespace {
using OperatorWish = server::Request::Kind;

sharding::RangeDescriptor row_of(const Scene& scene) {
  return *scene.stage.subject().directory().find_range(scene.stage.range_of(scene.key));
}

// Now and then it is the range that orders the messages.
sharding::RangeDescriptor row_to_reshape(const Scene& scene) {
  const server::Directory& directory = scene.stage.subject().directory();
  return scene.stage.faults().chance(0.3) ? *directory.find_range(directory.range_map().locate({}).value_or(RangeId()))
                                          : row_of(scene);
}

SimMachine* machine_where(const Scene& scene, const std::function<bool(SimMachine&)>& fits) {
  const auto& machines = scene.stage.subject().machines();
  const size_t first = scene.stage.faults().below(machines.size());
  for (size_t i = 0; i < machines.size(); ++i) {
    if (SimMachine& machine = *machines[(first + i) % machines.size()]; fits(machine)) return &machine;
  }
  return nullptr;
}

NodeId node_where(const Scene& scene, RangeId range, bool has_copy, const SimMachine* other_than = nullptr) {
  Cluster& cluster = scene.stage.subject();
  const auto fits = [&](SimMachine& m) {
    return (cluster.replica(m, range) != nullptr) == has_copy && &m != other_than;
  };
  return machine_where(scene, fits)->node()->identity().node;
}

std::optional<Happening> order(const Scene& scene, const server::Request& request) {
  Cluster& cluster = scene.stage.subject();
  if (!cluster.would_grant(request)) return std::nullopt;
  const sharding::RangeDescriptor* before = cluster.directory().find_range(request.range);
  const sharding::Decision decided = before != nullptr ? before->decision : sharding::Decision();
  const auto reply = std::make_shared<std::shared_ptr<std::string>>();
  return Happening{[&cluster, request, reply] { *reply = cluster.ask(request); },
                   [&cluster, request, reply, decided] {
                     if ((*reply)->empty() || !cluster.directory().with_orders().empty()) return false;
                     if (request.kind != OperatorWish::kTransfer || (*reply)->starts_with('-')) return true;
                     // A CLUSTER FAILOVER among the commands may name another node afterwards.
                     const sharding::RangeDescriptor& row = *cluster.directory().find_range(request.range);
                     const NodeId wanted = row.decision == decided ? request.node : row.preferred;
                     return cluster.leader_of(request.range) == cluster.machine_of(wanted);
                   }};
}

std::optional<server::Request> split_of(const Scene& scene, const sharding::RangeDescriptor& row) {
  Stage& stage = scene.stage;
  for (int i = 0; i < 20; ++i) {
    server::Request request{.kind = OperatorWish::kSplit, .range = row.id};
    if (is_ordered(row.keyspace_id)) {
      request.text = i < 10 ? stage.commands().key_for("") : scene.key + std::to_string(stage.faults().next());
    } else {
      request.slot = stage.faults().between(row.first_slot, row.last_slot);
    }
    if (sharding::splits_at(row, static_cast<uint32_t>(request.slot), request.text)) return request;
  }
  return std::nullopt;
}

Happening on_each_replica(const Scene& scene, const std::function<void(storage::Tablet&, Task done)>& act) {
  Cluster& cluster = scene.stage.subject();
  const RangeId range = row_of(scene).id;
  const auto left = std::make_shared<size_t>(0);
  return {[&cluster, range, left, act] {
            for (const auto& machine : cluster.machines()) {
              server::Replica* replica = cluster.replica(*machine, range);
              if (replica == nullptr) continue;
              ++*left;
              machine->run_on_loop([replica, left, act] { act(replica->tablet(), [left] { --*left; }); });
            }
          },
          [left] { return *left == 0; }};
}

bool is_dispensable(const Scene& scene, SimMachine& machine) {
  Stage& stage = scene.stage;
  return std::ranges::none_of(machine.node()->replicas(), [&](const auto& entry) {
    const bool used = entry.second->keyspace() == stage.keyspace() || entry.first == stage.stranger_range() ||
                      entry.second->shape().number == Stage::kNeighbour || server::has_databases(entry.second->shape());
    return used && stage.subject().leader_of(entry.first) == &machine;
  });
}

using TwoMachines = std::array<SimMachine*, 2>;

// How well the loss of both machines suits stop_majority(). 0: all ranges of the commands keep their majority. It is
// best if another range of the commands keeps its own, and so does group 0.
int worth_of_stopping(const Scene& scene, const TwoMachines& machines) {
  Cluster& cluster = scene.stage.subject();
  const auto is_lost = [&](RangeId range) {
    return std::ranges::all_of(machines, [&](SimMachine* machine) {
      const server::Replica* replica = cluster.replica(*machine, range);
      return replica != nullptr && replica->core().configuration().is_voter(machine->node()->identity().node);
    });
  };
  const auto spans = cluster.directory().range_map().spans(scene.stage.keyspace());
  const auto lost = std::ranges::count_if(spans, is_lost, &sharding::RangeMap::Span::range);
  return lost == 0 ? 0 : 1 + (lost < std::ssize(spans) ? 2 : 0) + (is_lost(server::kSystemRange) ? 0 : 1);
}

bool is_unreachable_for_others(Cluster& cluster, const SimMachine& gone) {
  return std::ranges::all_of(cluster.machines(), [&](const auto& other) {
    if (other.get() == &gone || !other->running()) return true;
    return std::ranges::none_of(other->node()->peers(), [&](const server::PeerView& peer) {
      return peer.reachable && peer.record.addresses.peer == gone.address();
    });
  });
}

// Whether the cluster has adapted to the loss of these machines: all others count them as unreachable, each range that
// still has a majority has another leader, and no other range has one.
bool has_adapted_to_loss(Cluster& cluster, const std::vector<SimMachine*>& gone) {
  const auto is_left = [&](const SimMachine* machine) { return std::ranges::count(gone, machine) == 0; };
  for (const auto& machine : cluster.machines()) {
    if (!is_left(machine.get()) || !machine->running()) continue;
    for (const auto& [range, replica] : machine->node()->replicas()) {
      if (replica->convergent()) continue;
      const auto& members = replica->core().configuration();
      const auto voters = std::ranges::count_if(cluster.machines(), [&](const auto& one) {
        return is_left(one.get()) && one->running() && members.is_voter(one->node()->identity().node);
      });
      const SimMachine* leader = cluster.leader_of(range);
      if (2 * voters > std::ssize(members.voters) ? leader == nullptr || !is_left(leader) : leader != nullptr)
        return false;
    }
  }
  return std::ranges::all_of(gone, [&](const SimMachine* one) { return is_unreachable_for_others(cluster, *one); });
}

void call_when_adapted(Cluster& cluster, SimMachine* gone, Duration linger, Instant deadline,
                       const std::function<void()>& then) {
  World& world = cluster.world();
  if (world.now() >= deadline || has_adapted_to_loss(cluster, {gone}))
    return world.at(std::min(world.now() + linger, deadline), then);
  world.after(10 * kMillisecond, [=, &cluster] { call_when_adapted(cluster, gone, linger, deadline, then); });
}

// Calls `then` soon after the cluster has adapted to the loss of the machine, because a longer outage mostly simulates
// heartbeats. One outage in five lasts until `limit`, for the timeouts that only a long one reaches.
void end_outage_later(Cluster& cluster, SimMachine* gone, Duration limit, const std::function<void()>& then) {
  Random& random = cluster.world().faults;
  const Duration linger = random.chance(0.2) ? limit : random.between(20, 200) * kMillisecond;
  call_when_adapted(cluster, gone, linger, cluster.world().now() + limit, then);
}

// The machine hears nobody, or nobody hears it, for so long that the others must go on without it.
void cut_one_way_for_a_while(Cluster& cluster, SimMachine& ill, const std::function<void()>& then) {
  const bool deaf = cluster.world().faults.chance(0.5);
  std::vector<std::pair<std::string, std::string>> cuts;
  for (const auto& other : cluster.machines()) {
    if (other.get() == &ill) continue;
    cuts.emplace_back(deaf ? other->address() : ill.address(), deaf ? ill.address() : other->address());
    cluster.network().cut(cuts.back().first, cuts.back().second);
  }
  end_outage_later(cluster, &ill, 3 * kSecond, [&cluster, cuts, then] {
    then();
    for (const auto& [from, to] : cuts) cluster.network().heal(from, to);
  });
}
}  // namespace

SimMachine* dispensable_machine(const Scene& scene) {
  return machine_where(scene, [&](SimMachine& machine) { return is_dispensable(scene, machine); });
}

std::optional<Happening> split_range(const Scene& scene) {
  const auto request = split_of(scene, row_to_reshape(scene));
  return request ? order(scene, *request) : std::nullopt;
}

std::optional<Happening> merge_ranges(const Scene& scene) {
  Cluster& cluster = scene.stage.subject();
  const sharding::RangeDescriptor row = row_to_reshape(scene);
  if (cluster.directory().range_map().spans(row.keyspace_id).size() == 1) {
    const auto request = split_of(scene, row);
    if (!request) return std::nullopt;
    cluster.have_granted(*request);
  }
  const auto spans = cluster.directory().range_map().spans(row.keyspace_id);
  auto left = std::ranges::find(spans, row.id, &sharding::RangeMap::Span::range);
  if (left + 1 == spans.end() || (left != spans.begin() && scene.stage.faults().chance(0.5))) --left;
  return order(scene, {.kind = OperatorWish::kMerge, .range = left->range});
}

std::optional<Happening> move_replica(const Scene& scene) {
  const RangeId range = row_of(scene).id;
  Cluster& cluster = scene.stage.subject();
  const NodeId to = node_where(scene, range, false);
  NodeId from = node_where(scene, range, true);
  // Each site keeps a replica.
  while (consensus::protocol_of(scene.stage.keyspace()) == consensus::Protocol::kSites &&
         cluster.machine_of(from)->options().zone != cluster.machine_of(to)->options().zone)
    from = node_where(scene, range, true);
  return order(scene, {.kind = OperatorWish::kMove, .range = range, .node = to, .from = from});
}

std::optional<Happening> transfer_leadership(const Scene& scene) {
  const RangeId range = row_of(scene).id;
  const NodeId to = node_where(scene, range, true, scene.stage.subject().leader_of(range));
  return order(scene, {.kind = OperatorWish::kTransfer, .range = range, .node = to});
}

std::optional<Happening> flush_memtables(const Scene& scene) {
  return on_each_replica(scene, [](storage::Tablet& tablet, Task done) {
    tablet.flush();
    done();
  });
}

std::optional<Happening> compact_tables(const Scene& scene) {
  return on_each_replica(scene, [](storage::Tablet& tablet, Task done) {
    tablet.compact([done = std::move(done)](const Result<void>& /*result*/) mutable { done(); });
  });
}

// Where its origin leads, that has an image of exactly the mark.
std::optional<Happening> take_cut(const Scene& scene) {
  SimMachine* origin = machine_where(scene, [&](SimMachine& machine) { return &machine != scene.door; });
  struct Progress {
    size_t awaited = 1;
    std::string fault;
  };
  const auto progress = std::make_shared<Progress>();
  const auto check = [origin, progress](const Result<server::Cut>& cut) {
    --progress->awaited;
    if (!cut) return void(progress->fault = cut.error().message);
    server::ConsistentCutCoordinator& cuts = origin->node()->data_plane().cuts();
    for (const server::CutPart& part : cut->parts) {
      if (part.holders.front() != origin->node()->identity().node || part.convergent()) continue;
      ++progress->awaited;
      cuts.open(cut->id, part,
                [&cuts, progress, id = cut->id,
                 mark = part.mark](const Result<server::ConsistentCutCoordinator::Image>& image) {
                  if (!image || (*image)->position().index != mark)
                    progress->fault = "a leader has no image of its mark";
                  if (--progress->awaited == 0) cuts.release(id);
                });
    }
    if (progress->awaited == 0) cuts.release(cut->id);
  };
  return Happening{[origin, check] {
                     origin->run_on_loop([=] { origin->node()->data_plane().cuts().take_cluster_snapshot(check); });
                   },
                   [progress] { return progress->awaited == 0; },
                   [progress] {
                     if (!progress->fault.empty()) throw Violation("the cut has failed: " + progress->fault);
                   }};
}

std::optional<Happening> restart_nodes(const Scene& scene) {
  Cluster& cluster = scene.stage.subject();
  Random& random = scene.stage.faults();
  SimMachine* leader = cluster.leader_of(row_of(scene).id);
  std::vector<SimMachine*> victims{scene.may_lose_writes                     ? dispensable_machine(scene)
                                   : leader != nullptr && random.chance(0.7) ? leader
                                                                             : &cluster.any_running(random)};
  if (victims.front() == nullptr) return std::nullopt;
  if (!scene.may_lose_writes && random.chance(0.15)) {
    victims.clear();
    for (const auto& machine : cluster.machines()) victims.push_back(machine.get());
  }
  const Duration off = random.below(victims.size() == 1 ? 300 : 1) * kMillisecond;
  const auto started = std::make_shared<bool>(false);
  const auto start = [victims, started] {
    for (SimMachine* victim : victims) victim->start();
    *started = true;
  };
  if (victims.size() == 1 && random.chance(0.25)) {
    const auto stop = [&cluster, victim = victims.front(), off, start] {
      victim->stop_gracefully([&cluster, off, start] { cluster.world().after(off, start); });
    };
    return Happening{stop, [started] { return *started; }};
  }
  return Happening{[&cluster, victims, off, start, power = random.chance(0.5)] {
                     for (SimMachine* victim : victims) victim->kill(power);
                     off == 0 ? start() : cluster.world().after(off, start);
                   },
                   [started] { return *started; }};
}

// The leader, unless it is the door or may take writes with it. It starts again when another node leads. Often it is
// cut off in one direction before it dies.
std::optional<Happening> kill_other_node(const Scene& scene) {
  Cluster& cluster = scene.stage.subject();
  SimMachine* victim = cluster.leader_of(row_of(scene).id);
  if (victim == nullptr || victim == scene.door || scene.may_lose_writes) victim = dispensable_machine(scene);
  if (victim == nullptr || victim == scene.door) return std::nullopt;
  // A door without a replica learns by writes and by renewed attempts how far a log is. Before that, a restart in an
  // earlier trial counts as a second failure.
  if (scene.door->running() && cluster.replica(*scene.door, row_of(scene).id) == nullptr) {
    scene.stage.connect(*scene.door, scene.stage.number())->ask({"RENAMENX", scene.key, scene.key});
    cluster.run_for(300 * kMillisecond);
  }
  const auto started = std::make_shared<bool>(false);
  const auto die = [&cluster, victim, started, power = scene.stage.faults().chance(0.5)] {
    victim->kill(power);
    end_outage_later(cluster, victim, kSecond, [victim, started] {
      victim->start();
      *started = true;
    });
  };
  const bool falls_ill_first = !scene.stage.convergent() && cluster.world().faults.chance(0.4);
  return Happening{[&cluster, victim, die, falls_ill_first] {
                     falls_ill_first ? cut_one_way_for_a_while(cluster, *victim, die) : die();
                   },
                   [started] { return *started; }};
}

std::optional<Happening> stop_replica(const Scene& scene) {
  Cluster& cluster = scene.stage.subject();
  const RangeId range = row_of(scene).id;
  SimMachine* victim = machine_where(scene, [&](SimMachine& machine) {
    return &machine != scene.door && cluster.replica(machine, range) != nullptr && cluster.leader_of(range) != &machine;
  });
  if (victim == nullptr) return std::nullopt;
  victim->kill(false);
  cluster.run_for(scene.stage.faults().below(2) * 400 * kMillisecond);
  return Happening();
}

// Two nodes stop while the cluster is at rest, so they take no write along. They return while the commands run.
std::optional<Happening> stop_majority(const Scene& scene) {
  constexpr Duration kShortWait = 60 * kMillisecond, kElections = 400 * kMillisecond;
  Cluster& cluster = scene.stage.subject();
  TwoMachines victims{};
  int best = 0;
  for (int draws = 0; draws < 4; ++draws) {
    TwoMachines drawn{};
    for (SimMachine*& next : drawn)
      next = machine_where(scene, [&](SimMachine& m) { return &m != scene.door && &m != drawn.front(); });
    if (const int worth = worth_of_stopping(scene, drawn); worth > std::exchange(best, std::max(best, worth)))
      victims = drawn;
  }
  if (best == 0) return std::nullopt;
  cluster.settle();
  for (SimMachine* victim : victims) victim->kill(false);
  cluster.poll_until([&] { return has_adapted_to_loss(cluster, {victims.begin(), victims.end()}); }, kElections);
  cluster.set_wait_for_leader(kShortWait);
  const auto started = std::make_shared<bool>(false);
  return Happening{[&cluster, victims, started, off = scene.stage.faults().between(3, 10) * kShortWait] {
                     cluster.world().after(off, [&cluster, victims, started] {
                       cluster.set_wait_for_leader();
                       for (SimMachine* victim : victims) victim->start();
                       *started = true;
                     });
                   },
                   [started] { return *started; }};
}

// A client that is blocked in the keyspace must get an error.
std::optional<Happening> delete_keyspace(const Scene& scene) {
  Stage& stage = scene.stage;
  const server::KeyspaceRecord record{.strategy = {}, .name = "doomed", .ranges = 1};
  const KeyspaceId id = stage.create(record);
  const std::shared_ptr<Connection> tenant = stage.connect(stage.subject().directory().keyspace(id).number);
  tenant->require({"SET", std::string(kEventKey), "1"});
  tenant->send({{"BLPOP", std::string(kEventKey) + "list", "0"}});
  const server::Request request{.kind = OperatorWish::kDeleteKeyspace, .text = record.encode()};
  auto happening = order(scene, request);
  if (!happening) throw Violation("a keyspace cannot be deleted");
  happening->finish = [&stage, tenant, request] {
    // The request may have died with a node.
    if (stage.subject().directory().keyspace_named("doomed")) stage.subject().have_granted(request);
    const Reply reply = tenant->receive();
    if (!reply.error() && !tenant->broken()) throw Violation("BLPOP in a deleted keyspace answers " + to_text(reply));
  };
  return happening;
}

}  // namespace cairn::sim::crossing
