#include "test/sim/crossing/moved_keys.h"

#include <algorithm>
#include <array>

#include "server/replica/replica.h"
#include "storage/tablet/tablet.h"

namespace cairn::sim::crossing {
namespace {
constexpr uint64_t kFieldsOfGrowth = 3;
constexpr uint64_t kVersionsToCatchUpMax = 100;  // Each one costs a long value.
}  // namespace

void MovedKeys::send_abroad(Line& line, const std::string& key) {
  const std::string abroad = stage_.key_with_tag(stage_.random().below(1000), "abroad");
  grow(line, key);
  move(line, key, abroad);
  grow(line, abroad);
  move(line, abroad, key);
  keys_.insert(key);
}

void MovedKeys::move(Line& line, const std::string& from, const std::string& to) {
  const Reply dumped = line.plain->require({"DUMP", from});
  if (dumped.nil()) return;
  const std::array<Words, 3> ways{
      {{"RENAME", from, to}, {"COPY", from, to, "REPLACE"}, {"RESTORE", to, "0", dumped.text, "REPLACE"}}};
  judge_.run(line, {Command(ways.at(stage_.random().below(ways.size()))), Command({"DEL", from})});
}

void MovedKeys::note(const Commands& commands, bool all) {
  for (const Command& command : commands) {
    const std::string_view name = command.spec().name;
    if (!all && !name.starts_with("RENAME") && name != "COPY" && name != "RESTORE") continue;
    for (const std::string& key : command.keys()) {
      if (stage_.is_own(key)) keys_.insert(key);
    }
  }
}

void MovedKeys::write_again(Line& line) {
  for (const std::string& key : keys_) grow(line, key);
}

// Where that is cheap, a hash takes so many version numbers that its range passes all others. If its rows have kept a
// number of another range, that number is then given out for the second time.
void MovedKeys::grow(Line& line, const std::string& key) {
  const uint64_t behind = stage_.is_tiny("chunked") ? versions_behind(key) : 0;
  const uint64_t fields = kFieldsOfGrowth + (behind <= kVersionsToCatchUpMax ? behind : 0);
  judge_.run(line, stage_.commands().grow(line.plain->require({"TYPE", key}).text, key, fields));
}

uint64_t MovedKeys::versions_behind(const std::string& key) {
  Cluster& cluster = stage_.subject();
  const auto counter_of = [&](RangeId range) -> uint64_t {
    SimMachine* leader = cluster.leader_of(range);
    return leader != nullptr ? cluster.replica(*leader, range)->tablet().applied().version_counter : 0;
  };
  const uint64_t own = counter_of(stage_.range_of(key));
  uint64_t highest = own;
  for (const auto& span : cluster.directory().range_map().spans(stage_.keyspace()))
    highest = std::max(highest, counter_of(span.range));
  return highest - own;
}

}  // namespace cairn::sim::crossing
