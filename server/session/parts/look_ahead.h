// Names the keys of a pipeline's next commands to the sink, so that memory brings their rows side by side and not one
// after another. A wrong guess costs a little time and changes no reply.
#pragma once

#include <algorithm>
#include <array>

#include "server/resp/key_skimmer.h"
#include "server/session/parts/key_places.h"

namespace cairn::server {

class LookAhead {
 public:
  // Before a command runs that has `command_bytes` at the front of `input`.
  void before(std::string_view input, size_t command_bytes, const KeyPlaces& places, CommandSink& sink) {
    if (skimmed_ != 0 || input.size() == command_bytes) return;
    if (!places.by_slot_alone() || places.selection().database != 0) return;
    std::array<std::string_view, kCommands> keys;
    const SkimmedKeys skimmed = skim_keys(input, keys);
    skimmed_ = skimmed.bytes;
    if (skimmed.keys < 2) return;
    const auto found = std::span(keys).first(skimmed.keys);
    std::array<uint16_t, kCommands> slots{};
    std::ranges::transform(found, slots.begin(), [](std::string_view key) { return sharding::key_slot(key); });
    sink.expect(places.selection().keyspace, found, std::span(slots).first(skimmed.keys));
  }
  void consumed(size_t bytes) { skimmed_ -= std::min(skimmed_, bytes); }

 private:
  static constexpr size_t kCommands = 16;  // a core has about as many loads under way

  size_t skimmed_ = 0;  // bytes at the front of the input
};

}  // namespace cairn::server
