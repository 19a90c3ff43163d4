// The features of each cluster level, from which the table of docs/reference/levels.md is made.
#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "server/cli/reference_tables.h"
#include "server/commands/rows/level.h"

namespace cairn::server {
namespace {
struct GatedFeature {
  uint32_t level = 0;
  std::string_view text;  // It is Markdown, with links from docs/operating.
};

constexpr auto kGatedFeatures = std::to_array<GatedFeature>({
    {kLoadsLevel,
     "restores and imports [answer LOADING](../operating/backups.md#what-clients-see), and are undone if they fail"},
    {kReportedRoomLevel, "nodes report their disk space at once, so that leaders admit writes by it"},
    {kWitnessLevel, "a majority [confirms reads](../using/consistency.md#reads-and-clocks) with fewer messages"},
    {kIndexRepairsLevel,
     "local indexes take documents with long keys, many terms or large values, and count hits without reading them"},
    {kStandbyMetadataLevel, "a standby zone gets no data ahead of its metadata"},
    {kLastingTokensLevel,
     "a range remembers through restarts for how long it was down, and keeps its tokens that much longer"},
    {kStoredReceiptsLevel, "the outcome of a write in doubt is found after restarts, snapshots and merges"},
    {kPipelineRunsLevel, "pipelines over several ranges share commits, and their GETs take no locks"},
    {kListingIntentsLevel, "a writing script that has listed keys holds up writes to their ranges until it commits"},
    {kStagedEffectsLevel, "RENAME and COPY bring collections above 40 MiB or 500,000 rows into another range"},
    {kStoredSettingsLevel, "[cluster settings](../operating/configuration.md#change-a-running-cluster) are stored"},
    {kScriptReadsLevel, "client-side caching tracks the keys that a script reads without declaring them"},
    {kGeneratedSecretLevel, "a password also closes the peer port of nodes without `peer.secret`"},
    {kClusterPauseLevel, "CLIENT PAUSE pauses the cluster"},
    {kMessageLossLevel,
     "a failover closes the subscribers that [may have missed a message](../using/messages.md#lost-messages)"},
    {kPrimaryZoneLevel, "keyspaces follow the cluster's [primary zone](../operating/two-data-centers.md)"},
    {kWholeScansLevel, "[SCAN](../using/clients.md#scan) misses no key when slots move or a keyspace is converted"},
    {kExactExportsLevel, "exports for Redis 8.8 and Valkey 9"},
    {kRuleUpkeepLevel,
     "prefix rules can be [confirmed](../using/keyspaces.md#confirm-old-prefix-rules) and moved back, and keyspaces "
     "[renumbered](../using/keyspaces.md#renumber-a-keyspace); exports put the keys of prefix rules into database 0; "
     "backups run while keys are copied"},
    {kOutgrownKeyspacesLevel, "a small keyspace merges when a transaction is too large for several ranges"},
    {kDatabaseZeroLevel, "listings, FLUSHDB and transactions of database 0 cover the keys behind prefix rules"},
    {kRowGroupsLevel, "sets and sorted sets that are created whole take far fewer rows"},
});
static_assert(std::ranges::is_sorted(kGatedFeatures, {}, &GatedFeature::level));
static_assert(kGatedFeatures.back().level == kBuildLevel);
}  // namespace

std::string level_table() {
  std::string table = "| level | brings |\n| --- | --- |\n";
  for (uint32_t level = kOldestLevel + 1; level <= kBuildLevel; ++level) {
    std::string texts;
    for (const GatedFeature& feature : kGatedFeatures) {
      if (feature.level == level) texts.append(texts.empty() ? "" : "; ").append(feature.text);
    }
    table += fmt::format("| {} | {} |\n", level, texts);
  }
  return table;
}

}  // namespace cairn::server
