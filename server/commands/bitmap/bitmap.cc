// Strings as rows of bits, the most significant bit of each byte first.
#include <algorithm>
#include <array>
#include <bit>
#include <cstring>
#include <functional>
#include <limits>
#include <vector>

#include "base/codec.h"
#include "server/commands/arguments.h"
#include "server/commands/bitmap/bitmap_commands.h"
#include "server/commands/bitmap/touched_chunks.h"
#include "server/commands/eviction.h"

namespace cairn::server {
namespace {

constexpr std::string_view kBadOffset = "ERR bit offset is not an integer or out of range";
constexpr std::string_view kBadBit = "ERR bit is not an integer or out of range";

uint8_t byte_at(std::string_view text, size_t at) { return static_cast<uint8_t>(text[at]); }

bool bit_at(std::string_view text, uint64_t offset) {
  const uint64_t byte = offset / 8;
  return byte < text.size() && (byte_at(text, byte) >> (7 - offset % 8) & 1) != 0;
}

void set_bit(std::string& text, uint64_t offset, bool on) {
  char& byte = text[offset / 8];
  const int mask = 1 << (7 - offset % 8);
  byte = static_cast<char>(on ? byte | mask : byte & ~mask);
}

// `unit` 0: a plain offset. Else "#3" is the third field of so many bits; Redis lets the product wrap around.
bool read_offset(EvalContext& ctx, std::string_view text, int unit, uint64_t& offset) {
  const bool in_units = unit != 0 && text.starts_with('#');
  int64_t value = 0;
  if (!read_integer(ctx, text.substr(in_units ? 1 : 0), value, kBadOffset)) return false;
  if (in_units) value = static_cast<int64_t>(static_cast<uint64_t>(value) * static_cast<uint64_t>(unit));
  if (value < 0 || static_cast<size_t>(value / 8) >= kStringBytesMax) {
    ctx.reply.error(kBadOffset);
    return false;
  }
  offset = static_cast<uint64_t>(value);
  return true;
}

int64_t count_bits(std::string_view text, int64_t first, int64_t last) {
  const auto begin = static_cast<size_t>(first / 8), end = static_cast<size_t>(last / 8) + 1;
  int64_t count = 0;
  size_t at = begin;
  for (; at + 8 <= end; at += 8) {
    uint64_t word = 0;
    std::memcpy(&word, text.data() + at, 8);
    count += std::popcount(word);
  }
  for (; at < end; ++at) count += std::popcount(byte_at(text, at));
  const unsigned before = byte_at(text, begin) >> (8 - first % 8);
  const unsigned behind = byte_at(text, end - 1) & ((1u << (7 - last % 8)) - 1);
  return count - std::popcount(before) - std::popcount(behind);
}

// The first bit in [first, last] that is like `bit`, or -1.
int64_t find_bit(std::string_view text, int64_t first, int64_t last, bool bit) {
  const uint64_t other = bit ? 0 : ~0ull;
  for (int64_t at = first; at <= last;) {
    uint64_t word = 0;
    if (at % 8 == 0 && at + 63 <= last) {
      std::memcpy(&word, text.data() + at / 8, 8);
      if (word == other) {
        at += 64;
        continue;
      }
    }
    if (bit_at(text, static_cast<uint64_t>(at)) == bit) return at;
    ++at;
  }
  return -1;
}

// False: an error was written.
bool read_unit(EvalContext& ctx, std::string_view text, bool& bits) {
  bits = equals_ignoring_case(text, "BIT");
  if (bits || equals_ignoring_case(text, "BYTE")) return true;
  ctx.reply.error(kSyntaxError);
  return false;
}

// From positions given in bytes or bits to bits of a string of `size` bytes.
Positions bits_within(const Positions& range, size_t size, bool bits) {
  const auto bytes = static_cast<int64_t>(size);
  if (bits) return range.within(bytes * 8);
  const Positions part = range.within(bytes);
  if (part.empty()) return {0, -1};
  return {part.start * 8, part.end * 8 + 7};
}

// `visit(text, base, bits)` gets the bits `part` of a loaded string in pieces, until it returns false. `base` is the
// bit at which `text` begins, and `bits` count from there. Pieces grow, because a command runs again for each fetch.
template <class Visit>
Answered visit_bits(EvalContext& ctx, KeyAccess& key, Positions part, Visit visit) {
  constexpr size_t kFirstPieceBytes = size_t{64} << 10, kPieceGrowth = 8;
  for (size_t most = kFirstPieceBytes; !part.empty(); most *= kPieceGrowth) {
    const int64_t base = part.start / 8 * 8;
    const size_t size = std::min(most, static_cast<size_t>(part.end - base) / 8 + 1);
    if (!ctx.rows.work.spend(WorkBudget::of_scanned(size))) return EvalStatus::kNeedsRows;
    std::string_view text;
    if (const Answered answered = go_on(ctx, key.read_part(static_cast<size_t>(base / 8), size, text))) return answered;
    const int64_t behind = base + 8 * static_cast<int64_t>(size);
    if (!visit(text, base, Positions{part.start - base, std::min(part.end, behind - 1) - base})) break;
    part.start = behind;
  }
  return std::nullopt;
}

// ---- BITOP ----

// From kOne on they need kLaterCommandsLevel. From kDiff on they set the first source against the union of the others.
enum class BitOp : uint8_t { kAnd, kOr, kXor, kNot, kOne, kDiff, kDiff1, kAndOr };
constexpr auto kBitOpNames =
    std::to_array<std::string_view>({"AND", "OR", "XOR", "NOT", "ONE", "DIFF", "DIFF1", "ANDOR"});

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
void fold_piece(BitOp op, std::string& result, std::string& seen, size_t at, std::string_view piece) {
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
Answered fold(EvalContext& ctx, BitOp op, std::string& result, std::string& seen, std::string_view source) {
  KeyAccess key(ctx, source);
  if (const Answered answered = load_key(ctx, key)) return answered;
  size_t at = 0;
  const KeyState state = key.visit_text([&](std::string_view piece) {
    fold_piece(op, result, seen, at, piece);
    at += piece.size();
  });
  if (op == BitOp::kAnd || op == BitOp::kAndOr || op == BitOp::kDiff)
    std::fill(result.begin() + static_cast<std::ptrdiff_t>(at), result.end(), '\0');
  return go_on(ctx, state);
}

// The sources whose bits count. A second time changes nothing, or undoes the first with XOR and ONE.
std::vector<std::string_view> counting_sources(BitOp op, Argv keys) {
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

// One source after another: of long ones only the result is in memory.
Answered fold_sources(EvalContext& ctx, BitOp op, Argv sources, std::string& result) {
  const bool first_apart = op >= BitOp::kDiff;
  const BitOp of_others = first_apart ? BitOp::kOr : op;
  std::string seen(op == BitOp::kOne ? result.size() + sizeof(uint64_t) : 0, '\0');
  for (const std::string_view source : counting_sources(of_others, sources.subspan(first_apart ? 1 : 0))) {
    if (const Answered answered = fold(ctx, of_others, result, seen, source)) return answered;
  }
  return first_apart ? fold(ctx, op, result, seen, sources[0]) : std::nullopt;
}

// Goes on with the length of the longest source. All rows are asked for together.
Answered longest_source(EvalContext& ctx, Argv keys, size_t& longest) {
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

// ---- BITFIELD ----

enum class Overflow : uint8_t { kWrap, kSaturate, kFail };

struct FieldOp {
  enum class Kind : uint8_t { kGet, kSet, kAdd } kind = Kind::kGet;
  Overflow overflow = Overflow::kWrap;
  bool is_signed = false;
  int bits = 0;
  uint64_t offset = 0;
  int64_t operand = 0;
};

// False: an error was written.
bool read_field_type(EvalContext& ctx, std::string_view text, FieldOp& op) {
  int64_t bits = 0;
  op.is_signed = text.starts_with('i');
  const bool valid = (op.is_signed || text.starts_with('u')) && parse_integer(until_zero(text.substr(1)), bits) &&
                     bits >= 1 && bits <= (op.is_signed ? 64 : 63);
  if (!valid) {
    ctx.reply.error("ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.");
  }
  op.bits = static_cast<int>(bits);
  return valid;
}

bool read_overflow(EvalContext& ctx, std::string_view text, Overflow& overflow) {
  if (equals_ignoring_case(text, "WRAP")) {
    overflow = Overflow::kWrap;
  } else if (equals_ignoring_case(text, "SAT")) {
    overflow = Overflow::kSaturate;
  } else if (equals_ignoring_case(text, "FAIL")) {
    overflow = Overflow::kFail;
  } else {
    ctx.reply.error("ERR Invalid OVERFLOW type specified");
    return false;
  }
  return true;
}

// False: an error was written.
bool parse_field_ops(EvalContext& ctx, Argv argv, std::vector<FieldOp>& ops) {
  Overflow overflow = Overflow::kWrap;
  for (size_t i = 2; i < argv.size(); ++i) {
    const size_t behind = argv.size() - i - 1;
    FieldOp op;
    op.overflow = overflow;
    if (equals_ignoring_case(argv[i], "OVERFLOW") && behind >= 1) {
      if (!read_overflow(ctx, argv[++i], overflow)) return false;
      continue;
    }
    if (equals_ignoring_case(argv[i], "SET") && behind >= 3) {
      op.kind = FieldOp::Kind::kSet;
    } else if (equals_ignoring_case(argv[i], "INCRBY") && behind >= 3) {
      op.kind = FieldOp::Kind::kAdd;
    } else if (!equals_ignoring_case(argv[i], "GET") || behind < 2) {
      ctx.reply.error(kSyntaxError);
      return false;
    }
    if (!read_field_type(ctx, argv[i + 1], op) || !read_offset(ctx, argv[i + 2], op.bits, op.offset)) return false;
    i += 2;
    if (op.kind != FieldOp::Kind::kGet && !read_integer(ctx, argv[++i], op.operand)) return false;
    ops.push_back(op);
  }
  return true;
}

// The bits with the sign, if there is one, spread over all 64.
uint64_t extended(const FieldOp& op, uint64_t bits) {
  const int unused = 64 - op.bits;
  if (op.is_signed) return static_cast<uint64_t>(static_cast<int64_t>(bits << unused) >> unused);
  return bits << unused >> unused;
}

uint64_t read_bit_field(std::string_view text, const FieldOp& op) {
  uint64_t bits = 0;
  for (int i = 0; i < op.bits; ++i) bits = bits << 1 | (bit_at(text, op.offset + static_cast<uint64_t>(i)) ? 1 : 0);
  return extended(op, bits);
}

void write_field(std::string& text, const FieldOp& op, uint64_t value) {
  for (int i = 0; i < op.bits; ++i) {
    set_bit(text, op.offset + static_cast<uint64_t>(i), (value >> (op.bits - 1 - i) & 1) != 0);
  }
}

// How value + delta leaves the field: 1 above, -1 below, 0 not. As Redis decides it, differences wrap around: a value
// that is far below a signed field counts as above.
int leaves_unsigned(const FieldOp& op, uint64_t value, int64_t delta) {
  const uint64_t max = (1ull << op.bits) - 1;
  if (value > max || (delta > 0 && delta > static_cast<int64_t>(max - value))) return 1;
  return delta < 0 && delta < static_cast<int64_t>(0 - value) ? -1 : 0;
}
int leaves_signed(const FieldOp& op, int64_t value, int64_t delta) {
  const int64_t max = std::numeric_limits<int64_t>::max() >> (64 - op.bits);
  const int64_t min = -max - 1;
  const auto room_above = static_cast<int64_t>(static_cast<uint64_t>(max) - static_cast<uint64_t>(value));
  const auto room_below = static_cast<int64_t>(static_cast<uint64_t>(min) - static_cast<uint64_t>(value));
  const bool narrow = op.bits != 64;
  if (value > max || ((narrow || (value >= 0 && delta > 0)) && delta > room_above)) return 1;
  if (value < min || ((narrow || (value < 0 && delta < 0)) && delta < room_below)) return -1;
  return 0;
}

// SET is an addition to nothing. Empty: the field would be left and OVERFLOW FAIL is on.
std::optional<uint64_t> new_value(const FieldOp& op, uint64_t old) {
  const bool adds = op.kind == FieldOp::Kind::kAdd;
  const uint64_t value = adds ? old : static_cast<uint64_t>(op.operand);
  const int64_t delta = adds ? op.operand : 0;
  const int left =
      op.is_signed ? leaves_signed(op, static_cast<int64_t>(value), delta) : leaves_unsigned(op, value, delta);
  if (left != 0 && op.overflow == Overflow::kFail) return std::nullopt;
  if (left == 0 || op.overflow == Overflow::kWrap) return extended(op, value + static_cast<uint64_t>(delta));
  const uint64_t all = ~0ull >> (64 - op.bits);
  if (!op.is_signed) return left > 0 ? all : 0;
  return left > 0 ? all >> 1 : ~(all >> 1);
}

enum class FieldResult : uint8_t { kNotWritten, kSame, kChanged };

FieldResult run_field_op(RespWriter& reply, std::string& text, const FieldOp& op) {
  const uint64_t old = read_bit_field(text, op);
  const std::optional<uint64_t> value = op.kind == FieldOp::Kind::kGet ? old : new_value(op, old);
  if (!value) {
    reply.null();
    return FieldResult::kNotWritten;
  }
  reply.integer(static_cast<int64_t>(op.kind == FieldOp::Kind::kSet ? old : *value));
  if (op.kind == FieldOp::Kind::kGet) return FieldResult::kNotWritten;
  if (*value == old) return FieldResult::kSame;
  write_field(text, op, *value);
  return FieldResult::kChanged;
}

// Each field gets an item in the reply. The key is a loaded string, or absent; zero bytes fill it up to `bytes_min`,
// which is 0 if no field is written. Of a string in chunks only those of the fields are read, unless it grows by much.
EvalStatus run_field_ops(EvalContext& ctx, KeyAccess& key, std::span<FieldOp> ops, size_t bytes_min,
                         size_t reply_start) {
  const bool grows = bytes_min > key.text_size();
  if (grows && is_above_limit(ctx.rows, bytes_min)) {
    ctx.reply.rollback(reply_start);
    return fail(ctx, kValueAboveLimit);
  }
  const auto ends = [&](KeyState state) {
    if (state == KeyState::kCorrupt) ctx.reply.rollback(reply_start);
    return go_on(ctx, state).transform([](EvalStatus status) {
      return status == EvalStatus::kDone ? EvalStatus::kRefused : status;
    });
  };
  std::optional<TouchedChunks> chunks;
  if (key.chunked() && (!grows || key.can_put_part(bytes_min - 1, 1))) {
    chunks.emplace(key, bytes_min);
    for (const FieldOp& op : ops) {
      for (int bit = 0; bit < op.bits; bit += 8) chunks->touch(op.offset + static_cast<uint64_t>(bit));
      chunks->touch(op.offset + static_cast<uint64_t>(op.bits) - 1);
    }
    if (const Answered answered = ends(chunks->read(ctx.rows.work))) return *answered;
    for (FieldOp& op : ops) op.offset = chunks->place_of(op.offset);
  } else if (key.chunked()) {
    if (const Answered answered = ends(key.load_text())) return *answered;
  }
  if (bytes_min == 0) {
    for (const FieldOp& op : ops)
      ctx.reply.integer(static_cast<int64_t>(read_bit_field(chunks ? chunks->text : key.meta().payload, op)));
    return EvalStatus::kDone;
  }
  if (!chunks && !ctx.rows.take_memory(std::max(bytes_min, key.text_size()))) return EvalStatus::kNeedsRows;
  std::string& text = chunks ? chunks->text : editable_copy(key, bytes_min);
  FieldResult most = FieldResult::kNotWritten;
  for (const FieldOp& op : ops) most = std::max(most, run_field_op(ctx.reply, text, op));
  if (!grows && most != FieldResult::kChanged) return EvalStatus::kDone;
  if (!chunks) {
    key.put_string(text, {}, key.meta().expire_ms);
  } else if (const Answered answered = ends(chunks->write())) {
    return *answered;
  }
  if (most != FieldResult::kNotWritten) {
    notify(ctx, kStringEvent, "setbit", key.user_key());
  } else {  // OVERFLOW FAIL has refused every field, but the string was created or has grown.
    send_feed_event(ctx, kStringEvent, "setbit", key.user_key());
  }
  return EvalStatus::kDone;
}

EvalStatus bitfield(EvalContext& ctx, Argv argv, bool may_write) {
  std::vector<FieldOp> ops;
  if (!parse_field_ops(ctx, argv, ops)) return EvalStatus::kDone;
  size_t bytes_min = 0;
  for (const FieldOp& op : ops) {
    if (op.kind == FieldOp::Kind::kGet) continue;
    bytes_min = std::max<size_t>(bytes_min, (op.offset + static_cast<uint64_t>(op.bits) - 1) / 8 + 1);
  }
  const bool writes = bytes_min != 0;
  if (writes && !may_write) return fail(ctx, "ERR BITFIELD_RO only supports the GET subcommand");
  if (bytes_min > kStringBytesMax) return fail(ctx, kBadOffset);

  const Asking asking(ctx, !writes);
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_string(ctx, key)) return *answered;
  const size_t reply_start = ctx.reply.size();
  ctx.reply.array(ops.size());
  return run_field_ops(ctx, key, ops, bytes_min, reply_start);
}

// Of a string in chunks that grows by little at most: one chunk is read and written. Goes on with any other.
Answered set_bit_in_chunk(EvalContext& ctx, KeyAccess& key, uint64_t offset, bool bit) {
  const size_t byte = offset / 8;
  if (!key.can_put_part(byte, 1)) return std::nullopt;
  std::string_view part;
  if (const Answered answered = go_on(ctx, key.read_part(byte, byte < key.text_size() ? 1 : 0, part))) return answered;
  const bool before = bit_at(part, offset % 8);
  if (before != bit || part.empty()) {
    std::string changed(1, part.empty() ? '\0' : part[0]);
    set_bit(changed, offset % 8, bit);
    if (const Answered answered = go_on(ctx, key.put_part(byte, changed))) return answered;
    notify(ctx, kStringEvent, "setbit", key.user_key());
  }
  return answer(ctx, before ? 1 : 0);
}

}  // namespace

EvalStatus evaluate_setbit(EvalContext& ctx, Argv argv) {
  uint64_t offset = 0;
  int64_t bit = 0;
  if (!read_offset(ctx, argv[2], 0, offset) || !read_integer(ctx, argv[3], bit, kBadBit)) return EvalStatus::kDone;
  if (bit != 0 && bit != 1) return fail(ctx, kBadBit);
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_string(ctx, key)) return *answered;
  if (is_above_limit(ctx.rows, offset / 8 + 1)) return fail(ctx, kValueAboveLimit);
  if (const Answered answered = set_bit_in_chunk(ctx, key, offset, bit != 0)) return *answered;
  if (const Answered answered = go_on(ctx, key.load_text())) return *answered;
  const bool before = bit_at(key.meta().payload, offset);
  if (before == (bit != 0) && key.meta().payload.size() > offset / 8) return answer(ctx, bit);  // nothing is written
  if (!ctx.rows.take_memory(std::max<uint64_t>(offset / 8 + 1, key.text_size()))) return EvalStatus::kNeedsRows;
  std::string& text = editable_copy(key, offset / 8 + 1);
  set_bit(text, offset, bit != 0);
  answer(ctx, before ? 1 : 0);
  key.put_string(text, {}, key.meta().expire_ms);
  notify(ctx, kStringEvent, "setbit", argv[1]);
  return EvalStatus::kDone;
}

EvalStatus evaluate_getbit(EvalContext& ctx, Argv argv) {
  uint64_t offset = 0;
  if (!read_offset(ctx, argv[2], 0, offset)) return EvalStatus::kDone;
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_string(ctx, key)) return *answered;
  const size_t byte = offset / 8;
  if (byte >= key.text_size()) return answer(ctx, 0);
  std::string_view part;
  if (const Answered answered = go_on(ctx, key.read_part(byte, 1, part))) return *answered;
  return answer(ctx, bit_at(part, offset % 8) ? 1 : 0);
}

EvalStatus evaluate_bitcount(EvalContext& ctx, Argv argv) {
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_string(ctx, key)) return *answered;
  if (!key.found()) return answer(ctx, 0);
  if (argv.size() == 3 || argv.size() > 5) return fail(ctx, kSyntaxError);
  Positions range{0, -1};
  bool bits = false;
  if (argv.size() > 3) {
    if (!read_integer(ctx, argv[2], range.start) || !read_integer(ctx, argv[3], range.end)) return EvalStatus::kDone;
    if (range.reversed_from_end()) return answer(ctx, 0);
    if (argv.size() == 5 && !read_unit(ctx, argv[4], bits)) return EvalStatus::kDone;
  }
  int64_t count = 0;
  const auto add = [&](std::string_view text, int64_t, Positions piece) {
    count += count_bits(text, piece.start, piece.end);
    return true;
  };
  if (const Answered answered = visit_bits(ctx, key, bits_within(range, key.text_size(), bits), add)) return *answered;
  return answer(ctx, count);
}

EvalStatus evaluate_bitpos(EvalContext& ctx, Argv argv) {
  int64_t bit = 0;
  if (!read_integer(ctx, argv[2], bit)) return EvalStatus::kDone;
  if (bit != 0 && bit != 1) return fail(ctx, "ERR The bit argument must be 1 or 0.");
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_string(ctx, key)) return *answered;
  if (!key.found()) return answer(ctx, bit == 1 ? -1 : 0);
  if (argv.size() > 6) return fail(ctx, kSyntaxError);
  Positions range{0, -1};
  bool bits = false;
  if (argv.size() > 3 && !read_integer(ctx, argv[3], range.start)) return EvalStatus::kDone;
  if (argv.size() == 6 && !read_unit(ctx, argv[5], bits)) return EvalStatus::kDone;
  if (argv.size() > 4 && !read_integer(ctx, argv[4], range.end)) return EvalStatus::kDone;
  const Positions part = bits_within(range, key.text_size(), bits);
  if (part.empty()) return answer(ctx, -1);
  int64_t found = -1;
  const auto search = [&](std::string_view text, int64_t base, Positions piece) {
    if (const int64_t at = find_bit(text, piece.start, piece.end, bit == 1); at >= 0) found = base + at;
    return found < 0;
  };
  if (const Answered answered = visit_bits(ctx, key, part, search)) return *answered;
  // Without an end the string goes on with zeros for ever.
  if (found < 0 && bit == 0 && argv.size() < 5) return answer(ctx, part.end + 1);
  return answer(ctx, found);
}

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
  const bool target_missing = KeyAccess(ctx, argv[2]).load() == KeyState::kNeedsRows;  // asked for with the others
  size_t longest = 0;
  if (const Answered answered = longest_source(ctx, argv.subspan(3), longest)) return *answered;
  if (target_missing) return EvalStatus::kNeedsRows;

  std::string& result = value_scratch();
  result.assign(longest, op == BitOp::kAnd ? '\xff' : '\0');
  if (const Answered answered = fold_sources(ctx, op, argv.subspan(3), result)) return *answered;
  KeyAccess target(ctx, argv[2]);
  if (const Answered answered = load_key(ctx, target)) return *answered;
  if (result.empty()) {
    target.erase();
  } else {
    target.put_string(result, {}, 0);
    notify(ctx, kStringEvent, "set", argv[2]);
  }
  return answer(ctx, static_cast<int64_t>(result.size()));
}

EvalStatus evaluate_bitfield(EvalContext& ctx, Argv argv) { return bitfield(ctx, argv, true); }
EvalStatus evaluate_bitfield_ro(EvalContext& ctx, Argv argv) { return bitfield(ctx, argv, false); }

}  // namespace cairn::server
