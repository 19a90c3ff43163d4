#include "test/sim/directed/workers.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

namespace cairn::sim::directed {
namespace {
// Reservations and turns end by themselves after 100 ms. That hides a lost wake-up from all checks but one of time.
constexpr Duration kWorkerPauseMax = 90 * kMillisecond;

// Every worker waits for all queues, in an order of its own.
class WorkerPool {
 public:
  WorkerPool(Cluster& cluster, Words queues)
      : cluster_(cluster), random_(cluster.world().random), queues_(std::move(queues)) {
    const bool uses_one_node = random_.chance(0.6);
    for (uint64_t left = random_.between(4, 24); left > 0; --left) {
      SimMachine& machine = uses_one_node ? *cluster.machines().front() : cluster.any_running(random_);
      Worker& worker = workers_.emplace_back(std::make_unique<Connection>(cluster, machine));
      worker.id = std::to_string(worker.connection->require({"CLIENT", "ID"}).number);
      wait_for_job(worker);
    }
  }

  size_t size() const { return workers_.size(); }
  Words next_push() { return {"RPUSH", queues_[random_.below(queues_.size())], std::to_string(++pushed_)}; }
  // A worker that is unblocked just when a job has woken it must pass that job on.
  void unblock_first_worker() {
    const Worker& first = *std::ranges::min_element(workers_, {}, &Worker::since);
    admins_.emplace_back(std::make_unique<Connection>(cluster_, first.connection->machine()))
        ->send({{"CLIENT", "UNBLOCK", first.id}});
  }
  // The producer's commands may still be under way. A worker that returns at once would find a job for which nobody was
  // woken, so with `stay_busy` they all return only at the end. That requires more workers than jobs.
  void take_all_jobs(bool stay_busy) {
    std::vector<Worker*> busy;
    for (Instant progress = cluster_.world().now(); taken_.size() < pushed_; cluster_.run_for(kMillisecond / 5)) {
      for (Worker& worker : workers_) {
        if (!worker.connection->has_reply()) continue;
        if (take_reply(worker)) progress = cluster_.world().now();
        stay_busy ? busy.push_back(&worker) : wait_for_job(worker);
      }
      if (cluster_.world().now() > progress + kWorkerPauseMax)
        throw Violation(
            fmt::format("{} jobs wait beside {} idle workers", pushed_ - taken_.size(), workers_.size() - busy.size()));
    }
    for (Worker* worker : busy) wait_for_job(*worker);
  }

 private:
  struct Worker {
    std::unique_ptr<Connection> connection;
    std::string id = {};
    Instant since = 0;
  };

  void wait_for_job(Worker& worker) {
    Words pop = queues_;
    std::ranges::rotate(pop, pop.begin() + static_cast<ptrdiff_t>(random_.below(pop.size())));
    pop.insert(pop.begin(), "BLPOP");
    pop.emplace_back("0");
    worker.connection->send({pop});
    worker.since = cluster_.world().now();
  }
  // True: the worker has got a job.
  bool take_reply(Worker& worker) {
    const Reply reply = worker.connection->receive();
    if (reply.error()) throw Violation("a worker gets " + reply.text);
    const bool has_job = !reply.items.empty();
    if (has_job && !taken_.insert(reply.items.back().text).second) throw Violation("two workers get the same job");
    return has_job;
  }

  Cluster& cluster_;
  Random& random_;
  const Words queues_;
  std::vector<Worker> workers_;
  std::vector<std::unique_ptr<Connection>> admins_;
  std::set<std::string> taken_;
  uint64_t pushed_ = 0;
};
}  // namespace

void no_job_waits_beside_an_idle_worker(SpreadCluster& nodes) {
  Cluster& cluster = nodes.cluster;
  Random& random = cluster.world().random;
  WorkerPool pool(cluster, {nodes.low.key, nodes.high.key, fmt::format("{{{}}}more", nodes.high.key)});
  Connection producer(cluster, random.chance(0.5) ? *cluster.machines().front() : cluster.any_running(random));
  for (int round = 0; round < 24; ++round) {
    cluster.run_for(random.below(20) * kMillisecond);
    const bool stay_busy = random.chance(0.4);
    std::vector<Words> pushes(stay_busy ? random.between(1, std::min<size_t>(pool.size() - 2, 4))
                                        : random.between(10, 60));
    std::ranges::generate(pushes, [&] { return pool.next_push(); });
    producer.send(pushes);
    cluster.run_for(random.below(kMillisecond));
    if (random.chance(0.5)) pool.unblock_first_worker();
    pool.take_all_jobs(stay_busy);
    for (size_t left = pushes.size(); left > 0; --left)
      require_situation(!producer.receive().error(), "pushes succeed");
  }
}

}  // namespace cairn::sim::directed
