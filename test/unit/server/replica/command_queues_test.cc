#include "server/replica/waiting/command_queues.h"

#include <catch2/catch.hpp>

namespace cairn::server {
namespace {

struct QueuesFixture {
  uint64_t node_bytes = 0;
  CommandQueues queues{ReplicaOptions{{}, ReplicaOptions().batch_bytes_max, 1000},
                       node_bytes};  // So many bytes may wait.

  WaitingCommand* add(std::string_view key, uint64_t session = 1) {
    const std::string_view argv[] = {"INCR", key};
    return queues.add({find_command("INCR"), argv, {}, 2, {ReplyTarget::Kind::kSession, {}, session, 0}});
  }
  bool runs(const WaitingCommand& waiting) {
    queues.make_ready(waiting.id);
    return queues.pop_ready_command() == &waiting;
  }
};

}  // namespace

TEST_CASE_METHOD(QueuesFixture,
                 "a command runs when it waits for nothing and is first in the queues of its keys and connection") {
  WaitingCommand &first = *add("a"), &second = *add("a", 2), &other = *add("b", 3), &of_first_connection = *add("c");
  first.waits_for = WaitsFor::kRows;
  CHECK_FALSE(runs(of_first_connection));
  CHECK_FALSE(runs(first));
  CHECK_FALSE(runs(second));
  CHECK(runs(other));
  queues.remove(first);
  REQUIRE(queues.any_ready());
  CHECK(queues.pop_ready_command() == &second);
}

TEST_CASE_METHOD(QueuesFixture, "a write that is held again stays ahead of writes that were not tried yet") {
  WaitingCommand &large = *add("a"), &small = *add("b");
  queues.hold(large, WaitsFor::kAdmission);
  queues.hold(small, WaitsFor::kAdmission);
  queues.hold(*queues.pop_held_command(WaitsFor::kAdmission), WaitsFor::kAdmission);
  queues.rotate_admission_queue(1);
  CHECK(queues.pop_held_command(WaitsFor::kAdmission) == &large);
  CHECK(runs(large));
  CHECK_FALSE(runs(small));
}

TEST_CASE_METHOD(QueuesFixture, "the queues refuse commands above their byte limit, and release every byte") {
  WaitingCommand& first = *add("a");
  queues.set_chunked_bytes(first, 800);
  CHECK(add("b") == nullptr);
  queues.remove(first);
  CHECK(node_bytes == 0);
  CHECK(add("b") != nullptr);
  CHECK(node_bytes > 0);
  CHECK(queues.take_all().size() == 1);
  CHECK(node_bytes == 0);
}

TEST_CASE_METHOD(
    QueuesFixture,
    "a half-closed client loses only its held commands, and a disconnected one all that have not written") {
  queues.hold(*add("held", 2), WaitsFor::kAdmission);
  add("long")->waits_for = WaitsFor::kChunks;
  WaitingCommand& cold = *add("cold");
  cold.waits_for = WaitsFor::kRows;
  const uint64_t behind = add("held")->id, later = add("free")->id;
  CHECK(queues.commands_of_closed_clients({{{NodeId{}, 1}, false}}) == std::vector{behind, later});
  CHECK(queues.commands_of_closed_clients({{{NodeId{}, 1}, true}}) == std::vector{cold.id, behind, later});
}

TEST_CASE_METHOD(QueuesFixture,
                 "a half-closed client's write keeps waiting for the log when another client disconnects") {
  queues.hold(*add("key"), WaitsFor::kLog);
  CHECK(queues.commands_of_closed_clients({{{NodeId{}, 1}, false}, {{NodeId{}, 2}, true}}).empty());
}

}  // namespace cairn::server
