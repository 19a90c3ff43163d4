#include "test/sim/crossing/key_move_events.h"

#include "server/cluster/state/key_move.h"

namespace cairn::sim::crossing {
namespace {

std::optional<Happening> run_key_move(const Scene& scene, const server::KeyspaceRecord& wanted, bool converts,
                                      const std::function<void()>& afterwards,
                                      server::Request::Kind kind = server::Request::Kind::kBeginKeyMove) {
  Cluster& cluster = scene.stage.subject();
  const uint64_t serial = cluster.directory().key_moves().last_serial + 1;
  const server::Request request{
      .kind = kind, .serial = serial, .text = server::KeyMoveOrder{converts, wanted.encode()}.encode()};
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

bool moves_own_keys(const Scene& scene) {
  return scene.goes_by_rule && !scene.stage.convergent() && !scene.stage.indexed();
}

server::KeyspaceRecord keyspace_for_moved_keys(const Scene& scene) {
  Stage& stage = scene.stage;
  server::KeyspaceRecord wanted{.strategy = {}, .sharding = server::Sharding::kWhole};
  if (moves_own_keys(scene)) wanted = stage.subject().directory().keyspace(stage.keyspace());
  wanted.name = "moved";
  wanted.number = Stage::kNeighbour - 1;
  wanted.rules = {{moves_own_keys(scene) ? stage.commands().key("") : "unused:"}};
  return wanted;
}

void delete_keyspace_of_moved_keys(Stage& stage) {
  stage.subject().have_granted({.kind = server::Request::Kind::kDeleteKeyspace,
                                .text = server::KeyspaceRecord{.strategy = {}, .name = "moved"}.encode()});
}

}  // namespace

std::optional<Happening> convert_keyspace(const Scene& scene) {
  return run_key_move(scene, scene.stage.subject().directory().keyspace(scene.stage.keyspace()), true, [] {});
}

std::optional<Happening> move_prefix(const Scene& scene) {
  Stage& stage = scene.stage;
  // A prefix rule makes SWAPDB fail.
  if (scene.flushes && stage.has_databases()) return std::nullopt;
  return run_key_move(scene, keyspace_for_moved_keys(scene), false, [&stage, has_keys = moves_own_keys(scene)] {
    if (has_keys) stage.wipe();
    delete_keyspace_of_moved_keys(stage);
  });
}

std::optional<Happening> return_prefix(const Scene& scene) {
  Stage& stage = scene.stage;
  // After too many flushes the job would give up, and leave the keys in a keyspace that the next trial does not expect.
  if (scene.flushes) return std::nullopt;
  server::KeyspaceRecord wanted = keyspace_for_moved_keys(scene);
  const std::optional<Happening> away = run_key_move(scene, wanted, false, [] {});
  if (!away) return std::nullopt;
  away->begin();
  if (!stage.subject().run_until(away->over, 60 * kSecond)) throw Violation("a key move does not end");
  stage.subject().settle();
  away->finish();
  wanted.name = moves_own_keys(scene) ? stage.subject().directory().keyspace(stage.keyspace()).name : "default";
  std::optional<Happening> back = run_key_move(
      scene, wanted, false, [&stage] { delete_keyspace_of_moved_keys(stage); }, server::Request::Kind::kMovePrefixes);
  if (!back) throw Violation("a prefix cannot move back");
  return back;
}

}  // namespace cairn::sim::crossing
