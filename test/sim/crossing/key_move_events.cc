#include "test/sim/crossing/key_move_events.h"

#include "server/cluster/state/key_move.h"

namespace cairn::sim::crossing {
namespace {

std::optional<Happening> run_key_move(const Scene& scene, const server::KeyspaceRecord& wanted, bool converts,
                                      const std::function<void()>& afterwards) {
  Cluster& cluster = scene.stage.subject();
  const uint64_t serial = cluster.directory().key_moves().last_serial + 1;
  const server::Request request{.kind = server::Request::Kind::kBeginKeyMove,
                                .serial = serial,
                                .text = server::KeyMoveOrder{converts, wanted.encode()}.encode()};
  if (!cluster.would_grant(request)) return std::nullopt;
  const auto reply = std::make_shared<std::shared_ptr<std::string>>();
  const auto has_ended = [&cluster, serial] {
    const server::KeyMoves& moves = cluster.directory().key_moves();
    return moves.last_serial == serial && !moves.running;
  };
  return Happening{[&cluster, request, reply] { *reply = cluster.ask(request); },
                   [reply, has_ended] { return (*reply)->starts_with('-') || has_ended(); },
                   [&cluster, has_ended, afterwards, flushes = scene.flushes] {
                     if (!has_ended()) return;  // A command has made an index or a keyspace first.
                     const server::KeyMoves::Ended job = cluster.directory().key_moves().ended.back();
                     // Each flush makes the copy begin again, and the job gives up after some attempts.
                     if (flushes && job.reason.starts_with("the copy had to begin")) return;
                     if (job.outcome != server::KeyMove::Outcome::kDone)
                       throw Violation(job.description + " fails without a fault: " + job.reason);
                     afterwards();
                   }};
}

}  // namespace

std::optional<Happening> convert_keyspace(const Scene& scene) {
  return run_key_move(scene, scene.stage.subject().directory().keyspace(scene.stage.keyspace()), true, [] {});
}

std::optional<Happening> move_prefix(const Scene& scene) {
  Stage& stage = scene.stage;
  // A prefix rule makes SWAPDB fail.
  if (scene.flushes && stage.has_databases()) return std::nullopt;
  const bool moves_own_keys = scene.goes_by_rule && !stage.convergent() && !stage.indexed();
  server::KeyspaceRecord wanted{.strategy = {}, .sharding = server::Sharding::kWhole};
  if (moves_own_keys) wanted = stage.subject().directory().keyspace(stage.keyspace());
  wanted.name = "moved";
  wanted.number = Stage::kNeighbour - 1;
  wanted.rules = {{moves_own_keys ? stage.commands().key("") : "unused:"}};
  return run_key_move(scene, wanted, false, [&stage, moves_own_keys, name = wanted.name] {
    if (moves_own_keys) stage.wipe();
    stage.subject().have_granted({.kind = server::Request::Kind::kDeleteKeyspace,
                                  .text = server::KeyspaceRecord{.strategy = {}, .name = name}.encode()});
  });
}

}  // namespace cairn::sim::crossing
