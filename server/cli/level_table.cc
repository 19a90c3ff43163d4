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
    {kFirstLevel, "strings, hashes, transactions"},
    {kCollectionsLevel, "lists, sets, sorted sets, streams, positions and HyperLogLogs"},
    {kFieldExpiryLevel, "the expiry of fields"},
    {kValueCommandsLevel, "SORT, OBJECT, DUMP and RESTORE"},
    {kScriptsLevel, "scripts"},
    {kMessagesLevel, "messages, CLIENT TRACKING and MONITOR"},
    {kMarkRowsLevel, "SET need not read the old value in a new range"},
    {kRejoinLevel,
     "a node with `--bootstrap` and `--join` [comes back](../operating/troubleshooting.md#a-disk-or-node-is-lost) "
     "after the loss of its "
     "disk"},
    {kOrdersLevel,
     "[ranges](../design/replication.md#moves-splits-and-merges) that move, split and merge; the replacement of nodes"},
    {kKeyspacesLevel, "further [keyspaces](../using/keyspaces.md)"},
    {kDatabasesLevel, "databases in a cluster that is `whole`"},
    {kResumedSnapshotsLevel, "the transfer of a snapshot resumes after a lost connection"},
    {kProtocolsLevel,
     "other [protocols](../using/consistency.md#choose-a-protocol) than Raft, and "
     "[durabilities](../using/consistency.md)"},
    {kConsistencyLevel, "[consistency levels](../using/consistency.md)"},
    {kValueExpiryLevel,
     "each value of an eventually consistent key has [its own deadline](../using/convergent.md#expiry); below, the "
     "newest expiry decides for the whole key"},
    {kRangeTimeLevel, "a range's time [goes back](../operating/running.md#clocks) after wrong clocks"},
    {kSeriesLevel, "[time series](../using/time-series.md)"},
    {kRetentionLevel, "the retention of a keyspace"},
    {kLaterCommandsLevel,
     "the [commands and options](../using/data-types.md#from-redis-8-and-valkey-9) of Redis 8 and Valkey 9"},
    {kPendingIndexesLevel, "the indexes of [pending entries](../using/data-types.md#streams)"},
    {kJoinedNoticesLevel, "one invalidation between nodes names several keys"},
    {kClusterPortsLevel, "[cluster ports](../operating/upgrading.md#cluster-ports)"},
    {kWriteReceiptsLevel, "a write [gets its reply](../using/clients.md#when-a-leader-dies) although its leader dies"},
    {kCrossRangeLevel, "[any keys together](../using/scripts.md#multi-key-commands)"},
    {kTokensLevel, "CAIRN.ONCE"},
    {kLazyKeyspacesLevel, "[SELECT 1 to 15](../using/keyspaces.md#select-and-database-numbers) without preparation"},
    {kIndexesLevel, "[indexes](../using/search.md)"},
    {kCompoundShardingLevel, "the sharding `compound`"},
    {kUsersLevel, "stored [users](../operating/security.md#users-and-acls)"},
    {kTlsPortsLevel, "cluster clients are told the [ports for TLS](../operating/tls.md#cluster-clients)"},
    {kCutsLevel, "exports and backups"},
    {kLiveImportsLevel, "[imports](../operating/migration.md) of append-only files and live servers"},
    {kFencedRestoresLevel, "a [restore](../operating/backups.md#restore-a-cluster) is fenced and counted"},
    {kSettleLevel, "[CAIRN.SETTLE](../using/consistency.md#settling-a-token)"},
    {kTypedExpiryLevel,
     "the expiry of an eventually consistent key [belongs to its type](../using/convergent.md#expiry)"},
    {kUnreadableKeysLevel,
     "an export continues after [unreadable keys](../operating/migration.md#what-an-export-omits)"},
    {kForeignRulesLevel,
     "[rules of users](../operating/security.md#users-and-acls) may name commands that Cairn lacks"},
    {kSoleRangeLevel,
     "the leader of a [sole range](../design/transactions.md#single-range-keyspaces) runs any command"},
    {kScriptListingsLevel, "scripts [list keys](../using/scripts.md#keys-in-scripts) across ranges"},
    {kScriptTimeLevel, "TIME rises from one script to the next across ranges"},
    {kKeyReservationsLevel, "a client that is blocked across ranges keeps its turn at a key"},
    {kCrossingMergesLevel,
     "the planner [merges ranges](../operating/placement.md#splits-and-merges) whose commands cross slots"},
    {kRangesMinLevel,
     "an existing keyspace keeps the number of ranges that it began with as a "
     "[floor](../operating/placement.md#minimum-number-of-ranges), "
     "which `cairnd keyspace set NAME --ranges-min 1` lowers"},
    {kLentSlotsLevel, "a node without a range is [lent a slot](../operating/placement.md#rebalancing)"},
    {kOneServerLevel, "a plain client [sees one server](../using/clients.md#cluster-wide-commands)"},
    {kTokenOwnersLevel, "a token names its user"},
    {kXnackLevel, "XNACK"},
    {kAggregateCountLevel, "`AGGREGATE COUNT`"},
    {kPolygonSearchLevel, "`BYPOLYGON`"},
    {kEvictionLevel,
     "the [size limit](../using/cache.md) of a keyspace, eviction, and the uses of keys. A limit also counts the keys "
     "that older builds wrote"},
    {kRankedPagesLevel, "[queries](../using/search-queries.md) that fetch only the hits of their page"},
    {kTraceLevel,
     "[CAIRN.TRACE](../using/lab.md#trace-a-command): forwarded commands, log entries and eventually consistent "
     "requests name their trace, and nodes ask each other for its steps"},
    {kMachinesLevel,
     "nodes report [`cluster.machine`](../operating/placement.md#zones-and-machines), and the planner goes by it"},
    {kSentinelRulesLevel,
     "rules of users may name [SENTINEL](../using/clients.md#sentinel), which a new build answers at any level"},
    {kRestingLinksLevel,
     "in a cluster of more than ten nodes, [idle nodes](../limits.md#cluster-size) send fewer heartbeats and "
     "reports"},
    {kPlainIndexesLevel,
     "the [indexes of pending entries](../internals/formats/collections.md#streams) drop their counts, and the only "
     "consumer of a new group needs none"},
    {kDocumentsLevel,
     "[JSON documents](../using/data-types.md#json) and [Bloom filters](../using/data-types.md#bloom-filters)"},
    {kDocumentIndexesLevel,
     "[indexes](../using/search.md) of documents and vectors, with FILTER, aliases, FT.ALTER, cursors and the case "
     "folding of Unicode"},
    {kSeriesOptionsLevel, "options after LABELS and several aggregators in [TS commands](../using/time-series.md)"},
    {kModuleImportsLevel, "imports of documents, series and indexes"},
    {kRestoreInPartsLevel, "RESTORE of values in parts; restores of backups that were made at this level"},
    {kUndoLevel,
     "[`--before-flush` and `--replace`](../operating/backups.md#undo-a-mistake); restores of backups that were made "
     "at this level "
     "need a build that has it"},
    {kKeptBackupsLevel,
     "a schedule [keeps](../operating/backups.md#retention) the backup before a loss of keys, and counts and checksums "
     "the keys at most hourly"},
    {kNumberedFlushesLevel, "each range tells the flush of an import from that of a client"},
    {kPreparedMergesLevel,
     "ranges [prepare a merge](../design/replication.md#moves-splits-and-merges) while they serve"},
    {kSortInExecLevel, "the leader of a sole range runs an EXEC with a SORT"},
    {kIndexOptionsLevel,
     "FT.INFO gives back [all options](../using/search-queries.md#ftinfo) of a new index, and its paths may [compare "
     "several values](../using/data-types.md#json-paths)"},
    {kUndoneAlterLevel, "a [failed FT.ALTER](../using/search.md#build-change-and-drop-an-index) is undone"},
    {kKnnScoresLevel, "WITHSCORES with KNN"},
    {kNumpowbyLevel, "JSON.NUMPOWBY"},
    {kForwardBatchesLevel, "the forwarded commands of a turn share a frame"},
    {kScriptNamesLevel, "the text of a script travels once on a peer connection"},
    {kLeaderZonesLevel, "a keyspace may name the zones of its leaders"},
    {kLoadOriginsLevel, "leaders follow their clients"},
    {kFeedsLevel, "a keyspace may have a feed of changes"},
    {kSnapshotCountsLevel, "a snapshot carries its count of keys"},
    {kLiveUndoLevel,
     "a deleted keyspace can be restored while its clients keep running; the fence of a restore or an import also "
     "stops transactions across ranges that began before it"},
    {kFeedGapsLevel,
     "FLUSHDB, FLUSHALL and `--replace` write a `gap` into a [feed](../using/feeds.md) instead of being refused, and a "
     "feed that ends says so in its stream"},
    {kListedChunksLevel,
     "the [chunks](../design/storage.md#large-values) of an interrupted large write are deleted, also those that "
     "older builds left"},
    {kNodeNamesLevel, "nodes have [names](../operating/running.md#node-names)"},
    {kSparseStringsLevel, "bitmaps are sparse, and bit offsets reach 2^32 - 1"},
    {kPackedCollectionsLevel, "small collections are packed into one row"},
    {kSentinelMasterLevel, "all [sentinels](../using/clients.md#sentinel) name the same master"},
    {kStreamClaimLevel, "XREADGROUP CLAIM; HSETEX NX and XX"},
    {kQueuedCommandsLevel,
     "PUBSUB and blocking pops in scripts; KEYS, SCAN, DBSIZE, RANDOMKEY and MEMORY USAGE in MULTI; a transaction "
     "carries each script's text once"},
    {kReplyOutcomesLevel, "an error that a script returns is never taken for a failure of the cluster"},
    {kStoredFencesLevel,
     "replicas store the fence of a restore, so [`--replace`](../operating/backups.md#what---replace-does) loses no "
     "write that a node with outdated metadata acknowledges"},
    {kSectorStampsLevel,
     "a node notices [damage to the last writes](../internals/formats/log.md#sector-stamps) of its log"},
    {kNodeTransactionsLevel,
     "a transaction across ranges [runs on the node of its leaders](../design/transactions.md), and MGET and EXISTS "
     "read from other nodes without locks; the leaders of a keyspace may gather on one node"},
    {kReplacedNodesLevel,
     "[removing an unreachable node](../operating/running.md#remove-a-node) does not wait for its return, and its "
     "replacement can take its [name](../operating/running.md#node-names)"},
    {kRedisVersionLevel,
     "`CONFIG SET redis-version 7.4` selects the [Redis version](../using/clients.md#redis-version)"},
    {kSubexpiryCountsLevel, "`INFO keyspace` counts the hashes with expiring fields on all nodes"},
    {kOverlayPatchesLevel, "a string that is changed in place counts only once towards `maxmemory`"},
    {kPackedPatchesLevel,
     "a [bitmap](../using/data-types.md#bitmaps) above 32 MiB stores scattered bits in a few bytes each, and RESTORE "
     "accepts it"},
    {kIncompleteBackupsLevel,
     "backups [save what is available](../operating/backups.md#while-a-node-is-down) while a node is down, and a "
     "schedule can have a time of day"},
    {kOpenNodesLevel, "the cluster remembers which nodes have not confirmed that it requires a login"},
    {kWindowExpiryLevel, "`twcs` drops [expired keys](../operating/compaction.md#keys-with-a-ttl) as whole files"},
    {kMissingRangesLevel, "`--replace` needs `--allow-missing-ranges` for a backup that lacks ranges"},
    {kCairnExportsLevel, "`export --for cairn` writes all types"},
    {kProtocolPoliciesLevel,
     "Multi-Paxos and ZAB ranges split and merge, and eventually consistent keyspaces can use the ring"},
    {kStandbyZonesLevel, "a cluster of two zones can have a primary and a standby zone"},
    {kKeyMovesLevel, "keys can move into another keyspace while they are in use, and a keyspace can be converted"},
    {kRetainedCopiesLevel, "outdated copies are kept for a standby zone, and while their range has no quorum"},
    {kLoadsLevel,
     "restores and imports [answer LOADING](../operating/backups.md#what-clients-see), and are undone if they fail"},
    {kReportedRoomLevel, "nodes report their disk space at once, so that leaders admit writes by it"},
    {kIndexRepairsLevel, "local indexes take documents with long keys, many terms or large values"},
    {kStandbyMetadataLevel, "a standby zone gets no data ahead of its metadata"},
    {kLastingTokensLevel,
     "a range remembers through restarts for how long it was down, and keeps its tokens that much longer"},
});
static_assert(std::ranges::is_sorted(kGatedFeatures, {}, &GatedFeature::level));
static_assert(kGatedFeatures.back().level == kBuildLevel);
}  // namespace

std::string level_table() {
  std::string table = "| level | brings |\n| --- | --- |\n";
  for (uint32_t level = kFirstLevel; level <= kBuildLevel; ++level) {
    std::string texts;
    for (const GatedFeature& feature : kGatedFeatures) {
      if (feature.level == level) texts.append(texts.empty() ? "" : "; ").append(feature.text);
    }
    table += fmt::format("| {} | {} |\n", level, texts);
  }
  return table;
}

}  // namespace cairn::server
