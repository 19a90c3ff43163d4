// The level of a cluster says which rows, entries and commands every member can read. Each feature that the previous
// release lacks has its own constant, which server/cli/level_table.cc describes. The next release deletes them.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace cairn::server {

inline constexpr uint32_t kOldestLevel = 33;  // That of the previous release. No member is ever below it.

inline constexpr uint32_t kLoadsLevel = 34;
inline constexpr uint32_t kReportedRoomLevel = 34;
inline constexpr uint32_t kWitnessLevel = 34;
inline constexpr uint32_t kIndexRepairsLevel = 34;
inline constexpr uint32_t kStandbyMetadataLevel = 34;
inline constexpr uint32_t kLastingTokensLevel = 34;
inline constexpr uint32_t kStoredReceiptsLevel = 34;
inline constexpr uint32_t kStoredSettingsLevel = 34;
inline constexpr uint32_t kPipelineRunsLevel = 34;
inline constexpr uint32_t kListingIntentsLevel = 34;
inline constexpr uint32_t kStagedEffectsLevel = 34;
inline constexpr uint32_t kScriptReadsLevel = 34;
inline constexpr uint32_t kGeneratedSecretLevel = 34;
inline constexpr uint32_t kClusterPauseLevel = 34;
inline constexpr uint32_t kMessageLossLevel = 34;
inline constexpr uint32_t kPrimaryZoneLevel = 34;
inline constexpr uint32_t kWholeScansLevel = 34;
inline constexpr uint32_t kExactExportsLevel = 34;
inline constexpr uint32_t kRuleUpkeepLevel = 34;
inline constexpr uint32_t kOutgrownKeyspacesLevel = 34;
inline constexpr uint32_t kDatabaseZeroLevel = 34;
inline constexpr uint32_t kRowGroupsLevel = 34;

inline constexpr uint32_t kBuildLevel = 34;  // This build knows all levels up to this one.

// The importer of the previous release looks for these words in an error.
inline constexpr std::string_view kAvailableAfterUpgrade =
    "available when all nodes have run the new version for cluster.upgrade_delay";

// The message for a feature that the cluster's level does not have yet.
[[gnu::cold]] inline std::string level_too_low(std::string_view feature, uint32_t level) {
  return (std::string(feature) + " needs level " + std::to_string(level) + ", which is ")
      .append(kAvailableAfterUpgrade);
}
// The same message as the text of an error reply.
[[gnu::cold]] inline std::string needs_level(std::string_view feature, uint32_t level) {
  return "ERR " + level_too_low(feature, level);
}

}  // namespace cairn::server
