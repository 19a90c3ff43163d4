#include "server/coordination/transactions/read_plan.h"

#include <algorithm>
#include <tuple>

#include "base/assert.h"
#include "base/checksum.h"

namespace cairn::server {

void ContestedKeys::note_conflict(std::string_view key, Instant now) {
  const uint64_t hash = hash64(key);
  Entry& entry = entries_.at(hash % kPlaces);
  const uint32_t before = entry.hash == hash ? entry.heat.conflicts : 0;
  entry = {hash, {std::min(before + 1, kHotConflicts), now}};
  is_empty_ = false;
}

ContestedKeys::Heat ContestedKeys::heat_of(std::string_view key) const {
  if (is_empty_) return {};
  const uint64_t hash = hash64(key);
  const Entry& entry = entries_.at(hash % kPlaces);
  return entry.hash == hash ? entry.heat : Heat();
}

void ReadPlan::add_command(KeyCommand command, size_t keys) {
  commands_.emplace_back(command, keys);
  if (part_of_key_.empty()) part_of_key_.reserve(keys);
}

void ReadPlan::add_key(std::string_view key, RangeId range, NodeId leader, KeyspaceId keyspace) {
  CAIRN_ASSERT(!commands_.empty());
  const auto [command, keys] = commands_.back();
  const auto takes_key = [&](const Part& part) { return part.node == leader && part.keyspace == keyspace; };
  const auto index = static_cast<size_t>(std::ranges::find_if(parts_, takes_key) - parts_.begin());
  if (index == parts_.size()) {
    ReadKeysRequest& request = parts_.emplace_back(leader, range, keyspace).request;
    request.keys.reserve(keys);
    request.commands.reserve(keys);
  }
  parts_[index].request.keys.push_back(key);
  parts_[index].request.commands.push_back(command);
  part_of_key_.push_back(static_cast<uint32_t>(index));
}

// Without contested keys, the largest part of another node comes last. That saves a request, because this node
// validates its own part without one.
bool ReadPlan::choose_last_part(NodeId self, const ContestedKeys& contested, Instant now) {
  if (parts_.size() == 1) return true;
  std::tuple<ContestedKeys::Heat, bool, size_t> best;
  size_t hot_parts = 0;
  for (size_t i = 0; i < parts_.size(); ++i) {
    ContestedKeys::Heat heat;
    for (const std::string_view key : parts_[i].request.keys) heat = std::max(heat, contested.heat_of(key));
    hot_parts += heat.is_hot(now) ? 1 : 0;
    if (const std::tuple rank{heat, parts_[i].node != self, parts_[i].request.keys.size()}; rank > best) {
      best = rank;
      last_ = i;
    }
  }
  return hot_parts <= 1;
}

std::vector<std::string> ReadPlan::make_replies() const {
  constexpr size_t kHeadBytes = 16;
  std::vector<std::string_view> values;
  values.reserve(parts_.size());
  size_t bytes = 0;
  for (const Part& part : parts_) bytes += values.emplace_back(part.answer.values).size();
  std::vector<std::string> replies(commands_.size());
  auto part = part_of_key_.begin();
  for (size_t i = 0; i < commands_.size(); ++i) {
    const auto [command, keys] = commands_[i];
    RespWriter reply(replies[i], 2);
    if (command == KeyCommand::kMget) {
      replies[i].reserve(kHeadBytes + bytes / commands_.size());
      reply.array(keys);
    }
    int64_t found = 0;
    for (size_t left = keys; left > 0; --left) {
      if (!take_value(command, values[*part++], replies[i], found)) return {};
    }
    if (!returns_value(command)) reply.integer(found);
  }
  if (!std::ranges::all_of(values, &std::string_view::empty)) return {};
  return replies;
}

}  // namespace cairn::server
