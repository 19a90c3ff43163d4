// The command table: the one source of dispatch, arity, key positions, ACL categories and COMMAND.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>

#include "base/ascii.h"
#include "base/metrics.h"
#include "server/commands/rows/row_view.h"
#include "server/resp/writer.h"

namespace cairn::server {

using Argv = std::span<const std::string_view>;  // argv[0] is the command name as sent

enum class EvalStatus : uint8_t {
  kDone,       // the reply was written (an error reply is also done; an error has no effects)
  kNeedsRows,  // rows are missing: drop what was written, fetch, run again
  kRefused,    // an error reply was written: drop what was written to rows
};

// What one evaluation has met of keys. It counts when the evaluation is done: one that has to wait for rows is
// repeated.
struct KeyLookups {
  uint32_t hits = 0;  // of keys that a command has asked for (asks_for_keys)
  uint32_t misses = 0;
  uint32_t expired = 0;  // keys that were due, and were deleted therefore
};
struct KeyLookupMetrics {
  Counter hits, misses, expired;
  void add(const KeyLookups& lookups) {
    if (lookups.hits != 0) hits.add_owned(lookups.hits);
    if (lookups.misses != 0) misses.add_owned(lookups.misses);
    if (lookups.expired != 0) expired.add_owned(lookups.expired);
  }
};

// One evaluation on the leader of the range that holds the keys.
struct EvalContext {
  RowView& rows;
  RespWriter& reply;
  KeyspaceId keyspace;
  uint16_t slot = 0;              // of all keys
  KeyLookups* lookups = nullptr;  // null: not counted
  bool asking = false;            // asks_for_keys() of the client's command
  uint8_t database = 0;           // see databases.h; `keyspace` is the id in its rows
  bool scripted = false;          // a script calls the command
};

// For a command that is meant for a range as it was. Who has sent it looks the ranges up again.
inline constexpr std::string_view kReshaped =
    "-TRYAGAIN the range has split or merged; the command was not applied\r\n";
inline constexpr std::string_view kRangeReshaped = kReshaped.substr(1, kReshaped.size() - 3);  // its text

// Where and how a command runs.
enum class CommandPlace : uint8_t {
  kConnection,  // on the connection's node, by the session: PING, HELLO, CLIENT, CLUSTER, INFO ...
  kRange,       // on the leader of its key's range, all keys in one slot
  kScatter,     // over several slots: split by slot, run as kRange each, replies merged (MGET, DEL, TS.MADD)
  kEverywhere,  // on every range: DBSIZE, FLUSHALL
  kWalk,        // on one range after another: SCAN, KEYS, RANDOMKEY, CAIRN.RANGE
  kScript,      // as kRange, after the session has found its text: EVAL, FCALL
  kHome,        // on the home of its channel: PUBLISH
};

// What tells apart commands that take the same way.
enum class CommandForm : uint8_t {
  kPlain,
  kGet,
  // These concern all keys of a keyspace, and FLUSHALL those of all keyspaces.
  kScan,
  kClusterScan,
  kKeys,
  kRandomKey,
  kKeyInterval,
  kKeyCount,
  kAllKeyspaces,
  kScriptBySha,
  kFunction,  // It waits until the node's libraries are those of the cluster.
};

enum CommandFlag : uint64_t {
  kWrite = 1u << 0,
  kReadOnly = 1u << 1,
  kDenyOom = 1u << 2,
  kFast = 1u << 3,
  kAdmin = 1u << 4,
  kNoAuth = 1u << 5,  // allowed before AUTH
  kLoading = 1u << 6,
  kStale = 1u << 7,
  kNoAsyncLoading = 1u << 8,  // only COMMAND looks at it
  kNoMulti = 1u << 9,
  kNoScript = 1u << 10,
  kAllowBusy = 1u << 11,
  kSkipSlowlog = 1u << 12,
  kBlocking = 1u << 13,
  kMovableKeys = 1u << 14,  // follows from CommandSpec::movable_keys
  kPubsub = 1u << 15,
  kSkipMonitor = 1u << 16,
  kNoMandatoryKeys = 1u << 17,
  kAsking = 1u << 18,  // only COMMAND looks at it: no slot is ever half-way here
  // COMMAND does not show these. While such a command waits in a range, later ones of its connection wait too.
  kRunsScripts = 1u << 19,    // it may use keys that it does not name
  kSendsMessages = 1u << 20,  // it may publish
  // COMMAND shows none of the rest either.
  kAsksForKeys = 1u << 21,  // It writes, and its keys count as hits and misses like those of a read.
  kWorksLong = 1u << 22,    // A few words may make it work for long.
  kNeedsRules = 1u << 23,   // It has no keys, and yet waits until the node knows the prefix rules.
  kNeedsNode = 1u << 24,    // A node that loads refuses it, although Redis allows it then.
  kListens = 1u << 25,      // The connection gets more than replies afterwards.
  kInRange = 1u << 26,      // The subcommand of a connection's command runs on the leader of a range.
  // These are for internal commands.
  kCarriesTransaction = 1u << 27,  // Its keys are the watched ones and those of its commands.
  kCarriesAttempt = 1u << 28,      // Its keys are those of the blocking command behind its ticket.
  kPlacedByArgument = 1u << 29,    // Its first argument finds the range of an ordered keyspace, and is no key.
  kForRange = 1u << 30,            // It is meant for a range, whatever its slot is.
  kForOneReplica = 1u << 31,       // It asks no quorum in a convergent range.
  // These are for time series.
  kFollowsRules = 1ull << 32,          // It may use the other key of a rule, which it does not name.
  kFollowsRulesIfLatest = 1ull << 33,  // The same with the word LATEST.
  kTakesSamples = 1ull << 34,          // A time and a value follow each key, and each has an answer of its own.
  kOfIndexes = 1ull << 36,             // It is an FT command of clients.
  kEndsWithMember = 1ull << 37,        // Without options, it looks its last word up in a set or a sorted set.
  // Rights, the audit log and imports go by these.
  kNamesChannels = 1ULL << 38,     // All its arguments are channels.
  kNamesPatterns = 1ULL << 39,     // All its arguments are patterns of channels.
  kExports = 1ULL << 40,           // It reads all keys of all databases.
  kMovesToDatabase = 1ULL << 41,   // Its second argument names a database.
  kCopiesToDatabase = 1ULL << 42,  // The word DB may name a database.
  kCompares = 1ULL << 43,          // With more arguments than its key, it tells of the value that it deletes.
  kFlushes = 1ULL << 44,           // It empties or swaps databases.
  kChangesUsers = 1ULL << 45,
  kChangesConfig = 1ULL << 46,
  kChangesCode = 1ULL << 47,  // It changes the libraries of functions, or loads a script.
  kActsPerKey = 1ULL << 48,   // What it does to one key does not depend on the others.
  // These tell which of its arguments are names without a secret, which the audit log may show.
  kAuditsFirst = 1ULL << 49,
  kAuditsEveryOther = 1ULL << 50,
  kAuditsAll = 1ULL << 51,
  // The cluster runs it for itself and for no client, so it does not count as load when ranges and leaders are placed.
  kUpkeep = 1ULL << 55,
  // The policies LRU and LFU count a command as a use of its keys, unless one of these says otherwise.
  kKeepsIdle = 1ULL << 60,    // It is no use of its keys.
  kTouches = 1ULL << 61,      // It is a use in spite of CLIENT NO-TOUCH.
  kRestoresUse = 1ULL << 62,  // Its options IDLETIME and FREQ tell how its key has been used.
};

// ACL categories beyond those that follow from flags and place. COMMAND lists them in the order of command_info.cc.
enum AclCategory : uint32_t {
  kAclKeyspace = 1u << 0,
  kAclRead = 1u << 1,
  kAclWrite = 1u << 2,
  kAclHash = 1u << 3,
  kAclString = 1u << 4,
  kAclAdmin = 1u << 5,
  kAclFast = 1u << 6,
  kAclSlow = 1u << 7,
  kAclDangerous = 1u << 8,
  kAclConnection = 1u << 9,
  kAclBitmap = 1u << 10,
  kAclTransaction = 1u << 11,
  kAclSet = 1u << 12,
  kAclSortedSet = 1u << 13,
  kAclList = 1u << 14,
  kAclStream = 1u << 15,
  kAclBlocking = 1u << 16,
  kAclHyperloglog = 1u << 17,
  kAclGeo = 1u << 18,
  kAclPubsub = 1u << 19,
  kAclScripting = 1u << 20,
  kAclTimeSeries = 1u << 21,
  kAclSearch = 1u << 22,
  kAclJson = 1U << 23,
  kAclBloom = 1U << 24,
};

// Which of the session's own commands this is (CommandPlace::kConnection).
enum class SessionCommand : uint8_t {
  kNone,
  kOther,      // nothing but its answer
  kContainer,  // nothing but the answers of its subcommands
  kAuth,
  kClient,
  kConfig,
  kHello,
  kImport,
  kPing,
  kQuit,
  kReset,
  kSelect,
  kSubscription,
  kSwapdb,
  kWait,
  kWith,
  kMulti,  // from here to kWatch: never queued
  kDiscard,
  kExec,
  kWatch,
};

// It may be run again after EvalStatus::kNeedsRows. So it keeps nothing but scratch memory between runs, and it asks
// for all the rows that it can name before it gives up: they are fetched together. Only transactions and scripts run
// other evaluators. They may run on several threads at once.
using EvaluateFn = EvalStatus (*)(EvalContext&, Argv);

struct Deprecation {
  std::string_view since = {}, replaced_by = {};  // both empty: it is not deprecated
};

// Keys whose places depend on other arguments.
struct MovableKeys {
  enum class Kind : uint8_t {
    kNone,
    kCounted,  // the argument `at` is their number, and they follow it
    kStreams,  // the first half of what follows the word STREAMS, which COMMAND expects from `at` on
    kStore,    // behind the last STORE or STOREDIST from `at` on
    kSort,     // the same among the options of SORT, whose patterns read further keys
  };
  Kind kind = Kind::kNone;
  int at = 0;
  int step = 1;  // from one counted key to the next
};

// A command leaves this state of its key in a convergent keyspace. A write without one is refused there.
enum class MergeEffect : uint8_t {
  kNone,
  kReplace,
  kDelete,
  kExpire,
  kIncrement,
  kDecrement,
  kSetFields,
  kCountField,
  kAddMembers,
  kRemoveNames,
  kShowSiblings,
  kResolve
};
// Its reply depends on these elements of the key.
enum class MergeNeeds : uint8_t { kAll, kNone, kFirstName, kEveryName, kEveryOtherName };

// The work of a command may grow with this, and with all that stands above it. `cairn-bench growth` holds it to that.
enum class Cost : uint8_t {
  kWords,     // its arguments and its reply
  kChange,    // the items that it adds, moves or removes
  kValue,     // the whole values of its keys
  kKeyspace,  // all keys
};

// The handler of a leader's TransactionParticipant that takes a step of a transaction or of a cut.
enum class StepKind : uint8_t {
  kNone,
  kLock,
  kRead,
  kStage,
  kPrepare,
  kResolve,
  kForget,
  kRelease,
  kRenew,
  kListen,
  kDrain,
  kMark,
  kUnmark
};

struct CommandSpec {
  std::string_view name;  // upper case
  int arity = 0;          // as COMMAND says: exact, or minus the least number of arguments; the name counts
  uint64_t flags = 0;
  int first_key = 0;  // position of the first key; 0 = none
  int last_key = 0;   // negative: from the end
  int step = 0;
  MovableKeys movable_keys = {};
  CommandForm form = CommandForm::kPlain;
  MergeEffect effect = MergeEffect::kNone;
  MergeNeeds needs = MergeNeeds::kAll;
  Cost cost = Cost::kWords;
  StepKind step_kind = StepKind::kNone;
  uint32_t categories = 0;  // bits of kAclCategories (command_table.cc)
  CommandPlace place = CommandPlace::kConnection;
  EvaluateFn evaluate = nullptr;  // kRange and kScatter
  SessionCommand session = SessionCommand::kNone;
  std::string_view tips = {};  // COMMAND's tips, separated by blanks
  // Of the key specifications, flags separated by blanks, specifications by '|': all but the last describe one key.
  std::string_view key_flags = {};
  std::string_view arguments = {};  // for COMMAND DOCS, as in argument_docs.h
  std::string_view summary = {};    // for COMMAND DOCS and docs/reference/commands.md
  std::string_view since = {};      // Redis version that has it
  std::string_view group = {};      // the family's, see command_table.cc
  std::string_view key_notes = {};  // Redis' remark about key flags that depend on the arguments
  Deprecation deprecated = {};
  std::string_view differs =
      {};  // where it answers otherwise than Redis, in Markdown; limits are in docs/using/clients.md
};

// Commands that only nodes send to each other, through the same path as those of clients. Their names begin with \x01,
// which no client's command does. `keys`: all arguments are keys.
constexpr CommandSpec internal_command(std::string_view name, int arity, uint64_t flags, EvaluateFn evaluate,
                                       bool keys = false) {
  return {.name = name,
          .arity = arity,
          .flags = flags,
          .first_key = keys ? 1 : 0,
          .last_key = keys ? -1 : 0,
          .step = keys ? 1 : 0,
          .place = CommandPlace::kRange,
          .evaluate = evaluate};
}
inline bool is_internal(std::string_view name) { return name.starts_with('\x01'); }
inline bool is_exec(const CommandSpec& spec) { return (spec.flags & kCarriesTransaction) != 0; }
inline bool is_attempt(const CommandSpec& spec) { return (spec.flags & kCarriesAttempt) != 0; }
// Whether an evaluation takes its memory from the budget. The node's own commands work in pages, and never wait for it.
inline bool takes_memory_turn(const CommandSpec& spec) {
  return !is_internal(spec.name) || ((spec.flags & (kCarriesTransaction | kRunsScripts)) != 0 && !is_attempt(spec));
}
inline bool flushes_selected(const CommandSpec& spec) {  // FLUSHDB does.
  return (spec.flags & kFlushes) != 0 && spec.place == CommandPlace::kEverywhere && spec.form == CommandForm::kPlain;
}
inline bool goes_by_slot(const CommandSpec& spec) {
  return spec.place != CommandPlace::kEverywhere && spec.evaluate != nullptr && (spec.flags & kForRange) == 0;
}
inline bool has_subcommands(const CommandSpec& spec) {
  return spec.session == SessionCommand::kContainer || spec.session == SessionCommand::kClient ||
         spec.session == SessionCommand::kConfig;
}
// A command of clients that asks for its keys: one that changes nothing, or GETSET, GETDEL, GETEX.
inline bool asks_for_keys(const CommandSpec& spec) {
  return ((spec.flags & kReadOnly) != 0 && !is_internal(spec.name)) || (spec.flags & kAsksForKeys) != 0;
}

struct SubcommandSpec {
  std::string_view container;  // upper case
  std::string_view name;       // upper case
  int arity = 0;               // counts container and name
  uint64_t flags = 0;
  uint32_t categories = 0;
  std::string_view tips = {};
  std::string_view arguments = {};  // as in argument_docs.h
  std::string_view summary = {};
  std::string_view since = {};    // Redis version that has it
  std::string_view differs = {};  // as in CommandSpec
  Deprecation deprecated = {};
  std::string_view key_flags = "RO";  // if its first argument is a key
};

std::span<const CommandSpec> command_table();        // sorted by name
std::span<const SubcommandSpec> subcommand_table();  // sorted by container and name
// Case-insensitive. Null: unknown.
const CommandSpec* find_command(std::string_view name);
// A transaction may hold the commands of clients, and those that carry a script. Null: unknown.
const CommandSpec* find_queued_command(std::string_view name);
// Case-insensitive in `name`; `container` in upper case. Null: unknown.
const SubcommandSpec* find_subcommand(std::string_view container, std::string_view name);
std::string_view first_key(const CommandSpec& spec, Argv argv);  // empty: it has none
inline bool arity_matches(int arity, size_t arguments) {
  return arity >= 0 ? arguments == static_cast<size_t>(arity) : arguments >= static_cast<size_t>(-arity);
}

// The words of a command, and their rows in the tables.
struct Invocation {
  const CommandSpec* spec = nullptr;
  const SubcommandSpec* subcommand = nullptr;
  Argv argv;

  bool known() const {
    return spec != nullptr && (subcommand != nullptr || !has_subcommands(*spec) || argv.size() == 1);
  }
  // These require known().
  bool has_arity() const { return arity_matches(subcommand != nullptr ? subcommand->arity : spec->arity, argv.size()); }
  uint64_t flags() const { return subcommand != nullptr ? subcommand->flags : spec->flags; }
};
inline Invocation look_up(Argv argv) {
  const CommandSpec* spec = find_command(argv[0]);
  const bool nested = spec != nullptr && has_subcommands(*spec) && argv.size() > 1;
  return {spec, nested ? find_subcommand(spec->name, argv[1]) : nullptr, argv};
}

}  // namespace cairn::server
