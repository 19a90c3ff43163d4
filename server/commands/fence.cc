#include "server/commands/fence.h"

#include <algorithm>
#include <array>

#include "base/plant.h"
#include "server/commands/import.h"
#include "server/commands/rows/level.h"

namespace cairn::server {
namespace {
constexpr auto kExemptCommands = std::to_array<std::string_view>({
    "\001STEP", "\001FREE",        // The coordinator of the eventually consistent write has checked the fence.
    "\001EXPIREDUE", "\001EVICT",  // They find nothing to delete.
    "\001INDEXPASS", "\001INDEXDRAIN", "\001TERMS",  // They change only indexes.
    "\001PROBE", "\001FEEDTAKE",                     // They change no key.
    "\001MOVEPUT", "\001MOVEDELETE",                 // They check the fence themselves.
});

// Every other read is refused during a load, so a new command cannot show partial data by oversight.
bool reads_for_node(const CommandSpec& spec) {
  constexpr auto kNames = std::to_array<std::string_view>({"\001LOOK", "\001INDEXSTATUS", "\001PUBLISH"});
  return (spec.flags & kUpkeep) != 0 || spec.step_kind != StepKind::kNone || spec.place == CommandPlace::kHome ||
         std::ranges::count(kNames, spec.name) != 0;
}
}  // namespace

FencedWriter FencedWriter::classify_command(const CommandSpec& spec, Argv argv) {
  if (const auto step = is_exec(spec) && argv.size() >= 4 ? ImportStep::decode(argv[2]) : std::nullopt)
    return {CAIRN_PLANTED("restore-without-fence") ? Kind::kExempt : Kind::kWriter, step->import};
  if ((spec.flags & kWrite) == 0 || is_exec(spec) || (spec.flags & kRunsScripts) != 0)
    return {reads_for_node(spec) ? Kind::kNodeReader : Kind::kReader};
  if (is_attempt(spec)) {  // Every attempt has the flag of a write, also that of XREAD BLOCK.
    const CommandSpec* blocking = argv.size() > 2 ? find_command(argv[2]) : nullptr;
    return {blocking != nullptr && (blocking->flags & kWrite) == 0 ? Kind::kReader : Kind::kWriter};
  }
  const bool flushes_range = spec.evaluate == &evaluate_flush_of_range;
  if (const uint64_t import = flushes_range ? import_of_range_flush(argv) : 0; import != 0)
    return {CAIRN_PLANTED("flush-without-epoch") ? Kind::kExempt : Kind::kWriter, import};
  // The coordinator of a transaction across ranges checks its commands against the fence before it sends the steps.
  const bool is_exempt = spec.step_kind != StepKind::kNone || std::ranges::count(kExemptCommands, spec.name) != 0;
  return {is_exempt ? Kind::kExempt : Kind::kWriter};
}

std::string_view import_fence_error(uint64_t fence, FencedWriter writer) {
  if (writer.kind == FencedWriter::Kind::kReader) return read_fence_error(fence);
  if (writer.kind != FencedWriter::Kind::kWriter || writer.import == fence) return {};
  if (writer.import != 0) return kOtherImport;
  return is_load(fence) ? kKeyspaceLoading : kFollowsImport;
}

std::string_view read_fence_error(uint64_t fence) {
  if (fence == 0 || CAIRN_PLANTED("load-serves-partial-data")) return {};
  if (is_load(fence)) return kKeyspaceLoading;
  return fence == kUnknownImport ? kFenceUnknown : "";
}

uint64_t fence_of_lagging_node(uint64_t known, uint32_t level) {
  if (is_load(known)) return kUnconfirmedLoad;
  return level < kLoadsLevel || CAIRN_PLANTED("lagging-node-misses-load") ? kUnconfirmedImport : kUnknownImport;
}

bool is_same_fence(uint64_t evaluated_under, uint64_t present) {
  return evaluated_under == present || CAIRN_PLANTED("fence-checked-only-at-start");
}

}  // namespace cairn::server
