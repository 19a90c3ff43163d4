#include "server/commands/series/search/delivery.h"

#include "base/fields.h"
#include "server/commands/series/search/packed.h"
#include "sharding/range_descriptor.h"
#include "sharding/slot.h"

namespace cairn::server::series {
namespace {
// Each series gets its own Call, so that the missing rows of all series are fetched together.
EvalStatus evaluate_delivery(EvalContext& ctx, Argv argv) {
  ctx.rows.work.allow_arguments(argv.size());
  Refusals refusals;
  Labels labels;
  Samples samples;
  EvalStatus whole = EvalStatus::kDone;
  for (size_t at = 1; at + 1 < argv.size(); at += 2) {
    const std::string_view key = argv[at];
    ctx.slot = sharding::key_slot(key);
    Call call(ctx, {});
    Decoder in(argv[at + 1]);
    if (!unpack_labels(in.bytes(), labels) || !in.ok()) call.refuse(kSyntaxError);
    if (!ctx.rows.range->holds(ctx.slot, key)) call.refuse(kRangeReshaped);
    samples.clear();
    append_unpacked(samples, in.rest());
    const Stored stored = call.ok() ? add_samples_creating_series(call, key, labels, samples) : Stored();
    if (stored.refused > 0)
      refusals.count_refused_samples(stored.refused, std::string(key) + ": " + std::string(stored.error));
    const EvalStatus status = call.finish();
    if (status == EvalStatus::kRefused) return status;
    if (status == EvalStatus::kNeedsRows) whole = status;
    if (ctx.rows.work.exceeded()) return EvalStatus::kNeedsRows;
  }
  return whole == EvalStatus::kDone ? answer(ctx, refusals.encode()) : whole;
}
}  // namespace

void Refusals::count_refused_samples(uint64_t count, std::string_view reason) {
  if (samples == 0 && count > 0) why = reason;
  samples += count;
}

void fields(auto& io, Refusals& refusals) {
  io(refusals.samples);
  io.rest(refusals.why);
}
std::string Refusals::encode() const { return to_bytes(*this); }
std::optional<Refusals> Refusals::decode(std::string_view bytes) { return from_bytes<Refusals>(bytes); }

const CommandSpec kDeliveryCommand = [] {
  CommandSpec spec = internal_command("\x01TSSTORE", -3, kWrite | kDenyOom | kWorksLong | kForRange | kFollowsRules,
                                      &evaluate_delivery, true);
  spec.step = 2;
  return spec;
}();

}  // namespace cairn::server::series
