#include "server/replica/waiting/key_queues.h"

#include <algorithm>
#include <iterator>

#include "base/assert.h"
#include "base/plant.h"
#include "server/call/internal_commands.h"
#include "server/commands/databases.h"
#include "server/commands/keys.h"

namespace cairn::server {
namespace {
template <class Fn>
void for_each_held_key(const CommandCall& call, Fn fn) {
  for_each_key(*call.spec, call.argv, fn);
  if (call.spec == &kFlushGenerationCommand || is_database_swap_or_flush(*call.spec, call.argv)) fn(kDatabasesRow);
}
}  // namespace

bool KeyQueues::has_conflicting_command(const CommandCall& call) const {
  bool found = ordering_.contains(connection_of(call));
  for_each_held_key(call, [&](std::string_view key) { found = found || !is_key_free(key); });
  return found;
}

bool KeyQueues::is_key_free(std::string_view key) const {
  return !queues_.contains(key) &&
         std::ranges::none_of(many_, [&](const auto& many) { return many.second->contains(key); });
}

bool KeyQueues::is_queued_on_key(uint64_t id, std::string_view key) const {
  const Place& place = places_.at(id);
  return std::ranges::binary_search(place.keys, key, std::less<>()) || (place.many && place.many->contains(key));
}

bool KeyQueues::claim_additional_keys(uint64_t id, const KeyNames& keys, std::vector<uint64_t>& overtaken) {
  Place& place = places_.at(id);
  const size_t before = place.before;
  const auto overtake = [&](uint64_t later) {
    ++places_.at(later).before;
    overtaken.push_back(later);
  };
  std::vector<std::string> added;
  for (const std::string& key : keys) {
    if (is_queued_on_key(id, key)) continue;
    std::list<uint64_t>& queue = queues_[added.emplace_back(key)];
    const auto at = std::ranges::upper_bound(queue, id);
    if (at != queue.begin()) {
      ++place.before;
    } else if (at != queue.end()) {
      overtake(*at);
    }
    queue.insert(at, id);
    for (const auto& [other, many] : many_) {
      if (!many->contains(key)) continue;
      places_.at(std::min(id, other)).successors.push_back(std::max(id, other));
      other < id ? void(++place.before) : overtake(other);
    }
  }
  const auto middle = place.keys.insert(place.keys.end(), added.begin(), added.end());
  std::inplace_merge(place.keys.begin(), middle, place.keys.end());
  return place.before == before;
}

void KeyQueues::add(uint64_t id, const CommandCall& call) {
  CAIRN_ASSERT(places_.empty() || last_id_ < id);
  last_id_ = id;
  size_t count = 0;
  for_each_held_key(call, [&](std::string_view) { ++count; });
  Place place;
  const auto follow = [&](Place& earlier) {
    earlier.successors.push_back(id);
    ++place.before;
  };
  // The commands of a connection take effect in their order, whatever their keys.
  const Connection connection = connection_of(call);
  if (const auto last = ordering_.find(connection); last != ordering_.end()) follow(places_.at(last->second));
  if (connection.second != 0 && !CAIRN_PLANTED("pipeline-passes-waiting-command")) {
    ordering_[connection] = id;
    place.leads = connection;
  }
  if (count > keys_max_) {
    place.many = std::make_unique<KeySet>(count);
    const KeySet& many = *place.many;
    for_each_held_key(call, [&](std::string_view key) { place.many->add(key); });
    for (auto& [other, earlier] : places_) {
      if (earlier.many || std::ranges::any_of(earlier.keys, [&](const auto& key) { return many.contains(key); })) {
        follow(earlier);
      }
    }
    many_.emplace(id, &many);
  } else {
    for_each_held_key(call, [&](std::string_view key) { place.keys.emplace_back(key); });
    std::ranges::sort(place.keys);
    const auto same = std::ranges::unique(place.keys);
    place.keys.erase(same.begin(), same.end());
    for (const std::string& key : place.keys) {
      std::list<uint64_t>& queue = queues_[key];
      if (!queue.empty()) ++place.before;
      queue.push_back(id);
    }
    for (const auto& [other, many] : many_) {
      if (std::ranges::any_of(place.keys, [&](const auto& key) { return many->contains(key); })) {
        follow(places_.at(other));
      }
    }
  }
  places_.emplace(id, std::move(place));
}

void KeyQueues::wait_behind(uint64_t id, uint64_t earlier) {
  CAIRN_ASSERT(earlier < id);
  places_.at(earlier).successors.push_back(id);
  ++places_.at(id).before;
}

bool KeyQueues::is_first_in_all_queues(uint64_t id) const {
  const auto found = places_.find(id);
  return found != places_.end() && found->second.before == 0;
}

void KeyQueues::remove_and_collect_unblocked(uint64_t id, std::vector<uint64_t>& unblocked) {
  const auto found = places_.find(id);
  if (found == places_.end()) return;
  const Place place = std::move(found->second);
  places_.erase(found);
  const size_t first = unblocked.size();
  for (const std::string& key : place.keys) {
    const auto at = queues_.find(key);
    CAIRN_ASSERT(at != queues_.end());
    std::list<uint64_t>& queue = at->second;
    const bool front = queue.front() == id;
    // Search from the back, because cancelled commands are removed in reverse order.
    queue.erase(front ? queue.begin() : std::prev(std::find(queue.rbegin(), queue.rend(), id).base()));
    if (queue.empty()) {
      queues_.erase(at);
    } else if (front && --places_.at(queue.front()).before == 0) {
      unblocked.push_back(queue.front());
    }
  }
  many_.erase(id);
  if (const auto last = place.leads ? ordering_.find(*place.leads) : ordering_.end();
      last != ordering_.end() && last->second == id)
    ordering_.erase(last);
  for (const uint64_t successor : place.successors) {
    const auto later = places_.find(successor);
    CAIRN_ASSERT(later == places_.end() || later->second.before > 0);
    if (later != places_.end() && --later->second.before == 0) unblocked.push_back(successor);
  }
  std::sort(unblocked.begin() + static_cast<std::ptrdiff_t>(first), unblocked.end());
}

}  // namespace cairn::server
