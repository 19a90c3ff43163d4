// BITOP.
#include <algorithm>
#include <array>
#include <cstring>
#include <functional>
#include <set>
#include <vector>

#include "base/codec.h"
#include "server/commands/arguments.h"
#include "server/commands/bitmap/bitmap_commands.h"
#include "server/commands/string/string_editor.h"

namespace cairn::server {
namespace {
constexpr uint64_t kBitopBlockBytes = 2048;
constexpr std::string_view kTooDenseForBitop =
    "ERR BITOP works on at most 33554432 bytes, not counting stretches of zeros in all its sources; nothing was "
    "changed";

// kOne and later operators need kLaterCommandsLevel. kDiff and later ones combine the first source with the union of
// the others.
enum class BitOp : uint8_t { kAnd, kOr, kXor, kNot, kOne, kDiff, kDiff1, kAndOr };
constexpr auto kBitOpNames =
    std::to_array<std::string_view>({"AND", "OR", "XOR", "NOT", "ONE", "DIFF", "DIFF1", "ANDOR"});

// The bytes of the result that are computed. Above kStringBytesMax these are only the stretches in which some source
// stores bytes, for the rest of the result is zero.
struct BitopResult {
  std::vector<ByteRange> ranges;         // They ascend, and do not touch each other.
  std::string& bytes = value_scratch();  // The bytes of all ranges, one after another.
};

// `combine(mine, theirs)` gets eight bytes of `into` and of `piece` at a time, from the first on. Zeros fill the last.
template <class Combine>
void combine_bytes(char* into, std::string_view piece, Combine combine) {
  const auto step = [&](size_t at, size_t bytes) {
    uint64_t mine = 0, theirs = 0;
    std::memcpy(&mine, into + at, bytes);
    std::memcpy(&theirs, piece.data() + at, bytes);
    mine = combine(mine, theirs);
    std::memcpy(into + at, &mine, bytes);
  };
  size_t at = 0;
  for (; at + sizeof(uint64_t) <= piece.size(); at += sizeof(uint64_t)) step(at, sizeof(uint64_t));
  if (at < piece.size()) step(at, piece.size() - at);
}

// `piece` is folded into the bytes of `result` from `at` on, which has them. For kOne, `seen` has the bits of all
// sources so far. For the operators behind it, `piece` is of the first source, and `result` has the union.
void apply_bitop_to_piece(BitOp op, std::string& result, std::string& seen, size_t at, std::string_view piece) {
  char* into = result.data() + at;
  switch (op) {
    case BitOp::kAnd:
    case BitOp::kAndOr: return combine_bytes(into, piece, std::bit_and());
    case BitOp::kOr: return combine_bytes(into, piece, std::bit_or());
    case BitOp::kXor: return combine_bytes(into, piece, std::bit_xor());
    case BitOp::kNot: return combine_bytes(into, piece, [](uint64_t, uint64_t source) { return ~source; });
    case BitOp::kDiff:
      return combine_bytes(into, piece, [](uint64_t others, uint64_t first) { return first & ~others; });
    case BitOp::kDiff1:
      return combine_bytes(into, piece, [](uint64_t others, uint64_t first) { return others & ~first; });
    case BitOp::kOne:
      combine_bytes(into, piece, [&, next = at](uint64_t once, uint64_t source) mutable {
        const auto earlier = get_fixed<uint64_t>(&seen[std::exchange(next, next + sizeof once)]);
        return (once & ~source) | (source & ~earlier);
      });
      return combine_bytes(seen.data() + at, piece, std::bit_or());
  }
}

// The text of a source is folded into `result`, as if zero bytes followed it.
Answered fold_source_into_result(EvalContext& ctx, BitOp op, BitopResult& result, std::string& seen,
                                 std::string_view source) {
  KeyAccess key(ctx, source);
  if (const Answered answered = load_key(ctx, key)) return answered;
  const bool zeros_clear = op == BitOp::kAnd || op == BitOp::kAndOr || op == BitOp::kDiff;
  size_t done = 0, range_at = 0;
  auto range = result.ranges.begin();
  const auto fold_zeros = [&](size_t end) {
    if (zeros_clear) std::fill_n(result.bytes.data() + done, end - done, '\0');
  };
  const KeyState state = key.visit_part(0, key.text_size(), [&](uint64_t offset, std::string_view piece) {
    while (offset >= range->offset + range->size) range_at += range++->size;
    const size_t at = range_at + offset - range->offset;
    fold_zeros(at);
    apply_bitop_to_piece(op, result.bytes, seen, at, piece);
    done = at + piece.size();
  });
  fold_zeros(result.bytes.size());
  return go_on(ctx, state);
}

// Returns the sources that affect the result. A repeated source changes nothing, or cancels out with XOR and ONE.
std::vector<std::string_view> sources_affecting_result(BitOp op, Argv keys) {
  std::vector<std::string_view> sorted(keys.begin(), keys.end()), counting;
  std::sort(sorted.begin(), sorted.end());
  for (auto at = sorted.begin(); at != sorted.end();) {
    const auto end = std::find_if(at, sorted.end(), [&](std::string_view key) { return key != *at; });
    if (op != BitOp::kXor || (end - at) % 2 == 1) counting.push_back(*at);
    if (op == BitOp::kOne && end - at > 1) counting.push_back(*at);
    at = end;
  }
  return counting;
}

// Combines one source at a time, so that for long strings only the result is held in memory.
Answered fold_all_bitop_sources(EvalContext& ctx, BitOp op, Argv sources, BitopResult& result) {
  const bool first_apart = op >= BitOp::kDiff;
  const BitOp of_others = first_apart ? BitOp::kOr : op;
  std::string seen(op == BitOp::kOne ? result.bytes.size() + sizeof(uint64_t) : 0, '\0');
  for (const std::string_view source : sources_affecting_result(of_others, sources.subspan(first_apart ? 1 : 0))) {
    if (const Answered answered = fold_source_into_result(ctx, of_others, result, seen, source)) return answered;
  }
  return first_apart ? fold_source_into_result(ctx, op, result, seen, sources[0]) : std::nullopt;
}

// Sets `longest` to the length of the longest source. All missing rows are fetched together.
Answered find_longest_source_length(EvalContext& ctx, Argv keys, size_t& longest) {
  const Asking asking(ctx);
  bool needs_rows = false;
  std::string_view error;
  for (const std::string_view user_key : keys) {
    KeyAccess key(ctx, user_key);
    const KeyState state = key.load();
    needs_rows = needs_rows || state == KeyState::kNeedsRows;
    if (error.empty() && state == KeyState::kCorrupt) error = kCorruptRow;
    if (error.empty() && key.meta().type() != ValueType::kString) error = kWrongType;
    longest = std::max(longest, key.text_size());
  }
  if (needs_rows) return EvalStatus::kNeedsRows;
  if (!error.empty()) return fail(ctx, error);
  return std::nullopt;
}

// Adds the numbers of the blocks in which a source stores bytes.
Answered collect_stored_block_numbers(EvalContext& ctx, std::string_view source, std::set<uint64_t>& blocks) {
  KeyAccess key(ctx, source);
  if (const Answered answered = load_key(ctx, key)) return answered;
  const uint64_t stored = key.chunked() ? key.layout().stored_bytes_max() : key.text_size();
  if (stored > 2 * kStringBytesMax) return fail(ctx, kTooDenseForBitop);  // Patches and chunks may overlap.
  if (!ctx.rows.work.spend(WorkBudget::of_scanned(stored))) return EvalStatus::kNeedsRows;
  const auto mark = [&](uint64_t offset, std::string_view piece) {
    for (uint64_t block = offset / kBitopBlockBytes; block * kBitopBlockBytes < offset + piece.size(); ++block)
      blocks.insert(block);
  };
  if (const Answered answered = go_on(ctx, key.visit_part(0, key.text_size(), mark))) return answered;
  return blocks.size() * kBitopBlockBytes > kStringBytesMax ? fail(ctx, kTooDenseForBitop) : Answered();
}

// Sets up the byte ranges of a result of `length` bytes, and gives them their initial content.
Answered initialize_bitop_result(EvalContext& ctx, BitOp op, Argv sources, size_t length, BitopResult& result) {
  if (length <= kStringBytesMax) {
    result.ranges = {{0, length, true}};
  } else {
    if (op == BitOp::kNot) return fail(ctx, kTooDenseForBitop);
    std::set<uint64_t> blocks{(length - 1) / kBitopBlockBytes};  // The last block gives the result its length.
    for (const std::string_view source : sources_affecting_result(BitOp::kOr, sources)) {
      if (const Answered answered = collect_stored_block_numbers(ctx, source, blocks)) return answered;
    }
    for (const uint64_t block : blocks) {
      const uint64_t offset = block * kBitopBlockBytes;
      if (!blocks.contains(block - 1)) result.ranges.push_back({offset, 0, true});
      result.ranges.back().size += std::min(kBitopBlockBytes, length - offset);
    }
  }
  size_t bytes = 0;
  for (const ByteRange& range : result.ranges) bytes += range.size;
  result.bytes.assign(bytes, op == BitOp::kAnd || op == BitOp::kNot ? '\xff' : '\0');
  return std::nullopt;
}

Answered store_sparse_bitop_result(EvalContext& ctx, KeyAccess& target, const BitopResult& result) {
  target.drop();
  StringEditor editor(ctx, target);
  if (const Answered answered = editor.load(result.ranges))
    // kRefused rolls back the change of the target.
    return answered == EvalStatus::kDone ? EvalStatus::kRefused : *answered;
  std::string_view bytes = result.bytes;
  for (const ByteRange& range : result.ranges) {
    editor.write(range.offset, bytes.substr(0, range.size));
    bytes.remove_prefix(range.size);
  }
  editor.save();
  return std::nullopt;
}

}  // namespace

EvalStatus evaluate_bitop(EvalContext& ctx, Argv argv) {
  const auto* name =
      std::ranges::find_if(kBitOpNames, [&](std::string_view word) { return equals_ignoring_case(argv[1], word); });
  if (name == kBitOpNames.end()) return fail(ctx, kSyntaxError);
  const auto op = static_cast<BitOp>(name - kBitOpNames.begin());
  if (op >= BitOp::kOne && !allows_option(ctx, kLaterCommandsLevel, *name)) return EvalStatus::kDone;
  if (op >= BitOp::kDiff && argv.size() < 5)
    return fail(ctx, "ERR BITOP " + std::string(*name) + " must be called with at least two source keys.");
  if (op == BitOp::kNot && argv.size() != 4) {
    return fail(ctx, "ERR BITOP NOT must be called with a single source key.");
  }
  // Loading the target now fetches its row together with those of the sources.
  const bool target_missing = KeyAccess(ctx, argv[2]).load() == KeyState::kNeedsRows;
  size_t longest = 0;
  if (const Answered answered = find_longest_source_length(ctx, argv.subspan(3), longest)) return *answered;
  if (target_missing) return EvalStatus::kNeedsRows;

  BitopResult result;
  if (const Answered answered = initialize_bitop_result(ctx, op, argv.subspan(3), longest, result)) return *answered;
  if (const Answered answered = fold_all_bitop_sources(ctx, op, argv.subspan(3), result)) return *answered;
  KeyAccess target(ctx, argv[2]);
  if (const Answered answered = load_key(ctx, target)) return *answered;
  if (longest == 0) {
    target.erase();
    return answer(ctx, 0);
  }
  if (longest <= kStringBytesMax) {
    target.put_string(result.bytes, {}, 0);
  } else if (const Answered answered = store_sparse_bitop_result(ctx, target, result)) {
    return *answered;
  }
  notify(ctx, kStringEvent, "set", argv[2]);
  return answer(ctx, static_cast<int64_t>(longest));
}

}  // namespace cairn::server
