// Scripts on the leader (docs/decisions/scripts.md). A script that has to wait holds every key that it has used so far,
// like a command that names them.
#include <fmt/format.h>
#include <ranges>

#include "base/plant.h"
#include "server/replica/evaluation/detached_command.h"
#include "server/replica/replica.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {
constexpr Duration kNamedAfter = 5 * kSecond;
constexpr uint64_t kWarningLevel = 3;
constexpr std::string_view kScriptKilled = "-ERR Script killed by user with SCRIPT KILL; nothing was changed\r\n";
}  // namespace

// False: other commands have the keys, or had them. The script runs again when it is its turn.
bool Replica::claim_keys(WaitingCommand& waiting, const KeyNames& keys) {
  if (CAIRN_PLANTED("script-ignores-queues") || queues_.claim(waiting, keys)) return true;
  run_again_later(waiting);
  return false;
}

// A later command may have effects in the log that only the tablet is going to show.
void Replica::run_again_later(WaitingCommand& waiting) {
  waiting.waits_for = WaitsFor::kRows;
  host_.loop().run_later(with_waiting(waiting.id, &Replica::start_again_when_applied));
}

void Replica::start_again_when_applied(WaitingCommand& waiting) {
  after_batch(newest_batch(), with_waiting(waiting.id, &Replica::start_again));
}

// False: a key that it did not hold was written meanwhile, so it runs again.
bool Replica::validate_script(WaitingCommand& waiting) {
  const KeyNames keys = waiting.detached->take_used_keys();
  std::string prefix;
  const bool stale = std::ranges::any_of(keys, [&](const std::string& key) {
    prefix.clear();
    sharding::append_key_prefix(prefix, keyspace(), sharding::key_slot(key), key);
    return !queues_.holds(waiting, key) && long_scripts_.changed_in_run(waiting.id, prefix);
  });
  if (!claim_keys(waiting, keys)) return false;
  if (!stale || CAIRN_PLANTED("long-script-unchecked")) return true;
  run_again_later(waiting);
  return false;
}

// Those whose effects are in the log end by themselves.
size_t Replica::end_scripts(Instant begun_by, std::string_view reply) {
  std::vector<uint64_t> ids;
  for (const auto& [id, script] : long_scripts_.all()) {
    if (script.began <= begun_by && !queues_.find(id)->proposed) ids.push_back(id);
  }
  // The last ones first: none of them shall begin again because one in front of it is gone.
  for (const uint64_t id : std::views::reverse(ids)) {
    if (WaitingCommand* waiting = queues_.find(id)) answer_waiting(*waiting, reply);
  }
  return ids.size();
}

bool Replica::kill_scripts(RespWriter& reply) {
  reply.integer(static_cast<int64_t>(end_scripts(kNever, kScriptKilled)));
  return true;
}

void Replica::watch_scripts() {
  const Instant now = host_.loop().now();
  for (auto& [id, script] : long_scripts_.all()) {
    if (const auto& detached = queues_.find(id)->detached) detached->time_passed(now - script.run_began);
    if (now < script.began + kNamedAfter || std::exchange(script.named, true)) continue;
    const std::string text = fmt::format("has run for 5 s in range {}; SCRIPT KILL ends it", range_.value);
    host_.send_notices(range_, {}, {{.kind = Notice::Kind::kLogLine, .data = text, .number = kWarningLevel}});
  }
  if (now < kScriptTimeMax) return;
  end_scripts(now - kScriptTimeMax,
              "-ERR the script has run for more than 60 s and was ended; nothing was changed\r\n");
}

}  // namespace cairn::server
