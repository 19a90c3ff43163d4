// The level of a cluster says which rows, entries and commands every member can read. Each feature has its own
// constant, which is the first level that has it. server/cli/level_table.cc says what each feature is.
#pragma once

#include <cstdint>

namespace cairn::server {

inline constexpr uint32_t kFirstLevel = 2;  // Builds that name no level have this one.
inline constexpr uint32_t kCollectionsLevel = 3;
inline constexpr uint32_t kFieldExpiryLevel = 3;
inline constexpr uint32_t kValueCommandsLevel = 3;
inline constexpr uint32_t kScriptsLevel = 3;
inline constexpr uint32_t kMessagesLevel = 3;
inline constexpr uint32_t kMarkRowsLevel = 3;
inline constexpr uint32_t kRejoinLevel = 3;
inline constexpr uint32_t kOrdersLevel = 4;
inline constexpr uint32_t kKeyspacesLevel = 4;
inline constexpr uint32_t kDatabasesLevel = 4;
inline constexpr uint32_t kResumedSnapshotsLevel = 4;
inline constexpr uint32_t kProtocolsLevel = 5;
inline constexpr uint32_t kConsistencyLevel = 5;
inline constexpr uint32_t kValueExpiryLevel = 6;
inline constexpr uint32_t kRangeTimeLevel = 6;
inline constexpr uint32_t kSeriesLevel = 7;
inline constexpr uint32_t kRetentionLevel = 7;
inline constexpr uint32_t kLaterCommandsLevel = 8;
inline constexpr uint32_t kPendingIndexesLevel = 8;
inline constexpr uint32_t kJoinedNoticesLevel = 8;
inline constexpr uint32_t kClusterPortsLevel = 8;
inline constexpr uint32_t kWriteReceiptsLevel = 9;
inline constexpr uint32_t kCrossRangeLevel = 10;
inline constexpr uint32_t kTokensLevel = 10;
inline constexpr uint32_t kLazyKeyspacesLevel = 10;
inline constexpr uint32_t kIndexesLevel = 11;
inline constexpr uint32_t kCompoundShardingLevel = 11;
inline constexpr uint32_t kUsersLevel = 12;
inline constexpr uint32_t kTlsPortsLevel = 12;
inline constexpr uint32_t kCutsLevel = 13;
inline constexpr uint32_t kLiveImportsLevel = 13;
inline constexpr uint32_t kFencedRestoresLevel = 14;
inline constexpr uint32_t kSettleLevel = 14;
inline constexpr uint32_t kTypedExpiryLevel = 14;
inline constexpr uint32_t kUnreadableKeysLevel = 14;
inline constexpr uint32_t kForeignRulesLevel = 14;
inline constexpr uint32_t kSoleRangeLevel = 15;
inline constexpr uint32_t kScriptListingsLevel = 15;
inline constexpr uint32_t kScriptTimeLevel = 15;
inline constexpr uint32_t kKeyReservationsLevel = 15;
inline constexpr uint32_t kCrossingMergesLevel = 15;
inline constexpr uint32_t kRangesMinLevel = 15;
inline constexpr uint32_t kLentSlotsLevel = 15;
inline constexpr uint32_t kOneServerLevel = 15;
inline constexpr uint32_t kTokenOwnersLevel = 15;
inline constexpr uint32_t kXnackLevel = 15;
inline constexpr uint32_t kAggregateCountLevel = 15;
inline constexpr uint32_t kPolygonSearchLevel = 15;
inline constexpr uint32_t kEvictionLevel = 16;
inline constexpr uint32_t kRankedPagesLevel = 16;
inline constexpr uint32_t kTraceLevel = 17;
inline constexpr uint32_t kMachinesLevel = 18;
inline constexpr uint32_t kSentinelRulesLevel = 18;
inline constexpr uint32_t kRestingLinksLevel = 19;
inline constexpr uint32_t kPlainIndexesLevel = 19;
inline constexpr uint32_t kDocumentsLevel = 20;
inline constexpr uint32_t kDocumentIndexesLevel = 20;
inline constexpr uint32_t kSeriesOptionsLevel = 20;
inline constexpr uint32_t kModuleImportsLevel = 20;
inline constexpr uint32_t kRestoreInPartsLevel = 20;
inline constexpr uint32_t kUndoLevel = 21;
inline constexpr uint32_t kKeptBackupsLevel = 21;
inline constexpr uint32_t kNumberedFlushesLevel = 21;
inline constexpr uint32_t kPreparedMergesLevel = 22;
inline constexpr uint32_t kSortInExecLevel = 22;
inline constexpr uint32_t kIndexOptionsLevel = 22;
inline constexpr uint32_t kUndoneAlterLevel = 22;
inline constexpr uint32_t kKnnScoresLevel = 22;
inline constexpr uint32_t kNumpowbyLevel = 22;
inline constexpr uint32_t kForwardBatchesLevel = 23;
inline constexpr uint32_t kScriptNamesLevel = 23;
inline constexpr uint32_t kLeaderZonesLevel = 23;
inline constexpr uint32_t kLoadOriginsLevel = 23;
inline constexpr uint32_t kFeedsLevel = 23;
inline constexpr uint32_t kSnapshotCountsLevel = 23;
inline constexpr uint32_t kLiveUndoLevel = 24;
inline constexpr uint32_t kFeedGapsLevel = 24;
inline constexpr uint32_t kListedChunksLevel = 24;
inline constexpr uint32_t kNodeNamesLevel = 25;
inline constexpr uint32_t kSparseStringsLevel = 26;
inline constexpr uint32_t kPackedCollectionsLevel = 26;
inline constexpr uint32_t kSentinelMasterLevel = 27;
inline constexpr uint32_t kStreamClaimLevel = 27;
inline constexpr uint32_t kQueuedCommandsLevel = 27;
inline constexpr uint32_t kReplyOutcomesLevel = 27;
inline constexpr uint32_t kStoredFencesLevel = 28;
inline constexpr uint32_t kSectorStampsLevel = 28;
inline constexpr uint32_t kNodeTransactionsLevel = 29;
inline constexpr uint32_t kReplacedNodesLevel = 30;
inline constexpr uint32_t kRedisVersionLevel = 30;
inline constexpr uint32_t kSubexpiryCountsLevel = 30;
inline constexpr uint32_t kOverlayPatchesLevel = 30;
inline constexpr uint32_t kPackedPatchesLevel = 30;
inline constexpr uint32_t kIncompleteBackupsLevel = 31;
inline constexpr uint32_t kOpenNodesLevel = 32;
inline constexpr uint32_t kProtocolPoliciesLevel = 32;
inline constexpr uint32_t kStandbyZonesLevel = 32;
inline constexpr uint32_t kWindowExpiryLevel = 32;
inline constexpr uint32_t kMissingRangesLevel = 32;
inline constexpr uint32_t kCairnExportsLevel = 32;
inline constexpr uint32_t kKeyMovesLevel = 33;
inline constexpr uint32_t kRetainedCopiesLevel = 33;

inline constexpr uint32_t kBuildLevel = 33;  // This build knows all levels up to this one.

}  // namespace cairn::server
