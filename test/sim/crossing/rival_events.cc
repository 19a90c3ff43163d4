#include "test/sim/crossing/rival_events.h"

#include <fmt/format.h>

#include <algorithm>

namespace cairn::sim::crossing {
namespace {
using Rival = std::shared_ptr<Connection>;

// They lie in the range of the commands, or next to it.
Words event_keys(const Scene& scene, size_t count) {
  Words keys;
  while (keys.size() < count) keys.push_back(fmt::format("{}{}{}", scene.key, kEventKey, keys.size()));
  return keys;
}

// Its node learns who leads. A former leader may be killed as a door, and a write to it would be in doubt.
Rival rival_in(Stage& stage, uint32_t number) {
  Rival rival = stage.connect(number);
  rival->require({"DBSIZE"});
  return rival;
}

// One DEL of all keys might pass the limits of a stage whose sizes are tiny.
void delete_keys(Stage& stage, const Words& keys) {
  const Rival cleaner = stage.connect(stage.number());
  for (const std::string& key : keys) cleaner->require({"DEL", key});
}

std::vector<Reply> receive_all(Connection& rival, const std::vector<Words>& sent) {
  std::vector<Reply> replies;
  for (const Words& command : sent) {
    replies.push_back(rival.receive());
    if (replies.back().error())
      throw Violation(to_text(command) + " of another client gets " + to_text(replies.back()));
  }
  return replies;
}

// `check` runs when all commands are answered.
Happening pipeline(const Rival& rival, const std::vector<Words>& commands, const std::function<void()>& check) {
  return {[rival, commands] { rival->send(commands); }, [rival] { return rival->has_all_replies(); },
          [rival, commands, check] {
            receive_all(*rival, commands);
            check();
          }};
}

void expect_value(Connection& connection, const std::string& key, std::string_view value, std::string_view why) {
  if (const Reply got = connection.require({"GET", key}); got.text != value)
    throw Violation(fmt::format("{}: {} is {}", why, key, to_text(got)));
}

uint64_t wall_ms_of(Stage& stage) { return stage.subject().machines().front()->clock().wall_ms(); }
}  // namespace

std::optional<Happening> flush_neighbour(const Scene& scene) {
  Stage& stage = scene.stage;
  const uint32_t database = stage.number() == 1 && !stage.stranger_has_rule() && stage.random().chance(0.5) ? 0 : 2;
  const Rival rival = rival_in(stage, stage.has_databases() ? database : Stage::kNeighbour);
  std::vector<Words> commands;
  for (uint64_t left = stage.random().between(1, 6); left > 0; --left) {
    if (stage.random().chance(0.5)) commands.push_back({"SET", std::string(kEventKey), "1"});
    commands.push_back({"FLUSHDB"});
  }
  return pipeline(rival, commands, [rival] { expect_value(*rival, std::string(kEventKey), "", "after FLUSHDB"); });
}

std::optional<Happening> swap_neighbours(const Scene& scene) {
  const Rival rival = rival_in(scene.stage, 2);
  const std::string key(kEventKey);
  std::vector<Words> commands{{"SWAPDB", "2", "4"}, {"SET", key, "kept"}};
  const uint64_t swaps = scene.stage.random().below(4);
  commands.insert(commands.end(), swaps, commands.front());
  return pipeline(rival, commands, [rival, key, swaps, flushes = scene.flushes] {
    rival->require({"SELECT", swaps % 2 == 0 ? "2" : "4"});
    if (!flushes) expect_value(*rival, key, "kept", "after SWAPDB");
    rival->require({"DEL", key});
  });
}

std::optional<Happening> step_clock(const Scene& scene) {
  constexpr int64_t kHourMs = 3'600'000, kLivesSeconds = 600;
  Stage& stage = scene.stage;
  Cluster& cluster = stage.subject();
  const std::string key = event_keys(scene, 1).front();
  stage.connect(stage.number())->require({"SET", key, "1", "EX", std::to_string(kLivesSeconds)});
  SimMachine* leader = cluster.leader_of(stage.range_of(key));
  SimMachine* victim = leader != nullptr && stage.faults().chance(0.6) ? leader : &cluster.any_running(stage.faults());
  const int64_t step = stage.faults().chance(0.7) ? kHourMs : -kHourMs;
  const Duration lasts = stage.faults().between(20, stage.faults().chance(0.2) ? 3000 : 200) * kMillisecond;
  const auto back = std::make_shared<bool>(false);
  return Happening{[&cluster, victim, step, lasts, back] {
                     victim->clock().jump_wall(step);
                     cluster.world().after(lasts, [victim, step, back] {
                       victim->clock().jump_wall(-step);
                       *back = true;
                     });
                   },
                   [back] { return *back; },
                   [&stage, key, flushes = scene.flushes] {
                     const Reply left = stage.connect(stage.number())->require({"TTL", key});
                     if (!flushes && (left.number < kLivesSeconds - 60 || left.number > kLivesSeconds))
                       throw Violation("after a clock has stepped, a key of ten minutes has the TTL " + to_text(left));
                     delete_keys(stage, {key});
                   }};
}

// Counters share one deadline. Half of them are counted up again, at all times after it. The others must go unasked.
std::optional<Happening> expire_keys(const Scene& scene) {
  constexpr size_t kCounters = 24;
  Stage& stage = scene.stage;
  const Words all = event_keys(scene, 2 * kCounters), counted(all.begin(), all.begin() + kCounters);
  const uint64_t deadline = wall_ms_of(stage) + 30;
  std::vector<Words> commands;
  for (const std::string& key : all)
    commands.insert(commands.end(), {{"INCRBY", key, "5"}, {"PEXPIREAT", key, std::to_string(deadline)}});
  const Rival owner = rival_in(stage, stage.number());
  owner->send(commands);
  receive_all(*owner, commands);
  stage.subject().poll_until([&] { return wall_ms_of(stage) + 2 >= deadline; }, kSecond);
  return Happening{[] {}, [&stage, deadline] { return wall_ms_of(stage) > deadline + 5; },
                   [&stage, counted, flushes = scene.flushes] {
                     // A convergent key is purged some seconds after it has expired.
                     const Duration pause = stage.convergent() ? 130 * kMillisecond : kMillisecond;
                     for (const std::string& key : counted) {
                       stage.connect(stage.number())->require({"INCR", key});
                       stage.subject().run_for(pause);
                     }
                     stage.subject().run_for(10 * pause);
                     stage.subject().settle();
                     const Rival reader = stage.connect(stage.number());
                     for (const std::string& key : flushes ? Words() : counted)
                       expect_value(*reader, key, "1", "after its expiry and one INCR");
                     delete_keys(stage, counted);
                   }};
}

// One client renames keys from range to range, while the script of another one counts them in three ways.
std::optional<Happening> rename_and_list(const Scene& scene) {
  static const std::string kCount = R"(
    local scanned, cursor = {}, '0'
    repeat
      local page = redis.call('SCAN', cursor, 'MATCH', ARGV[1], 'COUNT', ARGV[2])
      cursor = page[1]
      for _, key in ipairs(page[2]) do scanned[key] = true end
    until cursor == '0'
    local listed, both = redis.call('KEYS', ARGV[1]), 0
    for _, key in ipairs(listed) do both = both + (scanned[key] and redis.call('EXISTS', key) or 0) end
    return {#listed, both, math.min(redis.call('DBSIZE'), #listed)})";
  constexpr uint64_t kKeys = 4, kRounds = 3, kTags = 1000;
  Stage& stage = scene.stage;
  const Rival mover = rival_in(stage, stage.number()), counter = rival_in(stage, stage.number());
  Words keys;
  std::vector<Words> renames, counts;
  for (uint64_t round = 0; round <= kRounds; ++round) {
    for (uint64_t i = 0; i < kKeys; ++i) {
      keys.push_back(stage.key_with_tag(stage.random().below(kTags), fmt::format("{}moves{}", kEventKey, keys.size())));
      round == 0 ? void(mover->require({"SET", keys.back(), "1"}))
                 : renames.push_back({"RENAME", keys[keys.size() - 1 - kKeys], keys.back()});
    }
    counts.push_back(
        {"EVAL", kCount, "0", fmt::format("*{}moves*", kEventKey), std::to_string(stage.random().between(1, 30))});
  }
  if (scene.kills_scripts) counts.clear();  // SCRIPT KILL would answer otherwise than on the plain node.
  stage.subject().settle();
  // The trial may restart a node. Whichever renames fail by that, the number of keys stays, unless the trial flushes.
  const auto check = [=, &stage, flushes = scene.flushes] {
    bool failed = flushes;
    for (const Words& rename : renames) {
      const Reply reply = mover->receive();
      failed = failed || reply.not_applied() || reply.in_doubt();
      if (reply.error() && !failed) throw Violation(to_text(rename) + " of another client gets " + to_text(reply));
    }
    for (size_t left = counts.size(); left > 0; --left) {
      const Reply reply = counter->receive();
      const auto is_right = [](const Reply& count) { return count.number == kKeys; };
      if (!flushes && !reply.not_applied() && !reply.in_doubt() && std::ranges::count_if(reply.items, is_right) != 3)
        throw Violation(fmt::format("while {} keys are renamed, a script counts {}", kKeys, to_text(reply)));
    }
    delete_keys(stage, keys);
  };
  return Happening{[=] {
                     mover->send(renames);
                     counter->send(counts);
                   },
                   [=] { return mover->has_all_replies() && counter->has_all_replies(); }, check};
}

// One of two writes wins, with its value and its expiry.
std::optional<Happening> race_writers(const Scene& scene) {
  Stage& stage = scene.stage;
  const Words keys = event_keys(scene, 6);
  const Rival one = rival_in(stage, stage.number()), other = rival_in(stage, stage.number());
  std::vector<Words> passing, kept;
  for (const std::string& key : keys) {
    passing.push_back({"SET", key, "passing", "EX", "1000"});
    kept.push_back({"SET", key, "kept"});
  }
  return Happening{[=] {
                     one->send(passing);
                     other->send(kept);
                   },
                   [=] { return one->has_all_replies() && other->has_all_replies(); },
                   [=, &stage, flushes = scene.flushes] {
                     receive_all(*one, passing);
                     receive_all(*other, kept);
                     stage.subject().settle();
                     for (const std::string& key : flushes ? Words() : keys) {
                       const bool expires = one->require({"TTL", key}).number > 0;
                       expect_value(*one, key, expires ? "passing" : "kept", "its expiry is that of the other SET");
                     }
                     delete_keys(stage, keys);
                   }};
}

}  // namespace cairn::sim::crossing
