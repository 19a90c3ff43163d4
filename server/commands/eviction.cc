#include "server/commands/eviction.h"

#include <algorithm>

#include "base/codec.h"
#include "server/commands/databases.h"
#include "server/commands/key_size.h"

namespace cairn::server {
namespace {
constexpr SizeEstimate kWeightEstimate{.rows_looked_at = 64};

constexpr uint64_t kRowBytesMin = 16;         // A row weighs at least so much beside its key and its value.
constexpr uint64_t kInlineElementsMax = 128;  // A collection with more elements has rows for each of them.

// A command of such a group names an element with `words` words, and a large collection stores it in `rows` rows. Each
// has at least `more_bytes` for its version, and for a position or a hash.
struct ElementShape {
  std::string_view group;
  uint64_t words, rows, more_bytes;
};
constexpr ElementShape kElementShapes[] = {
    {"list", 1, 1, 12}, {"set", 1, 2, 8}, {"hash", 2, 1, 6}, {"sorted-set", 2, 2, 0}, {"geo", 3, 2, 0}};

// Returns a lower bound on the storage overhead of a key that holds the elements in `words` arguments of the command.
// The bytes of the arguments themselves are not included.
uint64_t min_storage_overhead(const CommandSpec& spec, uint64_t words, uint64_t key_bytes) {
  const uint64_t of_row = key_bytes + kRowBytesMin;
  if (words <= kInlineElementsMax) return of_row;
  const auto* const shape = std::ranges::find(kElementShapes, spec.group, &ElementShape::group);
  if (shape == std::end(kElementShapes) || words / shape->words <= kInlineElementsMax) return of_row;
  return words / shape->words * shape->rows * (of_row + shape->more_bytes);
}

EvalStatus evict_keys(EvalContext& ctx, Argv argv) {
  Decoder in(argv[1]);
  const EvictionRequest request{in.varint(), in.u8() != 0};
  Evicted evicted;
  bool needs_rows = false;
  // An import may have begun while this command was queued. Evict nothing then, because an import writes a large key in
  // several pieces.
  for (const std::string_view name : ctx.rows.import == 0 ? argv.subspan(2) : Argv()) {
    if (evicted.bytes >= request.bytes) break;
    if (is_key_routed_to_other_keyspace(ctx, name)) continue;  // A key move deals with these rows.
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
  CommandSpec spec = internal_command("\001EVICT", -3, kWrite | kForRange | kUpkeep, &evict_keys, true);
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

// All that follows the only key of a command belongs to its value, and each row of that value repeats the key.
bool has_value_above_size_limit(const RowView& rows, const CommandSpec& spec, Argv argv) {
  if (is_internal(spec.name) || spec.first_key == 0 || (spec.flags & kRunsScripts) != 0 || !takes_room(spec, argv))
    return false;
  const auto key_at = static_cast<size_t>(spec.first_key);
  if (key_at >= argv.size()) return false;
  const Argv words = argv.subspan(key_at + 1);
  const uint64_t key_bytes = argv[key_at].size();
  uint64_t all = 0, largest = key_bytes;
  for (const std::string_view word : words) {
    all += word.size();
    largest = std::max<uint64_t>(largest, word.size());
  }
  const bool one_key = spec.last_key == spec.first_key && spec.movable_keys.kind == MovableKeys::Kind::kNone;
  if (!one_key) return is_above_limit(rows, largest + kRowBytesMin);
  return is_above_limit(rows, all + min_storage_overhead(spec, words.size(), key_bytes));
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
