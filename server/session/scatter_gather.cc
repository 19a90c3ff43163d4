#include "server/session/scatter_gather.h"

#include <algorithm>
#include <map>
#include <tuple>

#include "sharding/slot.h"

namespace cairn::server {
namespace {

constexpr size_t kScratchKeysKept = 4096;
constexpr size_t kKeysExpected = 128;  // Prefetching more keys would evict the first ones from the CPU cache.

// Fills `order` with (slot << 32 | key index) for all keys, sorted.
void sort_by_slot(const std::vector<uint16_t>& slots, std::vector<uint64_t>& order) {
  constexpr size_t kFewKeys = 2048;  // For fewer keys, a comparison sort is faster than a pass over all slots.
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

bool ScatterGather::group_keys_by_slot(Argv keys) {
  const KeyspaceId keyspace = sender_.places().selection().keyspace;
  if (sender_.places().is_whole(keyspace)) return false;
  slots_.clear();
  for (const std::string_view key : keys) slots_.push_back(sharding::key_slot(key));
  if (std::ranges::adjacent_find(slots_, std::not_equal_to()) == slots_.end()) return false;
  if (keys.size() <= kKeysExpected) sink_.expect(keyspace, keys, slots_, true);
  sort_by_slot(slots_, order_);
  return true;
}

// Groups keys that may lie in several keyspaces. In an ordered keyspace, each key becomes its own part.
bool ScatterGather::group_keys_across_keyspaces(Argv keys) {
  std::map<std::tuple<KeyspaceId, uint16_t, std::string_view>, uint64_t> parts;
  order_.clear();
  for (const std::string_view key : keys) {
    const KeyPlace place = sender_.places().of(key);
    const auto [part, fresh] =
        parts.try_emplace({place.keyspace, sender_.places().is_whole(place.keyspace) ? 0 : place.slot,
                           is_ordered(place.keyspace) ? key : ""},
                          parts.size());
    if (fresh) places_.push_back(place);
    order_.push_back(part->second << 32 | order_.size());
  }
  std::ranges::sort(order_);
  return parts.size() > 1;
}

// A key may be followed by words that go with it. Where some are missing, one range answers the error.
Argv ScatterGather::keys_of_multi_key_command(const CommandSpec& spec, Argv argv) {
  const auto step = static_cast<size_t>(spec.step);
  if (step == 1) return argv.subspan(1);
  if ((argv.size() - 1) % step != 0) return argv.subspan(1, 1);
  part_argv_.clear();
  for (size_t at = 1; at < argv.size(); at += step) part_argv_.push_back(argv[at]);
  return part_argv_;
}

void ScatterGather::start_multi_key_command(const CommandSpec& spec, Argv argv, std::string_view input) {
  if (auto place = held_ ? std::exchange(held_, {}) : sender_.place_for_atomic_multi_key(spec, argv)) {
    const bool runs = sender_.choose_sole_range(*place, argv[1]) || sender_.set_cross_range_barrier_or_hold(spec, argv);
    runs ? sender_.send(spec, argv, *place, {{&spec, nullptr, argv}}) : void(held_ = place);
    return;
  }
  const KeyLocator& places = sender_.places();
  const Argv names = keys_of_multi_key_command(spec, argv);
  const size_t keys = names.size();
  const bool by_slot = places.by_slot_alone();
  places_.clear();
  if (keys == 1 || !(by_slot ? group_keys_by_slot(names) : group_keys_across_keyspaces(names))) {
    const KeyPlace first = places.of(argv[1]);
    if (!sender_.redirected(spec, first)) sender_.send(spec, argv, first, {{&spec, nullptr, argv}});
    return;
  }
  part_of_key_.assign(keys, 0);
  uint32_t parts = 0;
  for (size_t i = 0; i < keys; ++i) {
    if (i > 0 && order_[i] >> 32 != order_[i - 1] >> 32) ++parts;
    part_of_key_[order_[i] & 0xFFFFFFFF] = parts;
  }
  ++parts;
  const bool samples = (spec.flags & kTakesSamples) != 0;
  now_ = samples ? std::to_string(sink_.wall_us() / 1000) : "";
  parent_ = replies_.open_scatter(part_of_key_, parts, bytes_of(argv), samples, (spec.flags & kWrite) != 0);
  accounts_.time_reply(spec, places_.empty() ? sender_.places().selection().keyspace : places_.front().keyspace,
                       parent_);
  accounts_.answered_later({{&spec, nullptr, argv}}, replies_.trace(parent_));
  spec_ = &spec;
  input_ = input.data();
  next_ = part_ = 0;
  go_on(argv, input);
}

void ScatterGather::go_on(Argv argv, std::string_view input) {
  constexpr uint32_t kPartsAtOnce = 32;  // This many parts are sent between two checks of the time slice.
  const CommandSpec& spec = *spec_;
  const auto step = static_cast<size_t>(spec.step);
  // The input may have moved; the words of an inline command are not in it.
  const bool in_input = argv[0].data() >= input_ && argv[0].data() < input_ + input.size();
  const auto word = [&](size_t i) {
    return in_input ? std::string_view(input.data() + (argv[i].data() - input_), argv[i].size()) : argv[i];
  };
  while (next_ < order_.size()) {
    part_argv_.clear();
    part_argv_.push_back(word(0));
    const uint64_t part = order_[next_] >> 32;
    while (next_ < order_.size() && order_[next_] >> 32 == part) {
      const size_t key_at = 1 + step * (order_[next_++] & 0xFFFFFFFF);
      for (size_t i = 0; i < step; ++i) part_argv_.push_back(word(key_at + i));
      if (!now_.empty() && word(key_at + 1) == "*") part_argv_[part_argv_.size() - 2] = now_;
    }
    const KeyPlace place =
        places_.empty() ? KeyPlace(sender_.places().selection().keyspace, static_cast<uint16_t>(part)) : places_[part];
    sender_.hand_over(spec, part_argv_, place, parent_ + 1 + part_, {});
    if (++part_ % kPartsAtOnce != 0) continue;
    accounts_.note_time();
    if (accounts_.used_up() && next_ < order_.size()) return;
  }
  spec_ = nullptr;
  if (order_.size() > kScratchKeysKept) {
    // Swapping frees the vectors' memory, which assigning {} would keep.
    std::vector<uint64_t>().swap(order_);
    std::vector<uint16_t>().swap(slots_);
    std::vector<KeyPlace>().swap(places_);
    std::vector<uint32_t>().swap(part_of_key_);
    std::vector<std::string_view>().swap(part_argv_);
  }
}

}  // namespace cairn::server
