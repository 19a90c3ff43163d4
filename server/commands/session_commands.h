// The commands that are not about keys: of connections, nodes, the cluster and transactions. Sessions answer most of
// them.
#pragma once

#include <array>

#include "server/commands/command.h"

namespace cairn::server {

EvalStatus evaluate_flush(EvalContext& ctx, Argv argv);
EvalStatus evaluate_flushdb(EvalContext& ctx, Argv argv);
inline EvalStatus refuse_siblings(EvalContext& ctx, Argv /*argv*/) {
  ctx.reply.error("ERR this keyspace has one leader, so a key never has siblings");
  return EvalStatus::kDone;
}

// clang-format off
inline constexpr auto kConnectionCommands = std::to_array<CommandSpec>({
    {.name = "AUTH", .arity = -2, .flags = kNoScript | kLoading | kStale | kFast | kNoAuth | kAllowBusy, .categories = kAclFast | kAclConnection, .session = SessionCommand::kAuth,
     .arguments = "[username@6.0.0] password",
     .summary = "Authenticates the connection", .since = "1.0.0"},
    {.name = "CLIENT", .arity = -2, .flags = 0, .categories = kAclSlow, .session = SessionCommand::kClient,
     .summary = "Commands about client connections", .since = "2.4.0",
     .differs = "Only LIST, PAUSE, UNPAUSE, UNBLOCK, and KILL by USER or ID reach [other nodes](../using/clients.md#cluster-wide-commands)"},
    {.name = "ECHO", .arity = 2, .flags = kLoading | kStale | kFast, .categories = kAclFast | kAclConnection, .session = SessionCommand::kOther,
     .arguments = "message",
     .summary = "Returns its argument", .since = "1.0.0"},
    {.name = "HELLO", .arity = -1, .flags = kNoScript | kLoading | kStale | kFast | kNoAuth | kAllowBusy, .categories = kAclFast | kAclConnection, .session = SessionCommand::kHello,
     .arguments = "[arguments={protover:int [AUTH username_password={username password}] [SETNAME clientname]}]",
     .summary = "Chooses the protocol, authenticates and names the connection", .since = "6.0.0"},
    {.name = "PING", .arity = -1, .flags = kFast, .categories = kAclFast | kAclConnection, .session = SessionCommand::kPing,
     .tips = "request_policy:all_shards response_policy:all_succeeded", .arguments = "[message]",
     .summary = "Answers PONG or its argument", .since = "1.0.0"},
    {.name = "QUIT", .arity = -1, .flags = kNoScript | kLoading | kStale | kFast | kNoAuth | kAllowBusy, .categories = kAclFast | kAclConnection, .session = SessionCommand::kQuit,
     .summary = "Closes the connection after the replies so far", .since = "1.0.0"},
    {.name = "RESET", .arity = 1, .flags = kNoScript | kLoading | kStale | kFast | kNoAuth | kAllowBusy, .categories = kAclFast | kAclConnection, .session = SessionCommand::kReset,
     .summary = "Makes the connection as if it were new", .since = "6.2.0"},
    {.name = "SELECT", .arity = 2, .flags = kLoading | kStale | kFast, .categories = kAclFast | kAclConnection, .session = SessionCommand::kSelect,
     .arguments = "index:int",
     .summary = "Chooses a keyspace or a database", .since = "1.0.0",
     .differs = "[Keyspaces](../using/keyspaces.md)"},
});

inline constexpr auto kConsistencyCommands = std::to_array<CommandSpec>({
    {.name = "CAIRN.CONSISTENCY", .arity = -1, .flags = kNoScript | kFast | kNeedsRules, .categories = kAclFast | kAclConnection, .session = SessionCommand::kOther,
     .arguments = "[choice=(levels={level [write_level]}|ORDER order=(CONNECTION|KEY))]", .summary = "Chooses the consistency of this connection, or shows it", .since = "7.0.0",
     .differs = "Not in Redis. [Consistency](../using/consistency.md)"},
    {.name = "CAIRN.WITH", .arity = -3, .flags = kNoScript, .categories = kAclSlow | kAclConnection, .session = SessionCommand::kWith,
     .arguments = "level command [arg]...", .summary = "Runs one command with another consistency", .since = "7.0.0",
     .differs = "Not in Redis. [Consistency](../using/consistency.md)"},
});

inline constexpr auto kSiblingCommands = std::to_array<CommandSpec>({
    {.name = "CAIRN.SIBLINGS", .arity = 2, .flags = kReadOnly | kNoScript, .first_key = 1, .last_key = 1, .step = 1, .effect = MergeEffect::kShowSiblings, .needs = MergeNeeds::kNone, .categories = kAclRead | kAclString | kAclSlow,
     .place = CommandPlace::kRange, .evaluate = &refuse_siblings, .key_flags = "RO access", .arguments = "key:key",
     .summary = "Returns a context and the concurrent values of a string", .since = "7.0.0",
     .differs = "Not in Redis. [Siblings](../using/convergent.md#siblings)"},
    {.name = "CAIRN.RESOLVE", .arity = 4, .flags = kWrite | kDenyOom | kNoScript, .first_key = 1, .last_key = 1, .step = 1, .effect = MergeEffect::kResolve, .needs = MergeNeeds::kNone, .categories = kAclWrite | kAclString | kAclSlow,
     .place = CommandPlace::kRange, .evaluate = &refuse_siblings, .key_flags = "RW update", .arguments = "key:key context value",
     .summary = "Replaces the values of a context by one", .since = "7.0.0",
     .differs = "Not in Redis. [Siblings](../using/convergent.md#siblings)"},
});

inline constexpr auto kWaitCommands = std::to_array<CommandSpec>({
    {.name = "WAIT", .arity = 3, .flags = 0, .categories = kAclSlow | kAclConnection,
     .session = SessionCommand::kWait, .tips = "request_policy:all_shards response_policy:agg_min",
     .arguments = "numreplicas:int timeout:int", .summary = "Waits until followers have the writes of this connection",
     .since = "3.0.0"},
    {.name = "WAITAOF", .arity = 4, .flags = 0, .categories = kAclSlow | kAclConnection,
     .session = SessionCommand::kWait, .tips = "request_policy:all_shards response_policy:agg_min",
     .arguments = "numlocal:int numreplicas:int timeout:int",
     .summary = "Waits until disks have the writes of this connection", .since = "7.2.0"},
});

inline constexpr auto kServerCommands = std::to_array<CommandSpec>({
    {.name = "ACL", .arity = -2, .flags = 0, .categories = kAclSlow, .session = SessionCommand::kContainer,
     .summary = "Commands about users", .since = "6.0.0",
     .differs = "Users are replicated to all nodes. [Users](../operating/security.md#users-and-acls)"},
    {.name = "BGSAVE", .arity = -1, .flags = kAdmin | kNoScript | kNoAsyncLoading, .categories = kAclAdmin | kAclSlow | kAclDangerous, .session = SessionCommand::kOther,
     .arguments = "[SCHEDULE@3.2.2]", .summary = "Begins a backup", .since = "1.0.0",
     .differs = "A [backup](../operating/backups.md) of the whole cluster, to its first store"},
    {.name = "COMMAND", .arity = -1, .flags = kLoading | kStale, .categories = kAclSlow | kAclConnection, .session = SessionCommand::kContainer,
     .tips = "nondeterministic_output_order", .summary = "Describes the commands of this server", .since = "2.8.13"},
    {.name = "CONFIG", .arity = -2, .flags = 0, .categories = kAclSlow, .session = SessionCommand::kConfig,
     .summary = "Commands about server parameters", .since = "2.0.0",
     .differs = "SET [stores settings](../operating/configuration.md#change-a-running-cluster) for all nodes. The password is not "
                "shown. `maxmemory` and its policy belong to the [selected keyspace](../using/cache.md)"},
    {.name = "DBSIZE", .arity = 1, .flags = kReadOnly | kFast, .form = CommandForm::kKeyCount, .categories = kAclKeyspace | kAclRead | kAclFast,
     .place = CommandPlace::kEverywhere, .tips = "request_policy:all_shards response_policy:agg_sum",
     .summary = "Number of keys", .since = "1.0.0",
     .differs = "A [cluster client](../using/clients.md#cluster-clients) gets the share of this node"},
    {.name = "FLUSHALL", .arity = -1, .flags = kWrite | kFlushes, .form = CommandForm::kAllKeyspaces,
     .categories = kAclKeyspace | kAclWrite | kAclSlow | kAclDangerous, .place = CommandPlace::kEverywhere,
     .evaluate = &evaluate_flush, .tips = "request_policy:all_shards response_policy:all_succeeded",
     .arguments = "[async=(ASYNC@4.0.0|SYNC@6.2.0)]",
     .summary = "Deletes all keys", .since = "1.0.0",
     .differs = "Is not atomic across ranges. It replies when all ranges are empty"},
    {.name = "FLUSHDB", .arity = -1, .flags = kWrite | kFlushes,
     .categories = kAclKeyspace | kAclWrite | kAclSlow | kAclDangerous, .place = CommandPlace::kEverywhere,
     .evaluate = &evaluate_flushdb, .tips = "request_policy:all_shards response_policy:all_succeeded",
     .arguments = "[async=(ASYNC@4.0.0|SYNC@6.2.0)]",
     .summary = "Deletes the keys of the selected keyspace or database", .since = "1.0.0",
     .differs = "As FLUSHALL, but only for the selected keyspace or database"},
    {.name = "HOTKEYS", .arity = -2, .flags = 0, .categories = kAclSlow, .session = SessionCommand::kContainer,
     .summary = "Commands about the busiest keys", .since = "8.6.0",
     .differs = "As in Valkey, but always on and for the whole cluster. [Hot keys](../operating/hot-keys.md#hot-keys)"},
    {.name = "INFO", .arity = -1, .flags = kLoading | kStale, .categories = kAclSlow | kAclDangerous, .session = SessionCommand::kOther,
     .tips = "nondeterministic_output request_policy:all_shards response_policy:special", .arguments = "[section]...",
     .summary = "Facts and counters of this server", .since = "1.0.0",
     .differs = "The sections of Redis, then those of Cairn"},
    {.name = "LASTSAVE", .arity = 1, .flags = kLoading | kStale | kFast | kNeedsNode, .categories = kAclAdmin | kAclFast | kAclDangerous, .session = SessionCommand::kOther,
     .tips = "nondeterministic_output", .summary = "The time of the newest backup", .since = "1.0.0",
     .differs = "The time of the latest backup, or 0. It needs a [store](../operating/backups.md)"},
    {.name = "LATENCY", .arity = -2, .flags = 0, .categories = kAclSlow, .session = SessionCommand::kContainer,
     .summary = "Commands about how long commands take", .since = "2.8.13",
     .differs = "The events are `command`, `fast-command` and `commit`. [Times](#times)"},
    {.name = "LOLWUT", .arity = -1, .flags = kReadOnly | kFast, .categories = kAclRead | kAclFast, .session = SessionCommand::kOther,
     .arguments = "[VERSION version:int]",
     .summary = "Draws something and tells the version", .since = "5.0.0"},
    {.name = "MEMORY", .arity = -2, .flags = 0, .categories = kAclSlow, .session = SessionCommand::kContainer,
     .summary = "Commands about memory", .since = "4.0.0"},
    {.name = "MODULE", .arity = -2, .flags = 0, .categories = kAclSlow, .session = SessionCommand::kContainer,
     .summary = "Commands about modules", .since = "4.0.0",
     .differs = "Lists the built-in [time series](../using/time-series.md); loads no modules"},
    {.name = "ROLE", .arity = 1, .flags = kNoScript | kLoading | kStale | kFast, .categories = kAclAdmin | kAclFast | kAclDangerous, .session = SessionCommand::kOther,
     .summary = "The role of this node", .since = "2.8.12",
     .differs = "Every node is a master without replicas"},
    {.name = "SAVE", .arity = 1, .flags = kAdmin | kNoScript | kNoAsyncLoading | kNoMulti, .categories = kAclAdmin | kAclSlow | kAclDangerous, .session = SessionCommand::kOther,
     .summary = "Makes a backup, and waits for it", .since = "1.0.0",
     .differs = "As BGSAVE. Only this connection waits"},
    {.name = "SENTINEL", .arity = -2, .flags = 0, .categories = kAclSlow, .session = SessionCommand::kContainer,
     .summary = "Commands by which Sentinel clients find a node", .since = "2.8.4",
     .differs = "Every node answers as a sentinel, and all name the same healthy node as the master. [Sentinel](../using/clients.md#sentinel)"},
    {.name = "SLOWLOG", .arity = -2, .flags = 0, .categories = kAclSlow, .session = SessionCommand::kContainer,
     .summary = "Commands about the log of slow commands", .since = "2.2.12",
     .differs = "Commands that came through this node. An EXEC shows what it ran. [Times](#times)"},
    {.name = "SWAPDB", .arity = 3, .flags = kWrite | kFast | kFlushes | kAuditsAll, .categories = kAclKeyspace | kAclWrite | kAclFast | kAclDangerous, .session = SessionCommand::kSwapdb,
     .arguments = "index1:int index2:int",
     .summary = "Exchanges two databases", .since = "4.0.0",
     .differs = "Needs [databases](../using/keyspaces.md#databases)"},
    {.name = "TIME", .arity = 1, .flags = kLoading | kStale | kFast, .categories = kAclFast, .session = SessionCommand::kOther,
     .tips = "nondeterministic_output", .summary = "Time of this server", .since = "2.6.0"},
});

inline constexpr auto kExportCommands = std::to_array<CommandSpec>({
    {.name = "REPLCONF", .arity = -1, .flags = kAdmin | kNoScript | kLoading | kStale | kAllowBusy | kNeedsNode, .categories = kAclAdmin | kAclSlow | kAclDangerous, .session = SessionCommand::kOther,
     .summary = "Chooses the file that SYNC sends", .since = "3.0.0",
     .differs = "Only the options of `redis-cli --rdb`. [Export to Redis](../operating/migration.md#export-to-redis)"},
    {.name = "SYNC", .arity = 1, .flags = kAdmin | kNoScript | kNoAsyncLoading | kNoMulti | kListens | kExports, .categories = kAclAdmin | kAclSlow | kAclDangerous, .session = SessionCommand::kOther,
     .summary = "Sends one moment of the whole cluster as an RDB file", .since = "1.0.0",
     .differs = "No stream of writes follows. [Export to Redis](../operating/migration.md#export-to-redis)"},
});

inline constexpr auto kClusterCommands = std::to_array<CommandSpec>({
    {.name = "ASKING", .arity = 1, .flags = kFast, .categories = kAclFast | kAclConnection, .session = SessionCommand::kOther,
     .summary = "Accepted for cluster clients; slots never move half-way here", .since = "3.0.0",
     .differs = "Is never needed, because Cairn sends no ASK redirections"},
    {.name = "CLUSTER", .arity = -2, .flags = 0, .categories = kAclSlow, .session = SessionCommand::kContainer,
     .summary = "Commands about the cluster and its slots", .since = "3.0.0",
     .differs = "Every node is a master. ADDSLOTS, REPLICATE, RESET, SETSLOT and the "
                "like are refused: the cluster does this itself. With `cluster.sharding: whole` CLUSTER is an "
                "error, as in a standalone Redis"},
    {.name = "CLUSTERSCAN", .arity = -2, .flags = kReadOnly, .form = CommandForm::kClusterScan, .categories = kAclKeyspace | kAclRead | kAclSlow, .place = CommandPlace::kWalk,
     .tips = "nondeterministic_output", .arguments = "cursor [MATCH pattern:pattern] [COUNT count:int] [TYPE type] [SLOT slot:int]",
     .summary = "Keys of the whole cluster, a part with each call", .since = "9.1.0",
     .differs = "Not in Redis; Valkey has it. [SCAN](../using/clients.md#scan)"},
    {.name = "READONLY", .arity = 1, .flags = kLoading | kStale | kFast, .categories = kAclFast | kAclConnection, .session = SessionCommand::kOther,
     .summary = "Reads of this connection may be answered by followers", .since = "3.0.0",
     .differs = "[Reads from followers](../using/clients.md#read-from-replicas). Answers OK in every "
                "mode"},
    {.name = "READWRITE", .arity = 1, .flags = kLoading | kStale | kFast, .categories = kAclFast | kAclConnection, .session = SessionCommand::kOther,
     .summary = "Takes READONLY back", .since = "3.0.0",
     .differs = "Answers OK in every mode"},
});

inline constexpr auto kTransactionsCommands = std::to_array<CommandSpec>({
    {.name = "DISCARD", .arity = 1, .flags = kNoScript | kLoading | kStale | kFast | kAllowBusy, .categories = kAclFast | kAclTransaction, .session = SessionCommand::kDiscard,
     .summary = "Forgets the queued commands", .since = "2.0.0"},
    {.name = "EXEC", .arity = 1, .flags = kNoScript | kLoading | kStale | kSkipSlowlog, .categories = kAclSlow | kAclTransaction, .session = SessionCommand::kExec,
     .summary = "Runs the queued commands as one", .since = "1.2.0",
     .differs = "[Transactions](../using/scripts.md#multi-and-watch)"},
    {.name = "MULTI", .arity = 1, .flags = kNoScript | kLoading | kStale | kFast | kAllowBusy, .categories = kAclFast | kAclTransaction, .session = SessionCommand::kMulti,
     .summary = "Begins a transaction: the commands that follow are queued", .since = "1.2.0",
     .differs = "[Transactions](../using/scripts.md#multi-and-watch)"},
    {.name = "UNWATCH", .arity = 1, .flags = kNoScript | kLoading | kStale | kFast | kAllowBusy, .categories = kAclFast | kAclTransaction, .session = SessionCommand::kOther,
     .summary = "Forgets the watched keys", .since = "2.2.0"},
    {.name = "WATCH", .arity = -2, .flags = kNoScript | kLoading | kStale | kFast | kAllowBusy | kNeedsNode, .first_key = 1, .last_key = -1, .step = 1,
     .categories = kAclFast | kAclTransaction, .session = SessionCommand::kWatch,
     .key_flags = "RO", .arguments = "key:key...",
     .summary = "Lets EXEC run only if the keys are unchanged by then", .since = "2.2.0",
     .differs = "[Transactions](../using/scripts.md#multi-and-watch)"},
});
// clang-format on

}  // namespace cairn::server
