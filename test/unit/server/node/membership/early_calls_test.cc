// What a node answers to others while it loads its data, and what it remembers of them.
#include <catch2/catch.hpp>

#include "server/node/membership/startup_responder.h"
#include "test/support/memory_file_system.h"

using namespace cairn;
using namespace cairn::server;

namespace {
const std::string kCluster(16, 'c');

PeerHint peer(uint64_t node, const std::string& address, uint64_t incarnation, uint64_t life) {
  return {NodeId{node}, address, Incarnation{incarnation}, life};
}
LifeFrame life(uint64_t node, uint64_t incarnation, uint64_t number, const std::string& cluster = kCluster) {
  return {std::string(16, 'u'), cluster, NodeId{node}, Incarnation{incarnation}, number, true, "a:1"};
}
}  // namespace

TEST_CASE("an incarnation is outdated if its number is lower, or equal with another random id") {
  const PeerHint known = peer(3, "a:1", 7, 50);
  CHECK(known_incarnation_if_outdated(known, life(3, 6, 49)).value == 7);
  CHECK(known_incarnation_if_outdated(known, life(3, 7, 49)).value == 7);
  CHECK(known_incarnation_if_outdated(known, life(3, 7, 50)).value == 0);
  CHECK(known_incarnation_if_outdated(known, life(3, 8, 49)).value == 0);
  // it was heard of, and did not say which
  CHECK(known_incarnation_if_outdated(peer(3, "a:1", 7, 0), life(3, 7, 49)).value == 0);
  CHECK(known_incarnation_if_outdated(peer(3, "a:1", 0, 0), life(3, 1, 49)).value == 0);
}

TEST_CASE("a loading node answers who it is, reports outdated copies of peers, and refuses joins") {
  Identity identity;
  identity.uuid = std::string(16, 'x');
  identity.cluster = kCluster;
  identity.node = {1};
  StartupResponder calls(identity, {peer(3, "a:1", 7, 50)}, 99);
  std::optional<LifeReplyFrame> reply;
  const auto ask = [&](const LifeFrame& frame) {
    calls.on_call(frame.encode(), [&](const Result<std::string>& answer) { reply = LifeReplyFrame::decode(*answer); });
    REQUIRE(reply);
    return reply->newer.value;
  };
  CHECK(ask(life(3, 6, 1)) == 7);
  CHECK(reply->uuid == identity.uuid);
  CHECK(reply->cluster == kCluster);
  CHECK(reply->life == 99);
  CHECK(reply->node.value == 0);  // so that it is asked again
  CHECK(ask(life(3, 8, 1)) == 0);
  CHECK(ask(life(4, 1, 1)) == 0);
  CHECK(ask(life(3, 6, 1, std::string(16, 'd'))) == 0);

  bool refused = false;
  calls.on_call(JoinFrame{}.encode(), [&](const Result<std::string>& answer) { refused = !answer; });
  CHECK(refused);
}

TEST_CASE("the PEERS file stores addresses and incarnations, and an older one without incarnations loads") {
  storage::MemoryFileSystem fs;
  REQUIRE(fs.create_dirs("d"));
  const std::vector<PeerHint> peers{peer(1, "a:1", 0, 0), peer(2, "", 3, 4), peer(30, "[::1]:7379", 5, ~uint64_t{0})};
  REQUIRE(save_peers(fs, "d", peers));
  CHECK(load_peers(fs, "d").value() == peers);
  // Earlier versions take every line that begins with a number for an address.
  CHECK(storage::read_file(fs, "d/PEERS").value() ==
        "1 a:1\n30 [::1]:7379\nlife 2 3 4\nlife 30 5 18446744073709551615\n");
  REQUIRE(storage::write_file_atomic(fs, "d/PEERS", "2 b:1\nlife 9\n\nlife x 1 2\nnonsense\n1 a:1"));
  CHECK(load_peers(fs, "d").value() == std::vector<PeerHint>{peer(1, "a:1", 0, 0), peer(2, "b:1", 0, 0)});
}
