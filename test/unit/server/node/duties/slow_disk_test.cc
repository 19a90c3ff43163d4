// Nodes whose disks hang, are slow or stutter, and nodes whose range loop stands still.
#include <catch2/catch.hpp>

#include "server/node/data_plane/timed_log_writer.h"
#include "test/support/slow_writer.h"
#include "test/support/test_cluster.h"

using namespace cairn;
using namespace cairn::server;

namespace {

// A range loop that gets to none of its tasks while it spins.
class SpinningLoop final : public Executor {
 public:
  explicit SpinningLoop(Executor& loop) : loop_(loop) {}
  void post(Task task) override { loop_.post(unless_spinning(std::move(task))); }
  TimerId run_after(Duration delay, Task task) override {
    return loop_.run_after(delay, unless_spinning(std::move(task)));
  }
  void cancel(TimerId timer) override { loop_.cancel(timer); }
  void spin(bool spins) {
    spins_ = spins;
    for (Task& task : std::exchange(held_, {})) post(std::move(task));
  }

 private:
  Task unless_spinning(Task task) {
    return [this, task = std::move(task)]() mutable { spins_ ? held_.push_back(std::move(task)) : task(); };
  }
  Executor& loop_;
  bool spins_ = false;
  std::vector<Task> held_;
};

// Three nodes. A client of the first writes to all ranges.
struct ClusterWithSlowDisks : test::TestCluster {
  ClusterWithSlowDisks() : TestCluster({.nodes = 0, .founders = 3}) {
    for (test::SlowWriter& disk : disks) {
      add_node([&](const NodeOptions& options) {
        h.writers[options.data_dir] = &disk;
        if (&disk == &disks.back()) h.loops[options.data_dir] = &last_loop;
      });
    }
    REQUIRE(h.run_until([&] { return nodes[0]->node->cluster_ready(nullptr); }));
    h.run_for(4 * kSecond);
    REQUIRE(led_by_last() == 2);
    // Each write is to wait only for the log of its own range.
    REQUIRE(ask(*nodes[0], {"CAIRN.CONSISTENCY", "ORDER", "KEY"}) == "+OK\r\n");
  }
  ~ClusterWithSlowDisks() { stop_all(); }
  ClusterWithSlowDisks(const ClusterWithSlowDisks&) = delete;
  ClusterWithSlowDisks& operator=(const ClusterWithSlowDisks&) = delete;

  // Returns the number of OKs.
  size_t write_for(Duration time) {
    size_t oks = 0;
    for (const Instant end = h.machine.clock.now() + time; h.machine.clock.now() < end; h.run_for(kPause)) {
      nodes[0]->session->on_input(test::request({"SET", "k" + std::to_string(++written), "v"}));
      oks += static_cast<size_t>(std::ranges::count(nodes[0]->take(), '+'));
    }
    return oks;
  }
  bool every_write_is_quick() {
    (void)nodes[0]->take();
    const size_t before = written, oks = write_for(2 * kSecond);
    return oks + 1 >= written - before;
  }
  size_t led_by_last() const {
    const NodeId last = nodes[2]->node->identity().node;
    return static_cast<size_t>(std::ranges::count_if(nodes[0]->node->replicas(), [&](const auto& replica) {
      return replica.second->core().leader() == last && replica.first != kSystemRange;
    }));
  }
  uint64_t terms() const {
    uint64_t sum = 0;
    for (const auto& [id, replica] : nodes[0]->node->replicas()) sum += replica->core().term().value;
    return sum;
  }
  std::string status() const {
    std::string text;
    for (const HealthMessage& message : nodes[0]->node->health().summary().messages) text += message.text + "\n";
    return text;
  }
  void check_comes_back() {
    write_for(16 * kSecond);
    CHECK(led_by_last() == 2);
    CHECK(status().empty());
  }

  static constexpr Duration kPause = 40 * kMillisecond;
  std::array<test::SlowWriter, 3> disks{test::SlowWriter(h.machine.loop), test::SlowWriter(h.machine.loop),
                                        test::SlowWriter(h.machine.loop)};
  SpinningLoop last_loop{h.machine.loop};
  size_t written = 0;
};

}  // namespace

TEST_CASE("a node whose disk hangs or is slow leads nothing, and the status names it") {
  const bool hangs = GENERATE(true, false);
  ClusterWithSlowDisks c;
  c.disks[2].hangs = hangs;
  c.disks[2].takes = 200 * kMillisecond;
  c.write_for(8 * kSecond);
  CHECK(c.led_by_last() == 0);
  CHECK_THAT(c.status(), Catch::Contains(hangs ? "(three:6379) hangs" : "(three:6379) is much slower"));
  const uint64_t terms = c.terms();
  c.write_for(4 * kSecond);
  CHECK(c.every_write_is_quick());
  CHECK(c.terms() == terms);
  c.disks[2].hangs = false;
  c.disks[2].takes = 0;
  c.check_comes_back();
}

TEST_CASE("a node whose disk stutters leads nothing between the stalls either") {
  ClusterWithSlowDisks c;
  for (int stall = 0; stall < 6; ++stall) {
    c.disks[2].hangs = true;
    c.write_for(kSecond);
    c.disks[2].hangs = false;
    c.write_for(2 * kSecond);
    if (stall == 0) CHECK(c.led_by_last() == 2);
  }
  CHECK(c.led_by_last() == 0);
  CHECK_THAT(c.status(), Catch::Contains("(three:6379) is much slower"));
}

TEST_CASE("no leader changes while all disks are slow, or after all have hung") {
  ClusterWithSlowDisks c;
  const uint64_t terms = c.terms();
  for (test::SlowWriter& disk : c.disks) disk.takes = 120 * kMillisecond;
  c.disks[2].takes = 300 * kMillisecond;
  // The log of the slowest node is never idle. Its own ranges must get their writes in all the same.
  const size_t acknowledged = c.write_for(10 * kSecond);
  CHECK(c.written - acknowledged <=
        600 * kMillisecond / ClusterWithSlowDisks::kPause);  // That is two of its log writes.
  CHECK(c.status().empty());
  for (test::SlowWriter& disk : c.disks) disk.hangs = true;
  c.write_for(8 * kSecond);
  for (test::SlowWriter& disk : c.disks) disk.hangs = false;
  c.write_for(3 * kSecond);
  CHECK(c.terms() == terms);
}

TEST_CASE("a node whose range loop hangs loses its leaderships, and gets them back afterwards") {
  ClusterWithSlowDisks c;
  const uint64_t terms = c.terms();
  c.last_loop.spin(true);
  c.write_for(3 * kSecond);
  CHECK(c.terms() == terms);
  c.write_for(3 * kSecond);
  CHECK(c.led_by_last() == 0);
  CHECK_THAT(c.status(), Catch::Contains("(three:6379) runs, but"));
  CHECK(c.every_write_is_quick());
  c.last_loop.spin(false);
  c.check_comes_back();
}

TEST_CASE("long turns of the loop and large writes do not make a disk count as slow") {
  DiskLatencyGauge gauge;
  Instant now = kSecond;
  const auto writes = [&](size_t bytes, int looks, Duration between_looks, bool held_the_loop) {
    for (int write = 0; write < 50; ++write) {
      gauge.record_write_start(now, bytes);
      for (int look = 0; look < looks; ++look) {
        now += between_looks;
        if (!held_the_loop) gauge.sample_write_lateness(now);
      }
      gauge.record_write_end(now, held_the_loop);
      if (held_the_loop) gauge.sample_write_lateness(now);
    }
    return gauge.classify_disk_speed();
  };
  CHECK(writes(4096, 1, 700 * kMillisecond, false) == DiskPace::kFine);
  CHECK(writes(size_t{32} << 20, 8, 50 * kMillisecond, false) == DiskPace::kFine);
  CHECK(writes(4096, 1, 20 * kMillisecond, true) == DiskPace::kFine);
  CHECK(writes(4096, 1, 100 * kMillisecond, true) == DiskPace::kSlow);
}
