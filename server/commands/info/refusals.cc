#include "server/commands/info/refusals.h"

#include "server/commands/command.h"

namespace cairn::server {
namespace {

constexpr std::string_view kSlotsAreAssigned = "ERR slots are assigned by the cluster itself; see /v1/ranges";
constexpr std::string_view kNoRoles =
    "ERR every range elects its own leader; no node is a master or replica of another. Stopping a node with SIGTERM "
    "hands its leaderships to the others";
constexpr std::string_view kFollowsNobody =
    "ERR Cairn replicates each range by itself and follows no other server; to bring data in, run `cairnd import` "
    "with an RDB file";
constexpr std::string_view kFeedsNobody =
    "ERR Cairn sends no replication stream; to copy data out, run `cairnd export` or `redis-cli --rdb`";
// An OK would make a backup tool copy a file that does not exist.
constexpr std::string_view kNoDumpFile =
    "ERR Cairn writes no append-only file, and every acknowledged write is on disk already; to back up, run `cairnd "
    "backup create`";
constexpr std::string_view kNoModules = "ERR Cairn loads no modules; use EVAL or FUNCTION LOAD for logic in the server";
constexpr std::string_view kNoSketchTools =
    "ERR Cairn has no debugging commands for HyperLogLog; GET returns a sketch in the format of Redis";
constexpr std::string_view kWatchesItself =
    "ERR a Cairn node is a sentinel only of its own cluster, and has no such settings; cluster.sentinel_names has the "
    "names of the master";
constexpr std::string_view kNoFailover =
    "ERR every node takes writes, so there is no failover; `cairnd node drain` sends Sentinel clients to other nodes";
constexpr std::string_view kNoSentinelState =
    "ERR Cairn's nodes do not vote or run scripts as sentinels do; `cairnd status` and /readyz tell their health";

constexpr std::string_view kAlwaysSampling =
    "ERR Cairn samples keys all the time, so HOTKEYS GET needs no other subcommand; it covers the last 10 seconds";
constexpr std::string_view kNoDictionaries = "ERR Cairn does not support suggestions, synonyms and spelling";
constexpr std::string_view kOwnFilters =
    "ERR Cairn's Bloom filters have other bits than those of RedisBloom; DUMP and RESTORE copy one between Cairn "
    "clusters";

constexpr UnsupportedCommand kRefusals[] = {
    {"ACL", "LOAD", "ERR the cluster stores its users itself; to read an ACL file, run `cairnd acl import FILE`"},
    {"BF.LOADCHUNK", "", kOwnFilters},
    {"BF.SCANDUMP", "", kOwnFilters},
    {"BGREWRITEAOF", "", kNoDumpFile},
    {"CLUSTER", "ADDSLOTS", kSlotsAreAssigned},
    {"CLUSTER", "ADDSLOTSRANGE", kSlotsAreAssigned},
    {"CLUSTER", "BUMPEPOCH", kSlotsAreAssigned},
    {"CLUSTER", "DELSLOTS", kSlotsAreAssigned},
    {"CLUSTER", "DELSLOTSRANGE", kSlotsAreAssigned},
    {"CLUSTER", "FLUSHSLOTS", kSlotsAreAssigned},
    {"CLUSTER", "REPLICATE", kNoRoles},
    {"CLUSTER", "RESET", kSlotsAreAssigned},
    {"CLUSTER", "SAVECONFIG", "ERR the cluster keeps its configuration itself"},
    {"CLUSTER", "SET-CONFIG-EPOCH", kSlotsAreAssigned},
    {"CLUSTER", "SETSLOT", kSlotsAreAssigned},
    {"DEBUG", "", "ERR Cairn has no DEBUG; use OBJECT, MEMORY USAGE, INFO, `cairnd status` or the admin API"},
    {"FAILOVER", "", kNoRoles},
    {"FT.CONFIG", "", "ERR Cairn does not support FT.CONFIG; name the DIALECT in each query"},
    {"FT.DICTADD", "", kNoDictionaries},
    {"FT.DICTDEL", "", kNoDictionaries},
    {"FT.DICTDUMP", "", kNoDictionaries},
    {"FT.HYBRID", "", "ERR Cairn does not support FT.HYBRID; use KNN with a filter"},
    {"FT.SPELLCHECK", "", kNoDictionaries},
    {"FT.SUGADD", "", kNoDictionaries},
    {"FT.SUGDEL", "", kNoDictionaries},
    {"FT.SUGGET", "", kNoDictionaries},
    {"FT.SUGLEN", "", kNoDictionaries},
    {"FT.SYNDUMP", "", kNoDictionaries},
    {"FT.SYNUPDATE", "", kNoDictionaries},
    {"HOTKEYS", "RESET", kAlwaysSampling},
    {"HOTKEYS", "START", kAlwaysSampling},
    {"HOTKEYS", "STOP", kAlwaysSampling},
    {"MEMORY", "MALLOC-STATS", "ERR Cairn has no report of its allocator; INFO memory has the allocator's numbers"},
    {"MEMORY", "PURGE", "ERR a node gives memory back by itself after 10 s without use; INFO memory shows it"},
    {"MIGRATE", "", "ERR Cairn connects to no other server; use DUMP here, RESTORE there, and then DEL"},
    {"MODULE", "LOAD", kNoModules},
    {"MODULE", "LOADEX", kNoModules},
    {"MODULE", "UNLOAD", kNoModules},
    {"PFDEBUG", "", kNoSketchTools},
    {"PFSELFTEST", "", kNoSketchTools},
    {"PSYNC", "", kFeedsNobody},
    {"REPLICAOF", "", kFollowsNobody},
    {"SENTINEL", "CKQUORUM", kNoSentinelState},
    {"SENTINEL", "CONFIG", kWatchesItself},
    {"SENTINEL", "DEBUG", kWatchesItself},
    {"SENTINEL", "FAILOVER", kNoFailover},
    {"SENTINEL", "FLUSHCONFIG", kWatchesItself},
    {"SENTINEL", "INFO-CACHE", kNoSentinelState},
    {"SENTINEL", "IS-MASTER-DOWN-BY-ADDR", kNoSentinelState},
    {"SENTINEL", "MONITOR", kWatchesItself},
    {"SENTINEL", "PENDING-SCRIPTS", kNoSentinelState},
    {"SENTINEL", "REMOVE", kWatchesItself},
    {"SENTINEL", "RESET", kWatchesItself},
    {"SENTINEL", "SET", kWatchesItself},
    {"SENTINEL", "SIMULATE-FAILURE", kNoFailover},
    {"SHUTDOWN", "", "ERR a client cannot stop a node; send it SIGTERM, as `systemctl stop cairn` does"},
    {"SLAVEOF", "", kFollowsNobody},
};

}  // namespace

std::span<const UnsupportedCommand> unsupported_commands() { return kRefusals; }

std::optional<std::string_view> find_refusal(std::string_view command, std::string_view subcommand) {
  for (const UnsupportedCommand& refusal : kRefusals) {
    if (equals_ignoring_case(command, refusal.command) && equals_ignoring_case(subcommand, refusal.subcommand))
      return refusal.error;
  }
  return std::nullopt;
}

}  // namespace cairn::server
