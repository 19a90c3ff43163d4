#include "server/commands/eviction.h"

#include <algorithm>

#include "base/codec.h"
#include "server/commands/key_size.h"

namespace cairn::server {
namespace {
constexpr SizeEstimate kWeightEstimate{.rows_looked_at = 64};

EvalStatus evict_keys(EvalContext& ctx, Argv argv) {
  Decoder in(argv[1]);
  const EvictionRequest request{in.varint(), in.u8() != 0};
  Evicted evicted;
  bool needs_rows = false;
  // An import may have begun while this command has waited. Its later pieces need the earlier ones.
  for (const std::string_view name : ctx.rows.import == 0 ? argv.subspan(2) : Argv()) {
    if (evicted.bytes >= request.bytes) break;
    KeyAccess key(ctx, name);
    const KeyState state = key.peek();
    needs_rows = needs_rows || state == KeyState::kNeedsRows;
    if (state != KeyState::kFound || (request.only_expiring && key.meta().expire_ms == 0)) continue;
    const std::optional<size_t> bytes = estimate_size(ctx.rows, key, kWeightEstimate);
    needs_rows = needs_rows || !bytes;
    ++evicted.keys;
    evicted.bytes += bytes.value_or(0);
    key.drop();
    notify(ctx, kEvictedEvent, "evicted", name);
  }
  if (needs_rows) return EvalStatus::kNeedsRows;
  std::string reply;
  put_varint(reply, evicted.keys);
  put_varint(reply, evicted.bytes);
  ctx.reply.bulk(reply);
  return EvalStatus::kDone;
}

constexpr CommandSpec evict_command() {
  CommandSpec spec = internal_command("\001EVICT", -3, kWrite | kForRange, &evict_keys, true);
  spec.first_key = 2;
  return spec;
}
}  // namespace

const CommandSpec kEvictCommand = evict_command();

bool takes_room(const CommandSpec& spec, Argv argv) {
  if ((spec.flags & kDenyOom) == 0) return false;
  if (is_internal(spec.name)) return (spec.flags & kFollowsRules) != 0;  // It brings the samples of Prometheus.
  const SubcommandSpec* sub = has_subcommands(spec) && argv.size() > 1 ? find_subcommand(spec.name, argv[1]) : nullptr;
  return sub == nullptr || (sub->flags & kDenyOom) != 0;
}

// All that follows the only key of a command belongs to its value.
bool brings_value_above_limit(const RowView& rows, const CommandSpec& spec, Argv argv) {
  if (is_internal(spec.name) || spec.first_key == 0 || (spec.flags & kRunsScripts) != 0 || !takes_room(spec, argv))
    return false;
  uint64_t all = 0, largest = 0;
  for (const std::string_view word : argv.subspan(std::min(static_cast<size_t>(spec.first_key) + 1, argv.size()))) {
    all += word.size();
    largest = std::max<uint64_t>(largest, word.size());
  }
  const bool one_key = spec.last_key == spec.first_key && spec.movable_keys.kind == MovableKeys::Kind::kNone;
  return is_above_limit(rows, one_key ? all : largest);
}

std::string EvictionRequest::encode() const {
  std::string out;
  put_varint(out, bytes);
  put_u8(out, only_expiring ? 1 : 0);
  return out;
}

std::optional<Evicted> Evicted::decode(std::string_view bytes) {
  Decoder in(bytes);
  const Evicted evicted{in.varint(), in.varint()};
  return in.ok() && in.at_end() ? std::optional(evicted) : std::nullopt;
}

}  // namespace cairn::server
