// All commands in one table, made of those of the families: dispatch, COMMAND and docs/reference/commands.md use it.
#include <algorithm>
#include <array>
#include <numeric>

#include "base/codec.h"
#include "server/commands/bitmap/bitmap_commands.h"
#include "server/commands/bloom/bloom_commands.h"
#include "server/commands/command.h"
#include "server/commands/generic/generic_commands.h"
#include "server/commands/generic/value_commands.h"
#include "server/commands/geo/geo_commands.h"
#include "server/commands/hash/hash_commands.h"
#include "server/commands/hash/hash_expiry_commands.h"
#include "server/commands/hyperloglog/hyperloglog_commands.h"
#include "server/commands/import.h"
#include "server/commands/index/index_commands.h"
#include "server/commands/json/json_commands.h"
#include "server/commands/list/list_commands.h"
#include "server/commands/messages/message_commands.h"
#include "server/commands/once.h"
#include "server/commands/scripting/script_call.h"
#include "server/commands/scripting/script_commands.h"
#include "server/commands/series/search/search_commands.h"
#include "server/commands/series/series_commands.h"
#include "server/commands/session_commands.h"
#include "server/commands/set/set_commands.h"
#include "server/commands/sorted_set/sorted_set_commands.h"
#include "server/commands/stream/stream_commands.h"
#include "server/commands/string/string_commands.h"
#include "server/commands/trace.h"

namespace cairn::server {
namespace {

struct CommandFamily {
  std::string_view group;
  std::span<const CommandSpec> commands;
};
constexpr auto kFamilies = std::to_array<CommandFamily>({
    {"string", kStringCommands},
    {"bitmap", kBitmapCommands},
    {"hash", kHashCommands},
    {"list", kListCommands},
    {"set", kSetCommands},
    {"sorted-set", kSortedSetCommands},
    {"stream", kStreamCommands},
    {"geo", kGeoCommands},
    {"hyperloglog", kHyperloglogCommands},
    {"hash", kHashExpiryCommands},
    {"generic", kValueCommands},
    {"pubsub", kMessageCommands},
    {"server", kMonitorCommands},
    {"server", kMigrationCommands},
    {"server", kExportCommands},
    {"scripting", kScriptCommands},
    {"generic", kOrderedCommands},
    {"connection", kConsistencyCommands},
    {"connection", kOnceCommands},
    {"connection", kTraceCommands},
    {"generic", kSettleCommands},
    {"server", kImportCommands},
    {"string", kSiblingCommands},
    {"timeseries", kSeriesCommands},
    {"timeseries", kSearchCommands},
    {"search", kIndexCommands},
    {"json", json::kCommands},
    {"bf", bloom::kCommands},
    {"generic", kWaitCommands},
    {"generic", kGenericCommands},
    {"connection", kConnectionCommands},
    {"server", kServerCommands},
    {"cluster", kClusterCommands},
    {"transactions", kTransactionsCommands},
});

// Sorted by name.
constexpr auto kCommands = [] {
  constexpr auto kAdd = [](size_t sum, const CommandFamily& family) { return sum + family.commands.size(); };
  std::array<CommandSpec, std::accumulate(kFamilies.begin(), kFamilies.end(), size_t{0}, kAdd)> all{};
  size_t count = 0;
  for (const auto& [group, commands] : kFamilies) {
    for (const CommandSpec& spec : commands) {
      all[count] = spec;
      if (spec.movable_keys.kind != MovableKeys::Kind::kNone) all[count].flags |= kMovableKeys;
      all[count++].group = group;
    }
  }
  std::ranges::sort(all, {}, &CommandSpec::name);
  return all;
}();

template <class Word>
constexpr uint64_t load(const char* at) {
  if (!std::is_constant_evaluated()) return get_fixed<Word>(at);
  uint64_t value = 0;
  for (size_t i = 0; i < sizeof(Word); ++i) value |= uint64_t{static_cast<uint8_t>(at[i])} << (8 * i);
  return value;
}

constexpr uint64_t to_upper_each(uint64_t bytes) {
  constexpr uint64_t kEach = 0x0101010101010101;
  const uint64_t low = bytes & 0x7F * kEach;
  const uint64_t letters = (low + (0x80 - 'a') * kEach) & ~(low + (0x7F - 'z') * kEach) & ~bytes & 0x80 * kEach;
  return bytes ^ letters >> 2;
}

// Both ends of a name in upper case. With its size they tell it from all others, unless it is longer than both.
struct NameEnds {
  uint64_t front = 0, back = 0;
  size_t size = 0;

  constexpr NameEnds() = default;
  constexpr explicit NameEnds(std::string_view name) : size(name.size()) {
    const char* at = name.data();
    if (size >= 8) {
      front = to_upper_each(load<uint64_t>(at));
      back = to_upper_each(load<uint64_t>(at + size - 8));
    } else if (size >= 4) {
      front = to_upper_each(load<uint32_t>(at) | load<uint32_t>(at + size - 4) << 32);
    } else {
      front = to_upper_each(load<uint8_t>(at) | load<uint8_t>(at + size / 2) << 8 | load<uint8_t>(at + size - 1) << 16);
    }
  }
  constexpr size_t bucket() const {
    return (front ^ (back * 0x9E3779B97F4A7C15ull) ^ size) * 0xD6E8FEB86659FD93ull >> 54;
  }
  bool operator==(const NameEnds&) const = default;
};
constexpr size_t kBuckets = 1024;
constexpr auto kNameEnds = [] {
  std::array<NameEnds, kCommands.size()> all;
  for (size_t i = 0; i < all.size(); ++i) all[i] = NameEnds(kCommands[i].name);
  return all;
}();

// Bucket -> position in kCommands. Linear probing.
constexpr uint16_t kFree = 0xFFFF;
constexpr auto kIndex = [] {
  static_assert(kCommands.size() <= kBuckets / 2);
  std::array<uint16_t, kBuckets> index{};
  index.fill(kFree);
  for (size_t i = 0; i < kCommands.size(); ++i) {
    size_t bucket = kNameEnds[i].bucket();
    while (index[bucket] != kFree) bucket = (bucket + 1) % kBuckets;
    index[bucket] = static_cast<uint16_t>(i);
  }
  return index;
}();

}  // namespace

std::span<const CommandSpec> command_table() { return kCommands; }

[[gnu::flatten]] const CommandSpec* find_command(std::string_view name) {
  if (name.empty()) return nullptr;
  const NameEnds ends(name);
  for (size_t bucket = ends.bucket(); kIndex[bucket] != kFree; bucket = (bucket + 1) % kBuckets) {
    const CommandSpec& spec = kCommands[kIndex[bucket]];
    if (kNameEnds[kIndex[bucket]] == ends && (name.size() <= 16 || equals_ignoring_case(name, spec.name))) return &spec;
  }
  return nullptr;
}

const CommandSpec* find_queued_command(std::string_view name) {
  if (!is_internal(name)) return find_command(name);
  for (const CommandSpec* spec :
       {&kScriptCommand, &kScriptDeletingCommand, &kScriptReadingCommand, &kTokenCommand, &kImportStepCommand}) {
    if (spec->name == name) return spec;
  }
  return nullptr;
}

}  // namespace cairn::server
