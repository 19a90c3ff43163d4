// The migration of a directory below the oldest level. test/process/operating/run_old_data.py has real old directories.
#include "server/node/migration/migration.h"

#include <catch2/catch.hpp>

#include "server/cluster/wire/peer_frames.h"
#include "test/support/test_cluster.h"

namespace cairn::server {
namespace {
using test::HarnessNode;

Identity identity_of_level(uint32_t level) {
  Identity identity;
  identity.uuid = std::string(16, 'u');
  identity.cluster = std::string(16, 'c');
  identity.node = {2};
  identity.level = level;
  return identity;
}

PeerSighting sighting(PeerBuild build, char cluster) {
  return {"there:7379", build, LifeReplyFrame{{}, std::string(16, 'v'), std::string(16, cluster), {1}, 1}.encode()};
}

// Its nodes have recorded an old level in IDENTITY, and are stopped.
struct StoppedOldCluster : test::TestCluster {
  StoppedOldCluster() : TestCluster({.nodes = 3, .settle = 0}) {
    REQUIRE(ask(*nodes[0], {"SET", "key", "value"}) == "+OK\r\n");
    stop_all();
    for (const HarnessNode* node : nodes) {
      Identity identity = stored_identity(*node);
      identity.level = 27;
      REQUIRE(save_identity(h.fs, node->options.data_dir, identity));
    }
  }
  Identity stored_identity(const HarnessNode& node) {
    bool fresh = false;
    return load_identity(h.fs, node.options.data_dir, h.machine.random, &fresh).value();
  }
};

TEST_CASE("only a member below the oldest level is migrated", "[migration]") {
  for (const uint32_t level : {0U, 5U, kOldestLevel - 1}) {
    const Identity after = migrated(identity_of_level(level));
    CHECK((after.level == kBuildLevel && after.level_in_force() == kOldestLevel && !needs_migration(after)));
  }
  CHECK(migrated(identity_of_level(kOldestLevel)).level == kOldestLevel);
  CHECK(migrated(identity_of_level(kBuildLevel)).level_in_force() == kBuildLevel);
  CHECK_FALSE(needs_migration(Identity()));
}

TEST_CASE("before a migration a node asks its peers, the addresses of --join and its own former address",
          "[migration]") {
  Identity identity = identity_of_level(5);
  identity.address = "former:1";
  const std::vector<PeerHint> peers{{{1}, "peer:1", {}}, {{3}, "", {4}}};
  CHECK(addresses_to_ask_before_migration(identity, peers, {"own:1", "join:1"}, "own:1") ==
        std::set<std::string>{"former:1", "join:1", "peer:1"});
}

TEST_CASE("a migration is refused while an old member runs, or may run", "[migration]") {
  const auto refusal = [](const PeerSighting& peer) -> std::optional<ErrorCode> {
    const auto verdict =
        check_peers_before_migration(identity_of_level(5), std::vector{sighting(PeerBuild::kCurrent, 'c'), peer});
    return verdict ? std::nullopt : std::optional(verdict.error().code);
  };
  const Error silence{ErrorCode::kUnavailable, "no answer"};
  CHECK(refusal(sighting(PeerBuild::kOld, 'c')) == ErrorCode::kInvalidArgument);
  CHECK(refusal({"first-release:7379", PeerBuild::kOld, silence}) == ErrorCode::kInvalidArgument);
  CHECK(refusal({"other-secret:7379", PeerBuild::kUnknown, silence}) == ErrorCode::kUnavailable);
  CHECK_FALSE(refusal(sighting(PeerBuild::kOld, 'x')));
  CHECK_FALSE(refusal({"stopped:7379", PeerBuild::kNobody, silence}));
}

TEST_CASE_METHOD(StoppedOldCluster, "a power cut at any point of the first start leaves an old or a migrated directory",
                 "[migration]") {
  HarnessNode& node = *nodes[0];
  bool was_old = false;
  for (int allowed = 0; needs_migration(stored_identity(node)); ++allowed) {
    bool touched_data = false;
    int calls = 0;
    disk_of(node).set_policy({.fail = [&](storage::FileOp op, const std::string& path) -> std::optional<Error> {
      if (calls++ >= allowed) return Error{ErrorCode::kIoError, "the power is off"};
      const bool writes = op == storage::FileOp::kWrite || op == storage::FileOp::kWriteDurable;
      touched_data = touched_data || (writes && (path.contains("/log") || path.contains("/shard-0")));
      return std::nullopt;
    }});
    CHECK_THROWS(start(node));
    stop(node);
    repair_disk(node);
    h.fs.crash(h.machine.random);
    const bool is_old = needs_migration(stored_identity(node));
    CHECK_FALSE((is_old && touched_data));
    was_old = was_old || is_old;
  }
  CHECK((was_old && stored_identity(node).is_migrating));

  start(node);
  start(*nodes[1]);
  wait([&] { return !stored_identity(node).is_migrating && all_ready(); }, "the end of the migration");
  CHECK(stored_identity(node).level == kBuildLevel);
  CHECK(ask(node, {"GET", "key"}) == "$5\r\nvalue\r\n");
}

}  // namespace
}  // namespace cairn::server
