#include "server/replica/evaluation/traced_reads.h"

#include <vector>

#include "server/call/command_call.h"
#include "server/call/internal_commands.h"
#include "server/call/trace/trace_recorder.h"
#include "storage/tablet/reads/explained_read.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {

constexpr std::string_view kRowsOfTheRange = "\xff\xff\xff\xff";  // Rows with this prefix belong to no key.

const char* describe_read_step_result(const storage::ReadStep& step) {
  switch (step.finding) {
    case storage::ReadStep::Finding::kRow: return "found";
    case storage::ReadStep::Finding::kDeletion: return "the row is deleted";
    case storage::ReadStep::Finding::kNeedsDisk: return "its block is not in memory";
    case storage::ReadStep::Finding::kNothing: break;
  }
  return step.place == storage::ReadStep::Place::kTable ? "not there, so the filter was wrong" : "not there";
}

TraceStepKind step_kind_of(storage::ReadStep::Place place) {
  switch (place) {
    case storage::ReadStep::Place::kMemtable: return TraceStepKind::kMemtable;
    case storage::ReadStep::Place::kSealedMemtable: return TraceStepKind::kSealedMemtable;
    case storage::ReadStep::Place::kRowCache: return TraceStepKind::kRowCache;
    case storage::ReadStep::Place::kRun: return TraceStepKind::kRunSkipped;
    case storage::ReadStep::Place::kFilter: return TraceStepKind::kFilter;
    case storage::ReadStep::Place::kTable: break;
  }
  return TraceStepKind::kTableSearched;
}

}  // namespace

void TracedReads::begin(TraceRecorder& recorder, RangeId range, const CommandCall& call) {
  recorder_ = &recorder;
  range_ = range;
  trace_ = call.target.trace;
  reads_left_ = kReadsMax;
  explains_ = true;
  const bool on_copy = call.target.kind == ReplyTarget::Kind::kStep;
  recorder.add(
      trace_, range,
      {.kind = on_copy ? TraceStepKind::kCopyOpened : TraceStepKind::kEvaluated, .why = call_noun(*call.spec)});
}

storage::Lookup TracedReads::get(storage::Tablet& tablet, std::string_view row_key, uint64_t hash, bool fetched) {
  if (looked_up_ != nullptr) looked_up_->emplace_back(row_key);
  if (reads_left_ == 0 || fetched || row_key.starts_with(kRowsOfTheRange)) return tablet.get_hashed(row_key, hash);
  --reads_left_;
  std::vector<storage::ReadStep> steps;
  storage::Lookup found = storage::get_row_with_read_steps(tablet, row_key, hash, steps);
  for (const storage::ReadStep& step : steps) {
    recorder_->add(trace_, range_,
                   {.kind = step_kind_of(step.place),
                    .why = describe_read_step_result(step),
                    .first = step.level,
                    .second = step.table});
  }
  return found;
}

void TracedReads::scan(const storage::Tablet& tablet) {
  if (reads_left_ == 0) return;
  --reads_left_;
  recorder_->add(trace_, range_, {.kind = TraceStepKind::kScan, .first = tablet.tables().size()});
}

}  // namespace cairn::server
