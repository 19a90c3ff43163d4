// BITOP.
#include <algorithm>
#include <array>
#include <cstring>
#include <functional>
#include <vector>

#include "base/codec.h"
#include "server/commands/arguments.h"
#include "server/commands/bitmap/bitmap_commands.h"
#include "server/commands/bitmap/sparse_bitmap.h"

namespace cairn::server {
namespace {

// kDiff and later operators combine the first source with the union of the others.
enum class BitOp : uint8_t { kAnd, kOr, kXor, kNot, kOne, kDiff, kDiff1, kAndOr };
constexpr auto kBitOpNames =
    std::to_array<std::string_view>({"AND", "OR", "XOR", "NOT", "ONE", "DIFF", "DIFF1", "ANDOR"});

using Bits [[gnu::vector_size(16)]] = uint64_t;  // Every supported CPU has registers of this size.

// `combine(mine, theirs)` gets the next Bits of `into` and of `piece`, from the first on. Zeros fill the last.
template <class Combine>
void combine_bytes(char* into, std::string_view piece, Combine combine) {
  const auto step = [&] [[gnu::always_inline]] (size_t at, size_t bytes) {
    Bits mine = {}, theirs = {};
    std::memcpy(&mine, into + at, bytes);
    std::memcpy(&theirs, piece.data() + at, bytes);
    mine = combine(mine, theirs);
    std::memcpy(into + at, &mine, bytes);
  };
  const size_t whole = piece.size() - (piece.size() % sizeof(Bits));
#pragma GCC unroll 4
  for (size_t at = 0; at < whole; at += sizeof(Bits)) step(at, sizeof(Bits));
  if (whole < piece.size()) step(whole, piece.size() - whole);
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
    case BitOp::kNot: return combine_bytes(into, piece, [](Bits, Bits source) { return ~source; });
    case BitOp::kDiff: return combine_bytes(into, piece, [](Bits others, Bits first) { return first & ~others; });
    case BitOp::kDiff1: return combine_bytes(into, piece, [](Bits others, Bits first) { return others & ~first; });
    case BitOp::kOne:
      combine_bytes(into, piece, [&, next = at](Bits once, Bits source) mutable {
        Bits earlier;
        std::memcpy(&earlier, &seen[std::exchange(next, next + sizeof once)], sizeof earlier);
        return (once & ~source) | (source & ~earlier);
      });
      return combine_bytes(seen.data() + at, piece, std::bit_or());
  }
}

// The text of a source is folded into `result`, as if zero bytes followed it.
Answered fold_source_into_result(EvalContext& ctx, BitOp op, std::string& result, std::string& seen,
                                 std::string_view source) {
  KeyAccess key(ctx, source);
  if (const Answered answered = load_key(ctx, key)) return answered;
  const bool zeros_clear = op == BitOp::kAnd || op == BitOp::kAndOr || op == BitOp::kDiff;
  size_t done = 0;
  const auto fold_zeros = [&](size_t end) {
    if (zeros_clear) std::fill_n(result.data() + done, end - done, '\0');
  };
  const KeyState state = key.visit_part(0, key.text_size(), [&](uint64_t at, std::string_view piece) {
    fold_zeros(at);
    apply_bitop_to_piece(op, result, seen, at, piece);
    done = at + piece.size();
  });
  fold_zeros(result.size());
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
Answered fold_all_bitop_sources(EvalContext& ctx, BitOp op, Argv sources, std::string& result) {
  const bool first_apart = op >= BitOp::kDiff;
  const BitOp of_others = first_apart ? BitOp::kOr : op;
  std::string seen(op == BitOp::kOne ? result.size() + sizeof(Bits) : 0, '\0');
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

uint64_t bits_of_both(uint64_t own, uint64_t other) { return own & other; }
uint64_t bits_of_either(uint64_t own, uint64_t other) { return own | other; }
uint64_t bits_of_just_one(uint64_t own, uint64_t other) { return own ^ other; }
uint64_t bits_of_own_only(uint64_t own, uint64_t other) { return own & ~other; }
uint64_t bits_of_other_only(uint64_t own, uint64_t other) { return other & ~own; }

// For kOr and kXor, and for kAnd, whose result begins as its first source.
SparseBitmap fold_sparse_sources(Call& call, BitOp op, Argv keys) {
  SparseBitmap result(call);
  SparseBitmap::Combine combine = bits_of_either;
  for (const std::string_view source : sources_affecting_result(op, keys)) {
    result.combine_with(SparseBitmap::read(call, source), combine);
    if (op != BitOp::kOr) combine = op == BitOp::kAnd ? bits_of_both : bits_of_just_one;
  }
  return result;
}

SparseBitmap bits_of_exactly_one_source(Call& call, Argv keys) {
  SparseBitmap seen(call), repeated(call);
  for (const std::string_view key : sources_affecting_result(BitOp::kOne, keys)) {
    SparseBitmap source = SparseBitmap::read(call, key), common(call);
    common.combine_with(source, bits_of_either);
    common.combine_with(seen, bits_of_both);
    repeated.combine_with(common, bits_of_either);
    seen.combine_with(source, bits_of_either);
  }
  seen.combine_with(repeated, bits_of_own_only);
  return seen;
}

SparseBitmap compute_sparse_bitop(Call& call, BitOp op, Argv keys, uint64_t length) {
  if (op == BitOp::kOne) return bits_of_exactly_one_source(call, keys);
  if (op < BitOp::kNot) return fold_sparse_sources(call, op, keys);
  SparseBitmap first = SparseBitmap::read(call, keys[0]);
  if (op == BitOp::kNot) {
    first.invert(length);
  } else {
    first.combine_with(fold_sparse_sources(call, BitOp::kOr, keys.subspan(1)), op == BitOp::kDiff ? bits_of_own_only
                                                                               : op == BitOp::kDiff1
                                                                                   ? bits_of_other_only
                                                                                   : bits_of_both);
  }
  return first;
}

// A result above kStringBytesMax takes time and space only for the parts in which bits are set.
EvalStatus evaluate_sparse_bitop(EvalContext& ctx, BitOp op, Argv argv, uint64_t length) {
  Call call(ctx, argv);
  const SparseBitmap result = compute_sparse_bitop(call, op, argv.subspan(3), length);
  KeyAccess target(ctx, argv[2]);
  if (call.ok() && call.record_read_result(target.load())) {
    target.drop();
    result.store(target, length, 0);
    notify(ctx, kStringEvent, "set", argv[2]);
    call.count(length);
  }
  return call.finish();
}

}  // namespace

EvalStatus evaluate_bitop(EvalContext& ctx, Argv argv) {
  const auto* name =
      std::ranges::find_if(kBitOpNames, [&](std::string_view word) { return equals_ignoring_case(argv[1], word); });
  if (name == kBitOpNames.end()) return fail(ctx, kSyntaxError);
  const auto op = static_cast<BitOp>(name - kBitOpNames.begin());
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
  if (longest > kStringBytesMax) return evaluate_sparse_bitop(ctx, op, argv, longest);
  // Large sources would delay the other clients of the event loop.
  constexpr size_t kCombinedBytesInUnit = 1024;
  if (!ctx.rows.work.spend(longest * (argv.size() - 2) / kCombinedBytesInUnit)) return EvalStatus::kNeedsRows;

  std::string& result = value_scratch();
  result.assign(longest, op == BitOp::kAnd || op == BitOp::kNot ? '\xff' : '\0');
  if (const Answered answered = fold_all_bitop_sources(ctx, op, argv.subspan(3), result)) return *answered;
  KeyAccess target(ctx, argv[2]);
  if (const Answered answered = load_key(ctx, target)) return *answered;
  if (longest == 0) {
    target.erase();
    return answer(ctx, 0);
  }
  Call call(ctx, argv);
  put_string_keeping_sparse(call, target, result, 0, /*saved_share=*/2);
  if (!call.ok()) return call.finish();
  notify(ctx, kStringEvent, "set", argv[2]);
  return answer(ctx, static_cast<int64_t>(longest));
}

}  // namespace cairn::server
