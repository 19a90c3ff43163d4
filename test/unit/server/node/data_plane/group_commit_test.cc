// Writes that arrive while the disk is busy share its next durable write, whichever ranges they belong to.
#include <catch2/catch.hpp>

#include "test/support/test_cluster.h"

namespace cairn::server {
namespace {

// Every write takes a millisecond. Nothing else takes any time in the harness.
class MillisecondWriter final : public storage::DurableWriter {
 public:
  explicit MillisecondWriter(Executor& loop) : loop_(loop) {}
  void write(storage::File& file, uint64_t offset, std::string_view data, Done done) override {
    ++writes;
    loop_.run_after(kMillisecond, [&file, offset, data, done = std::move(done)]() mutable {
      done(file.write_durable(offset, data));
    });
  }
  uint64_t writes = 0;

 private:
  Executor& loop_;
};

// Three nodes with such disks, and clients that each wait for a reply before they send the next write.
struct BusyDisks : test::TestCluster {
  static constexpr uint64_t kWrites = 4000;

  BusyDisks() {
    for (size_t i = 0; i < nodes.size(); ++i) {
      h.writers[nodes[i]->options.data_dir] = &disks.at(i);
      restart(*nodes[i]);
    }
    h.run_for(10 * kSecond);
    h.events_a_turn = 256;  // a real loop takes all events that are ready
  }
  ~BusyDisks() { stop_all(); }
  BusyDisks(const BusyDisks&) = delete;
  BusyDisks& operator=(const BusyDisks&) = delete;

  // Of the node that makes the most. `at_leaders`: each client talks to the leader of its key, else to the first node.
  double syncs_per_write(size_t client_count, bool at_leaders) {
    std::vector<std::pair<Session*, std::string>> writers;
    for (size_t i = 0; i < client_count; ++i) {
      const std::string key = "key" + std::to_string(i);
      writers.emplace_back(&client(at_leaders ? leader_of(key) : *nodes[0]), test::request({"SET", key, "value"}));
    }
    for (MillisecondWriter& disk : disks) disk.writes = 0;
    uint64_t acknowledged = 0;
    for (const auto& [session, command] : writers) session->on_input(command);
    REQUIRE(h.run_until(
        [&] {
          for (const auto& [session, command] : writers) {
            const std::string reply = take(*session);
            if (reply.empty()) continue;
            if (reply != "+OK\r\n") FAIL(reply);
            ++acknowledged;
            session->on_input(command);
          }
          return acknowledged >= kWrites;
        },
        60 * kSecond));
    const uint64_t most = std::ranges::max_element(disks, {}, &MillisecondWriter::writes)->writes;
    return static_cast<double>(most) / static_cast<double>(acknowledged);
  }

  std::array<MillisecondWriter, 3> disks{MillisecondWriter(h.machine.loop), MillisecondWriter(h.machine.loop),
                                         MillisecondWriter(h.machine.loop)};
};

TEST_CASE_METHOD(BusyDisks, "with 64 clients, each WAL sync serves more than ten writes") {
  CHECK(syncs_per_write(64, GENERATE(false, true)) < 0.1);
}

TEST_CASE_METHOD(BusyDisks, "with one client, each write takes exactly one WAL sync") {
  CHECK(syncs_per_write(1, true) == Approx(1).margin(0.05));
}

}  // namespace
}  // namespace cairn::server
