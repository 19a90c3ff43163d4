// The level of a cluster says which rows, entries and commands every member can read (docs/operating/upgrading.md).
#pragma once

#include <cstdint>

namespace cairn::server {

inline constexpr uint32_t kFirstLevel = 2;        // The feature level of builds that name none.
inline constexpr uint32_t kCollectionsLevel = 3;  // lists, sets, sorted sets, streams; scripts and messages
inline constexpr uint32_t kOrdersLevel = 4;       // ranges move, split and merge; nodes leave
inline constexpr uint32_t kProtocolsLevel = 5;    // other protocols than Raft, durability, consistency
inline constexpr uint32_t kCrossingsLevel = 6;    // expiry as a part of a convergent value; a range's time can go back
inline constexpr uint32_t kSeriesLevel = 7;       // time series; the retention of a keyspace
inline constexpr uint32_t kCostsLevel = 8;        // pending entries by consumer; commands of Redis 8; cluster ports
inline constexpr uint32_t kWriteReceiptsLevel = 9;  // Log entries carry receipts for forwarded writes.
inline constexpr uint32_t kCrossRangeLevel = 10;    // transactions across ranges
inline constexpr uint32_t kIndexesLevel = 11;       // secondary indexes; the sharding compound
inline constexpr uint32_t kUsersLevel = 12;         // stored users; the TLS ports of nodes
inline constexpr uint32_t kTransferLevel = 13;      // Continuous imports, consistent snapshots and backups.
inline constexpr uint32_t kSafetyLevel = 14;        // the formats that docs/operating/upgrading.md lists for it
// The leader of a keyspace's only range runs commands of any slots, and scripts may list keys.
inline constexpr uint32_t kSoleRangeLevel = 15;
// A keyspace may have a size limit and evict keys, and a query may ask for the ranks of its hits first.
inline constexpr uint32_t kEvictionLevel = 16;
inline constexpr uint32_t kTraceLevel = 17;  // Frames between nodes may name the trace of a command.
// Nodes report their machines, and their records keep them. The rules of a user may name SENTINEL.
inline constexpr uint32_t kMachinesLevel = 18;
inline constexpr uint32_t kManyNodesLevel = 19;  // Idle nodes of a large cluster send fewer heartbeats and reports.
// The indexes of a stream's pending entries keep no counts, and a group's only consumer has no index of its own.
inline constexpr uint32_t kPlainIndexesLevel = 19;
// JSON documents, Bloom filters, and indexes with the options that docs/operating/upgrading.md lists.
inline constexpr uint32_t kDocumentsLevel = 20;
// Flushes may wait for a backup, restores may replace keyspaces, and manifests say what the retention must keep.
inline constexpr uint32_t kUndoLevel = 21;
// Two ranges prepare before they freeze for a merge, and the leader of a sole range runs an EXEC with a SORT.
inline constexpr uint32_t kPreparedMergesLevel = 22;
// Indexes keep all options of FT.CREATE, and outlive a failed FT.ALTER. KNN takes WITHSCORES, and JSON.NUMPOWBY runs.
inline constexpr uint32_t kIndexOptionsLevel = 22;
inline constexpr uint32_t kBuildLevel = kIndexOptionsLevel;

}  // namespace cairn::server
