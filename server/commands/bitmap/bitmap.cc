// Strings as rows of bits, the most significant bit of each byte first.
#include <algorithm>
#include <bit>
#include <cstring>
#include <functional>
#include <limits>
#include <vector>

#include "server/commands/arguments.h"
#include "server/commands/bitmap/bit_count.h"
#include "server/commands/bitmap/bitmap_commands.h"
#include "server/commands/eviction.h"
#include "server/commands/string/string_editor.h"

namespace cairn::server {
namespace {

constexpr std::string_view kBadOffset = "ERR bit offset is not an integer or out of range";
constexpr std::string_view kBadBit = "ERR bit is not an integer or out of range";

uint8_t byte_at(std::string_view text, size_t at) { return static_cast<uint8_t>(text[at]); }

bool bit_at(std::string_view text, uint64_t offset) {
  const uint64_t byte = offset / 8;
  return byte < text.size() && (byte_at(text, byte) >> (7 - offset % 8) & 1) != 0;
}

// `unit` 0: a plain offset. Else "#3" is the third field of so many bits; Redis lets the product wrap around.
bool read_offset(EvalContext& ctx, std::string_view text, int unit, uint64_t& offset) {
  const bool in_units = unit != 0 && text.starts_with('#');
  int64_t value = 0;
  if (!read_integer(ctx, text.substr(in_units ? 1 : 0), value, kBadOffset)) return false;
  if (in_units) value = static_cast<int64_t>(static_cast<uint64_t>(value) * static_cast<uint64_t>(unit));
  if (value < 0 || static_cast<size_t>(value / 8) >= kBitmapBytesMax) {
    ctx.reply.error(kBadOffset);
    return false;
  }
  offset = static_cast<uint64_t>(value);
  return true;
}

int64_t count_bits(std::string_view text, int64_t first, int64_t last) {
  const auto begin = static_cast<size_t>(first / 8), end = static_cast<size_t>(last / 8) + 1;
  const auto count = static_cast<int64_t>(count_set_bits(text.substr(begin, end - begin)));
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

// The arguments of BITCOUNT or BITPOS that limit the search.
struct BitRange {
  Positions positions{0, -1};
  bool bits = false;  // The positions count bits, and not bytes.
};

// These two return false if an error was written.
bool read_bitcount_range(EvalContext& ctx, Argv argv, BitRange& range) {
  if (argv.size() == 3 || argv.size() > 5) {
    ctx.reply.error(kSyntaxError);
    return false;
  }
  if (argv.size() == 2) return true;
  if (!read_integer(ctx, argv[2], range.positions.start) || !read_integer(ctx, argv[3], range.positions.end))
    return false;
  return argv.size() == 4 || read_unit(ctx, argv[4], range.bits);
}

bool read_bitpos_range(EvalContext& ctx, Argv argv, BitRange& range) {
  if (argv.size() > 6) {
    ctx.reply.error(kSyntaxError);
    return false;
  }
  return (argv.size() <= 3 || read_integer(ctx, argv[3], range.positions.start)) &&
         (argv.size() != 6 || read_unit(ctx, argv[5], range.bits)) &&
         (argv.size() <= 4 || read_integer(ctx, argv[4], range.positions.end));
}

// As in Redis, a bad range is an error whatever the key holds.
Answered load_string_and_range(EvalContext& ctx, Argv argv, KeyAccess& key,
                               bool (*read_range)(EvalContext&, Argv, BitRange&), BitRange& range) {
  return read_range(ctx, argv, range) ? load_string(ctx, key) : EvalStatus::kDone;
}

// From positions given in bytes or bits to bits of a string of `size` bytes.
Positions bits_within(const BitRange& range, size_t size) {
  const auto bytes = static_cast<int64_t>(size);
  if (range.bits) return range.positions.within(bytes * 8);
  const Positions part = range.positions.within(bytes);
  if (part.empty()) return {0, -1};
  return {part.start * 8, part.end * 8 + 7};
}

// `visit(text, base, bits)` gets the stored pieces of the bits `part` of a loaded string. All other bits are clear.
// `base` is the bit at which `text` begins, and `bits` count from there.
template <class Visit>
Answered visit_bits(EvalContext& ctx, KeyAccess& key, Positions part, Visit visit) {
  if (part.empty()) return std::nullopt;
  const auto first = static_cast<uint64_t>(part.start / 8), size = static_cast<uint64_t>(part.end / 8) + 1 - first;
  const uint64_t stored = key.chunked() ? std::min(size, key.layout().stored_bytes_max()) : size;
  if (!ctx.rows.work.spend(WorkBudget::of_scanned(stored))) return EvalStatus::kNeedsRows;
  const auto see = [&](uint64_t offset, std::string_view text) {
    const auto base = static_cast<int64_t>(8 * offset);
    visit(text, base,
          Positions{std::max(part.start, base) - base, std::min(part.end - base, 8 * std::ssize(text) - 1)});
  };
  return go_on(ctx, key.visit_part(first, size, std::ref(see)));
}

// Goes on with the first bit of `part` that is like `bit`, or -1. It reads in steps that grow, because a command runs
// again for each fetch.
Answered search_bit(EvalContext& ctx, KeyAccess& key, Positions part, bool bit, int64_t& found) {
  constexpr int64_t kFirstStepBits = int64_t{8} * 64 << 10, kStepGrowth = 8;
  found = -1;
  for (int64_t most = kFirstStepBits; found < 0 && !part.empty(); most *= kStepGrowth) {
    const Positions step{part.start, std::min(part.end, part.start + most - 1)};
    int64_t next = step.start;
    const auto pass_gap = [&](int64_t end) {
      if (found < 0 && !bit && next < end) found = next;
    };
    const auto search = [&](std::string_view text, int64_t base, Positions piece) {
      pass_gap(base + piece.start);
      next = base + piece.end + 1;
      if (const int64_t at = found < 0 ? find_bit(text, piece.start, piece.end, bit) : -1; at >= 0) found = base + at;
    };
    if (const Answered answered = visit_bits(ctx, key, step, search)) return answered;
    pass_gap(step.end + 1);
    part.start = step.end + 1;
  }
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

  uint64_t end() const { return offset + static_cast<uint64_t>(bits); }
  ByteRange bytes() const { return {offset / 8, pieces_for(end(), 8) - offset / 8, kind != Kind::kGet}; }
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

uint64_t read_bit_field(StringEditor& text, const FieldOp& op) {
  uint64_t bits = 0;
  for (uint64_t at = op.offset; at < op.end();) {
    const unsigned byte = static_cast<uint8_t>(text.byte_at(at / 8));
    for (const uint64_t stop = std::min(op.end(), at / 8 * 8 + 8); at < stop; ++at)
      bits = bits << 1 | (byte >> (7 - at % 8) & 1);
  }
  return extended(op, bits);
}

void write_field(StringEditor& text, const FieldOp& op, uint64_t value) {
  for (uint64_t at = op.offset; at < op.end();) {
    const uint64_t place = at / 8;
    char byte = text.byte_at(place);
    for (; at < op.end() && at / 8 == place; ++at) {
      const int mask = 1 << (7 - at % 8);
      byte = static_cast<char>((value >> (op.end() - 1 - at) & 1) != 0 ? byte | mask : byte & ~mask);
    }
    text.write(place, {&byte, 1});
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

FieldResult run_field_op(RespWriter& reply, StringEditor& text, const FieldOp& op) {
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

// Each field gets an item in the reply. The key is a loaded string, or absent.
EvalStatus run_field_ops(EvalContext& ctx, KeyAccess& key, std::span<const FieldOp> ops) {
  std::vector<ByteRange> ranges(ops.size());
  std::ranges::transform(ops, ranges.begin(), &FieldOp::bytes);
  StringEditor text(ctx, key);
  if (const Answered answered = text.load(ranges)) return *answered;
  ctx.reply.array(ops.size());
  FieldResult most = FieldResult::kNotWritten;
  for (const FieldOp& op : ops) most = std::max(most, run_field_op(ctx.reply, text, op));
  if (!text.grows() && most != FieldResult::kChanged) return EvalStatus::kDone;
  text.save();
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
  if (bytes_min > kBitmapBytesMax) return fail(ctx, kBadOffset);

  const Asking asking(ctx, !writes);
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_string(ctx, key)) return *answered;
  if (bytes_min > key.text_size() && is_above_limit(ctx.rows, bytes_min)) return fail(ctx, kValueAboveLimit);
  return run_field_ops(ctx, key, ops);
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
  const FieldOp op{.kind = FieldOp::Kind::kSet, .bits = 1, .offset = offset, .operand = bit};
  const ByteRange range = op.bytes();
  StringEditor text(ctx, key);
  if (const Answered answered = text.load({&range, 1})) return *answered;
  if (run_field_op(ctx.reply, text, op) == FieldResult::kChanged || text.grows()) {
    text.save();
    notify(ctx, kStringEvent, "setbit", argv[1]);
  }
  return EvalStatus::kDone;
}

EvalStatus evaluate_getbit(EvalContext& ctx, Argv argv) {
  uint64_t offset = 0;
  if (!read_offset(ctx, argv[2], 0, offset)) return EvalStatus::kDone;
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_string(ctx, key)) return *answered;
  const size_t byte = offset / 8;
  if (byte >= key.text_size()) return answer(ctx, 0);
  bool bit = false;
  const auto see = [&](uint64_t, std::string_view piece) { bit = bit_at(piece, offset % 8); };
  if (const Answered answered = go_on(ctx, key.visit_part(byte, 1, see))) return *answered;
  return answer(ctx, bit ? 1 : 0);
}

EvalStatus evaluate_bitcount(EvalContext& ctx, Argv argv) {
  KeyAccess key(ctx, argv[1], ctx.slot);
  BitRange range;
  if (const Answered answered = load_string_and_range(ctx, argv, key, read_bitcount_range, range)) return *answered;
  if (!key.found() || range.positions.reversed_from_end()) return answer(ctx, 0);
  int64_t count = 0;
  const auto add = [&](std::string_view text, int64_t, Positions piece) {
    count += count_bits(text, piece.start, piece.end);
  };
  if (const Answered answered = visit_bits(ctx, key, bits_within(range, key.text_size()), add)) return *answered;
  return answer(ctx, count);
}

EvalStatus evaluate_bitpos(EvalContext& ctx, Argv argv) {
  int64_t bit = 0;
  if (!read_integer(ctx, argv[2], bit)) return EvalStatus::kDone;
  if (bit != 0 && bit != 1) return fail(ctx, "ERR The bit argument must be 1 or 0.");
  KeyAccess key(ctx, argv[1], ctx.slot);
  BitRange range;
  if (const Answered answered = load_string_and_range(ctx, argv, key, read_bitpos_range, range)) return *answered;
  if (!key.found()) return answer(ctx, bit == 1 ? -1 : 0);
  const Positions part = bits_within(range, key.text_size());
  if (part.empty()) return answer(ctx, -1);
  int64_t found = -1;
  if (const Answered answered = search_bit(ctx, key, part, bit == 1, found)) return *answered;
  // Without an end the string goes on with zeros for ever.
  if (found < 0 && bit == 0 && argv.size() < 5) return answer(ctx, part.end + 1);
  return answer(ctx, found);
}

EvalStatus evaluate_bitfield(EvalContext& ctx, Argv argv) { return bitfield(ctx, argv, true); }
EvalStatus evaluate_bitfield_ro(EvalContext& ctx, Argv argv) { return bitfield(ctx, argv, false); }

}  // namespace cairn::server
