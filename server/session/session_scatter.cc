// A command whose keys are in several slots becomes one command for each slot.
#include <algorithm>
#include <map>
#include <tuple>

#include "server/session/session.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {

constexpr size_t kScratchKeysKept = 4096;
constexpr size_t kKeysExpected = 128;  // more would push each other out of the processor's cache

// (slot << 32 | place) of all keys, in this order.
void sort_by_slot(const std::vector<uint16_t>& slots, std::vector<uint64_t>& order) {
  constexpr size_t kFewKeys = 2048;  // below it comparing takes less time than looking at all slots
  order.resize(slots.size());
  if (slots.size() < kFewKeys) {
    for (size_t i = 0; i < slots.size(); ++i) order[i] = static_cast<uint64_t>(slots[i]) << 32 | i;
    return std::sort(order.begin(), order.end());
  }
  std::vector<uint32_t> place(sharding::kSlots + 1);
  for (const uint16_t slot : slots) ++place[slot + 1u];
  for (size_t slot = 1; slot < place.size(); ++slot) place[slot] += place[slot - 1];
  for (size_t i = 0; i < slots.size(); ++i) order[place[slots[i]]++] = static_cast<uint64_t>(slots[i]) << 32 | i;
}

}  // namespace

bool Session::order_by_slot(Argv keys) {
  if (is_whole(selection().keyspace)) return false;
  slots_.clear();
  for (const std::string_view key : keys) slots_.push_back(sharding::key_slot(key));
  if (std::ranges::adjacent_find(slots_, std::not_equal_to()) == slots_.end()) return false;
  if (keys.size() <= kKeysExpected) sink_.expect(selection().keyspace, keys, slots_);
  sort_by_slot(slots_, order_);
  return true;
}

// The keys may be in several keyspaces. Each key of an ordered one is a part.
bool Session::order_by_place(Argv keys) {
  std::map<std::tuple<KeyspaceId, uint16_t, std::string_view>, uint64_t> parts;
  order_.clear();
  for (const std::string_view key : keys) {
    const KeyPlace place = place_of(key);
    const auto [part, fresh] = parts.try_emplace(
        {place.keyspace, is_whole(place.keyspace) ? 0 : place.slot, is_ordered(place.keyspace) ? key : ""},
        parts.size());
    if (fresh) places_.push_back(place);
    order_.push_back(part->second << 32 | order_.size());
  }
  std::ranges::sort(order_);
  return parts.size() > 1;
}

void Session::execute_scattered(const CommandSpec& spec, Argv argv) {
  const size_t keys = argv.size() - 1;
  const bool by_slot = hub_.keyspaces.rules.empty() && !is_ordered(selection().keyspace);
  places_.clear();
  if (keys == 1 || !(by_slot ? order_by_slot(argv.subspan(1)) : order_by_place(argv.subspan(1)))) {
    const KeyPlace first = place_of(argv[1]);
    if (redirected(spec, first)) return;
    const uint64_t sequence = replies_.open(bytes_of(argv));
    time_reply(spec, sequence);
    return hand_over(spec, argv, first, sequence);
  }
  part_of_key_.assign(keys, 0);
  uint32_t parts = 0;
  for (size_t i = 0; i < keys; ++i) {
    if (i > 0 && order_[i] >> 32 != order_[i - 1] >> 32) ++parts;
    part_of_key_[order_[i] & 0xFFFFFFFF] = parts;
  }
  ++parts;
  const uint64_t parent = replies_.open_scatter(spec, part_of_key_, parts, bytes_of(argv));
  time_reply(spec, parent);
  answered_later({&spec, nullptr, argv, nullptr}, parent);
  scattering_ = {.spec = &spec, .input = input_.view().data(), .parent = parent};
  hand_over_parts();
}

void Session::hand_over_parts() {
  constexpr uint32_t kPartsAtOnce = 32;  // between two looks at the clock
  const CommandSpec& spec = *scattering_.spec;
  const Argv argv = words();
  // The input may have moved; the words of an inline command are not in it.
  const char* input = input_.view().data();
  const bool in_input = argv[0].data() >= scattering_.input && argv[0].data() < scattering_.input + input_.size();
  const auto word = [&](size_t i) {
    return in_input ? std::string_view(input + (argv[i].data() - scattering_.input), argv[i].size()) : argv[i];
  };
  size_t& next = scattering_.next;
  while (next < order_.size()) {
    part_argv_.clear();
    part_argv_.push_back(word(0));
    const uint64_t part = order_[next] >> 32;
    while (next < order_.size() && order_[next] >> 32 == part) {
      part_argv_.push_back(word(1 + (order_[next++] & 0xFFFFFFFF)));
    }
    const KeyPlace place =
        places_.empty() ? KeyPlace(selection().keyspace, static_cast<uint16_t>(part)) : places_[part];
    hand_over(spec, part_argv_, place, scattering_.parent + 1 + scattering_.part, {});
    if (++scattering_.part % kPartsAtOnce != 0) continue;
    note_time();
    if (used_up() && next < order_.size()) return;
  }
  if (const size_t consumed = std::exchange(scattering_, {}).consumed; consumed > 0) {
    input_.consume(consumed);
    parser_.done();
    output_.set_aside();
  }
  if (order_.size() > kScratchKeysKept) {
    // An assigned {} would keep their memory.
    std::vector<uint64_t>().swap(order_);
    std::vector<uint16_t>().swap(slots_);
    std::vector<KeyPlace>().swap(places_);
    std::vector<uint32_t>().swap(part_of_key_);
    std::vector<std::string_view>().swap(part_argv_);
  }
}

}  // namespace cairn::server
