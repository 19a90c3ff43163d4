// All commands in one table, made of those of the families: dispatch, COMMAND and docs/using/commands.md lean on it.
#include <algorithm>
#include <array>
#include <numeric>

#include "server/commands/bitmap/bitmap_commands.h"
#include "server/commands/command.h"
#include "server/commands/generic/generic_commands.h"
#include "server/commands/generic/value_commands.h"
#include "server/commands/geo/geo_commands.h"
#include "server/commands/hash/hash_commands.h"
#include "server/commands/hash/hash_expiry_commands.h"
#include "server/commands/hyperloglog/hyperloglog_commands.h"
#include "server/commands/import.h"
#include "server/commands/index/index_commands.h"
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

namespace cairn::server {
namespace {

struct Family {
  std::string_view group;
  std::span<const CommandSpec> commands;
  uint32_t level = kFirstLevel;
};
constexpr auto kFamilies = std::to_array<Family>({
    {"string", kStringCommands},
    {"bitmap", kBitmapCommands},
    {"hash", kHashCommands},
    {"list", kListCommands, kCollectionsLevel},
    {"set", kSetCommands, kCollectionsLevel},
    {"sorted-set", kSortedSetCommands, kCollectionsLevel},
    {"stream", kStreamCommands, kCollectionsLevel},
    {"geo", kGeoCommands, kCollectionsLevel},
    {"hyperloglog", kHyperloglogCommands, kCollectionsLevel},
    {"hash", kHashExpiryCommands, kCollectionsLevel},
    {"generic", kValueCommands, kCollectionsLevel},
    {"pubsub", kMessageCommands, kCollectionsLevel},
    {"server", kMonitorCommands, kCollectionsLevel},
    {"server", kMigrationCommands, kCollectionsLevel},
    {"server", kExportCommands, kTransferLevel},
    {"scripting", kScriptCommands, kCollectionsLevel},
    {"generic", kOrderedCommands, kOrdersLevel},
    {"connection", kConsistencyCommands, kProtocolsLevel},
    {"connection", kOnceCommands, kTogetherLevel},
    {"server", kImportCommands, kTransferLevel},
    {"string", kSiblingCommands, kProtocolsLevel},
    {"timeseries", kSeriesCommands, kSeriesLevel},
    {"timeseries", kSearchCommands, kSeriesLevel},
    {"search", kIndexCommands, kIndexesLevel},
    {"generic", kWaitCommands},
    {"generic", kGenericCommands},
    {"connection", kConnectionCommands},
    {"server", kServerCommands},
    {"cluster", kClusterCommands},
    {"transactions", kTransactionsCommands},
});

// Sorted by name.
constexpr auto kCommands = [] {
  constexpr auto kAdd = [](size_t sum, const Family& family) { return sum + family.commands.size(); };
  std::array<CommandSpec, std::accumulate(kFamilies.begin(), kFamilies.end(), size_t{0}, kAdd)> all{};
  size_t count = 0;
  for (const auto& [group, commands, level] : kFamilies) {
    for (const CommandSpec& spec : commands) {
      all[count] = spec;
      all[count].level = std::max(level, spec.level);
      if (spec.movable_keys.kind != MovableKeys::Kind::kNone) all[count].flags |= kMovableKeys;
      all[count++].group = group;
    }
  }
  std::ranges::sort(all, {}, &CommandSpec::name);
  return all;
}();

constexpr char to_upper(char c) { return c >= 'a' && c <= 'z' ? static_cast<char>(c - 32) : c; }

// Two overlapping halves of the name, with the bit that tells upper from lower case set: equal for names that
// differ only in case. Distinct names may collide; the table is probed and the name compared.
constexpr uint64_t load(const char* p, size_t n) {
  uint64_t value = 0;
  for (size_t i = 0; i < n; ++i) value |= static_cast<uint64_t>(static_cast<uint8_t>(p[i]) | 0x20) << (8 * i);
  return value;
}
constexpr size_t kNameMax = 20;
static_assert(std::ranges::all_of(kCommands, [](const CommandSpec& spec) { return spec.name.size() <= kNameMax; }));
constexpr size_t kBuckets = 1024;
constexpr size_t bucket_of(std::string_view name) {
  const char* p = name.data();
  const size_t n = name.size();
  uint64_t low = 0, high = 0;
  if (n >= 8) {
    low = load(p, 8);
    high = load(p + n - 8, 8);
  } else if (n >= 4) {
    low = load(p, 4);
    high = load(p + n - 4, 4);
  } else {
    low = load(p, n);
  }
  const uint64_t mixed = (low ^ (high * 0x9E3779B97F4A7C15ull) ^ n) * 0xD6E8FEB86659FD93ull;
  return static_cast<size_t>(mixed >> 54);
}

// Bucket -> position in kCommands. Linear probing.
constexpr uint16_t kFree = 0xFFFF;
constexpr auto kIndex = [] {
  static_assert(kCommands.size() <= kBuckets / 2);
  std::array<uint16_t, kBuckets> index{};
  index.fill(kFree);
  for (size_t i = 0; i < kCommands.size(); ++i) {
    size_t bucket = bucket_of(kCommands[i].name);
    while (index[bucket] != kFree) bucket = (bucket + 1) % kBuckets;
    index[bucket] = static_cast<uint16_t>(i);
  }
  return index;
}();

}  // namespace

std::span<const CommandSpec> command_table() { return kCommands; }

bool equals_ignoring_case(std::string_view text, std::string_view upper) {
  if (text.size() != upper.size()) return false;
  for (size_t i = 0; i < text.size(); ++i) {
    if (to_upper(text[i]) != upper[i]) return false;
  }
  return true;
}

const CommandSpec* find_command(std::string_view name) {
  if (name.empty() || name.size() > kNameMax) return nullptr;
  for (size_t bucket = bucket_of(name); kIndex[bucket] != kFree; bucket = (bucket + 1) % kBuckets) {
    const CommandSpec& spec = kCommands[kIndex[bucket]];
    if (equals_ignoring_case(name, spec.name)) return &spec;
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
