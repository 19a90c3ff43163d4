// The commands that nodes send to each other, by name.
#include <algorithm>
#include <array>

#include "base/checksum.h"
#include "base/fields.h"
#include "server/call/convergent_row_steps.h"
#include "server/call/cut_steps.h"
#include "server/call/internal_commands.h"
#include "server/call/transaction_steps.h"
#include "server/commands/blocking/attempt.h"
#include "server/commands/databases.h"
#include "server/commands/feed/feed_steps.h"
#include "server/commands/generic/ordered_page.h"
#include "server/commands/generic/scan.h"
#include "server/commands/import.h"
#include "server/commands/index/maintenance_step.h"
#include "server/commands/index/query_pages.h"
#include "server/commands/index/status_page.h"
#include "server/commands/inner_commands.h"
#include "server/commands/key_move/key_move_commands.h"
#include "server/commands/messages/publish.h"
#include "server/commands/once.h"
#include "server/commands/scripting/script_call.h"
#include "server/commands/series/search/delivery.h"
#include "server/commands/series/search/key_page.h"
#include "server/commands/series/search/plot.h"
#include "server/commands/series/search/sample_page.h"
#include "server/commands/session_commands.h"
#include "server/commands/transaction.h"

namespace cairn::server {
namespace {
EvalStatus write_probe_row(EvalContext& context, Argv argv) {
  context.rows.put(kProbeRow, argv.size() > 1 ? argv[1] : std::string_view());
  return answer_ok(context);
}
EvalStatus run_put_row(EvalContext& context, Argv argv) {
  context.rows.put(argv[1], argv[2]);
  return answer_ok(context);
}
EvalStatus compare_and_swap_row(EvalContext& context, Argv argv) {
  const RowResult present = context.rows.get(argv[1]);
  if (present.state == RowState::kNeedsRows) return EvalStatus::kNeedsRows;
  if (std::to_string(hash64(present.value)) != argv[2]) return answer(context, int64_t{0});
  context.rows.put(argv[1], argv[3]);
  return answer_ok(context);
}
EvalStatus run_registered_replica_step(EvalContext& context, Argv argv) {
  if (!context.rows.leader->steps()->run(get_fixed<uint64_t>(argv[2].data()), context.rows))
    return EvalStatus::kNeedsRows;
  return answer_ok(context);
}
constexpr CommandSpec step_command(std::string_view name, uint64_t flags) {
  CommandSpec spec = internal_command(name, 3, flags, &run_registered_replica_step, true);
  spec.last_key = 1;
  return spec;
}

// Only a command with a function is routed by its key, so the commands that a node runs itself have this one.
EvalStatus refuse_on_replica(EvalContext& ctx, Argv /*argv*/) {
  return fail(ctx, "ERR internal error: a replica cannot run this command");
}

}  // namespace

// Those without a function are answered by Replica::execute.
const CommandSpec kCountKeysCommand = internal_command("\001COUNT", -1, kReadOnly, nullptr);
const CommandSpec kRangeStatusCommand = internal_command("\x01STATUS", 1, kReadOnly, nullptr);
const CommandSpec kReadIndexCommand = internal_command("\x01READINDEX", 1, kReadOnly, nullptr);
const CommandSpec kProbeCommand =
    internal_command("\x01PROBE", 2, kWrite | kForRange | kForOneReplica, &write_probe_row);
const CommandSpec kPutRowCommand = internal_command("\x01PUTROW", 3, kWrite | kForRange, &run_put_row);
const CommandSpec kSwapRowCommand = internal_command("\x01SWAPROW", 4, kWrite | kForRange, &compare_and_swap_row, true);
const CommandSpec kCountGenerationCommand = internal_command("\x01GENCOUNT", -2, kReadOnly, nullptr);
const CommandSpec kFlushGenerationCommand =
    internal_command("\x01GENFLUSH", -2, kWrite | kForRange, &evaluate_flush_of_range);
const CommandSpec kRequestCommand = internal_command("\x01REQUEST", 2, kWrite, nullptr);
const CommandSpec kOutcomeCommand = internal_command("\x01OUTCOME", 2, kReadOnly, nullptr);
const CommandSpec kCoordinateWritesCommand =
    internal_command("\001COORDINATE", -4, kWrite | kRunsScripts | kPlacedByArgument, &refuse_on_replica);
const CommandSpec kCoordinateReadsCommand =
    internal_command("\001COORDINATE_RO", -4, kReadOnly | kRunsScripts | kPlacedByArgument, &refuse_on_replica);
const CommandSpec kReadKeysCommand =
    internal_command("\x01READKEYS", -3, kReadOnly | kPlacedByArgument, &refuse_on_replica);
const CommandSpec kReadingStepCommand = step_command("\x01LOOK", kReadOnly);
const CommandSpec kWritingStepCommand = step_command("\x01STEP", kWrite | kDenyOom);
const CommandSpec kFreeingStepCommand = step_command("\001FREE", kWrite);

const CommandSpec& page_command_for_load(const CommandSpec& page) {
  const auto as_upkeep = [](CommandSpec spec, std::string_view name) {
    spec.name = name;
    spec.flags |= kUpkeep;
    return spec;
  };
  static const CommandSpec scan = as_upkeep(kScanRangeCommand, "\001LOADSCAN");
  static const CommandSpec ordered = as_upkeep(kOrderedPageCommand, "\001LOADORDERED");
  if (&page == &kScanRangeCommand) return scan;
  // NOLINTNEXTLINE(bugprone-return-const-ref-from-parameter): all commands are constants.
  return &page == &kOrderedPageCommand ? ordered : page;
}

const CommandSpec* find_client_or_internal_command(std::string_view name) {
  // These may come from another node, and so may the commands that a transaction holds.
  static constexpr std::array kOfRanges{
      &kCountKeysCommand, &kRangeStatusCommand,     &kReadIndexCommand,       &kProbeCommand,   &kPutRowCommand,
      &kSwapRowCommand,   &kCountGenerationCommand, &kFlushGenerationCommand, &kRequestCommand, &kOutcomeCommand};
  static constexpr std::array kOfKeys{&kScanRangeCommand,     &kMemoryUsageCommand, &kSlotKeysCommand,
                                      &kAttemptCommand,       &kPublishCommand,     &kKillScriptsCommand,
                                      &kSettleForUserCommand, &kOrderedPageCommand, &kSwapDatabasesCommand,
                                      &kCountDatabaseCommand, &kDropKeysCommand};
  static constexpr std::array kOfSeries{&series::kKeyPageCommand, &series::kSamplePageCommand,
                                        &series::kDeliveryCommand, &series::kPlotCommand};
  static constexpr std::array kOfIndexing{&indexing::kQueryPageCommand,   &indexing::kQueryKeysCommand,
                                          &indexing::kDeletePageCommand,  &indexing::kTermOwnersCommand,
                                          &indexing::kIndexStatusCommand, &indexing::kIndexPassCommand,
                                          &indexing::kIndexDrainCommand,  &indexing::kQueryRanksCommand};
  static constexpr std::array kOfFeeds{&feeds::kTakeCommand, &feeds::kAppendCommand, &feeds::kTendCommand,
                                       &feeds::kEndCommand};
  static constexpr std::array kOfKeyMoves{&kKeyMoveReadCommand, &kKeyMovePutCommand, &kKeyMoveDeleteCommand};
  static constexpr std::array kOfNodes{&kCoordinateWritesCommand, &kCoordinateReadsCommand, &kReadKeysCommand};
  if (!is_internal(name)) return find_command(name);
  using Family = std::span<const CommandSpec* const>;
  for (const Family family :
       std::initializer_list<Family>{kTransactionSteps, kExecCommands, kOfNodes, kOfRanges, kOfKeys, kOfSeries,
                                     kOfIndexing, kCutSteps, kOfFeeds, kOfKeyMoves}) {
    if (const auto found = std::ranges::find(family, name, &CommandSpec::name); found != family.end()) return *found;
  }
  for (const CommandSpec* page : {&kScanRangeCommand, &kOrderedPageCommand}) {
    if (const CommandSpec& for_load = page_command_for_load(*page); for_load.name == name) return &for_load;
  }
  return find_queued_command(name);
}

void fields(auto& io, ReadIndex& read) { io(read.index, read.time_ms); }
std::string ReadIndex::encode() const { return to_bytes(*this); }
std::optional<ReadIndex> ReadIndex::decode(std::string_view bytes) { return from_bytes<ReadIndex>(bytes); }

const char* call_noun(const CommandSpec& spec) {
  if (&spec == &kReadIndexCommand) return "the request for a read index";
  if (&spec == &kReadKeysCommand) return "the read of keys without locks";
  if (spec.evaluate == &run_registered_replica_step) return "its copy of the key";
  if (&spec == &indexing::kTermOwnersCommand) return "the lookup of a term in the global index";
  if (&spec == &indexing::kQueryKeysCommand) return "the query on named keys";
  if (&spec == &indexing::kQueryPageCommand) return "the query on a whole range";
  switch (spec.step_kind) {
    case StepKind::kNone: return "the command";
    case StepKind::kLock: return "the request to lock keys";
    case StepKind::kRead: return "the read of the locked keys";
    case StepKind::kPrepare: return "a share of the transaction's writes";
    case StepKind::kResolve: return "the outcome of the transaction";
    case StepKind::kRelease: return "the release of the locks";
    case StepKind::kRenew: return "the renewal of the locks";
    default: return "a step of the transaction";
  }
}

}  // namespace cairn::server
