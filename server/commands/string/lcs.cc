// LCS: the longest common subsequence of two strings, by the table of dynamic programming.
#include <algorithm>
#include <array>
#include <cstring>
#include <memory>
#include <vector>

#include "server/commands/arguments.h"
#include "server/commands/string/string_commands.h"

namespace cairn::server {
namespace {

struct LcsOptions {
  bool length = false, positions = false, with_lengths = false;
  int64_t length_min = 0;
};

// False: an error was written.
bool parse_lcs_options(EvalContext& ctx, Argv argv, LcsOptions& options) {
  for (size_t i = 3; i < argv.size(); ++i) {
    if (equals_ignoring_case(argv[i], "IDX")) {
      options.positions = true;
    } else if (equals_ignoring_case(argv[i], "LEN")) {
      options.length = true;
    } else if (equals_ignoring_case(argv[i], "WITHMATCHLEN")) {
      options.with_lengths = true;
    } else if (equals_ignoring_case(argv[i], "MINMATCHLEN") && i + 1 < argv.size()) {
      if (!read_integer(ctx, argv[++i], options.length_min)) return false;
    } else {
      ctx.reply.error(kSyntaxError);
      return false;
    }
  }
  if (!options.positions || !options.length) return true;
  ctx.reply.error("ERR If you want both the length and indexes, please just use IDX.");
  return false;
}

// The table of dynamic programming, one bit for each cell instead of a length: whether the longest common subsequence
// of the first i bytes of `a` and the first j bytes of `b` is longer than that with j - 1 bytes. 64 cells of a row are
// computed at once (Hyyro, "Bit-parallel LCS-length computation revisited", 2004), and the lengths are not needed to
// walk back.
class Table {
 public:
  // As Redis has it, whose cells take 4 bytes. Strings have at most 2^25 bytes.
  static bool fits(size_t a_bytes, size_t b_bytes) {
    return (a_bytes + 1) * (b_bytes + 1) * sizeof(uint32_t) <= kStringBytesMax;
  }
  Table(std::string_view a, std::string_view b)
      : row_bytes_(b.size() / 8 + 1), rows_(std::make_unique_for_overwrite<uint8_t[]>(a.size() * row_bytes_)) {
    const size_t words = b.size() / 64 + 1;
    const Matches matches(a, b, words);
    std::vector<uint64_t> row(words, ~0ull);
    for (size_t i = 0; i < a.size(); ++i) {
      const uint64_t* equal = matches.of(a[i]);
      unsigned char carry = 0;
      for (size_t word = 0; word < words; ++word) {
        const uint64_t above = row[word];
        uint64_t sum = 0;
        const bool over = __builtin_add_overflow(above, above & equal[word], &sum);
        carry = static_cast<unsigned char>(__builtin_add_overflow(sum, uint64_t{carry}, &sum) || over);
        row[word] = sum | (above & ~equal[word]);
      }
      std::memcpy(rows_.get() + i * row_bytes_, row.data(), row_bytes_);
    }
    for (size_t j = 0; j < b.size() && !a.empty(); ++j) longest_ += grows(a.size(), j + 1) ? 1 : 0;
  }
  // Requires: i > 0 and j > 0.
  bool grows(size_t i, size_t j) const { return (rows_[(i - 1) * row_bytes_ + (j - 1) / 8] >> (j - 1) % 8 & 1) == 0; }
  uint32_t longest() const { return longest_; }

 private:
  // For each byte that `a` has, where it stands in `b`.
  class Matches {
   public:
    Matches(std::string_view a, std::string_view b, size_t words) : words_(words) {
      size_t different = 0;
      for (const char c : a) {
        size_t& place = places_[static_cast<uint8_t>(c)];
        if (place == 0) place = ++different;
      }
      bits_.resize(different * words);
      for (size_t j = 0; j < b.size(); ++j) {
        const size_t place = places_[static_cast<uint8_t>(b[j])];
        if (place != 0) bits_[(place - 1) * words + j / 64] |= uint64_t{1} << j % 64;
      }
    }
    const uint64_t* of(char c) const { return bits_.data() + (places_[static_cast<uint8_t>(c)] - 1) * words_; }

   private:
    size_t words_;
    std::array<size_t, 256> places_{};  // from 1 on; 0: `a` does not have it
    std::vector<uint64_t> bits_;
  };

  size_t row_bytes_;
  std::unique_ptr<uint8_t[]> rows_;  // inverted: a set bit says that the length does not grow
  uint32_t longest_ = 0;
};

struct Match {
  size_t a = 0, b = 0, length = 0;
};

// Walks back through the table as Redis does, so that of several longest ones the same is found. Matches are
// stretches without a gap in either string, last one first.
std::vector<Match> matches_of(const Table& table, std::string_view a, std::string_view b) {
  std::vector<Match> matches;
  size_t i = a.size(), j = b.size();
  bool open = false;
  while (i > 0 && j > 0) {
    if (a[i - 1] != b[j - 1]) {
      open = false;
      // The longer one of the two before; where they are equal, Redis shortens b.
      (table.grows(i, j) ? i : j) -= 1;
      continue;
    }
    --i, --j;
    if (!open) matches.push_back({});
    matches.back() = {i, j, matches.back().length + 1};
    open = true;
  }
  return matches;
}

void write_positions(RespWriter& reply, size_t start, size_t length) {
  reply.array(2);
  reply.integer(static_cast<int64_t>(start));
  reply.integer(static_cast<int64_t>(start + length - 1));
}

void write_matches(RespWriter& reply, std::vector<Match> matches, const LcsOptions& options, uint32_t longest) {
  std::erase_if(matches, [&](const Match& match) { return static_cast<int64_t>(match.length) < options.length_min; });
  reply.map(2);
  reply.bulk("matches");
  reply.array(matches.size());
  for (const Match& match : matches) {
    reply.array(options.with_lengths ? 3 : 2);
    write_positions(reply, match.a, match.length);
    write_positions(reply, match.b, match.length);
    if (options.with_lengths) reply.integer(static_cast<int64_t>(match.length));
  }
  reply.bulk("len");
  reply.integer(longest);
}

// Goes on with the lengths of two strings; both keys are asked for together.
Answered load_sizes(EvalContext& ctx, Argv argv, size_t (&sizes)[2]) {
  bool needs_rows = false;
  std::string_view error;
  for (size_t i = 0; i < 2; ++i) {
    KeyAccess key(ctx, argv[1 + i]);
    const KeyState state = key.load();
    needs_rows = needs_rows || state == KeyState::kNeedsRows;
    if (error.empty() && state == KeyState::kCorrupt) error = kCorruptRow;
    if (error.empty() && key.meta().type() != ValueType::kString)
      error = "ERR The specified keys must contain string values";
    sizes[i] = key.text_size();
  }
  if (needs_rows) return EvalStatus::kNeedsRows;
  if (!error.empty()) return fail(ctx, error);
  return std::nullopt;
}

// Goes on with the text of a key that load_sizes() has counted.
Answered load_again(EvalContext& ctx, std::string_view user_key, std::string_view& text) {
  EvalContext uncounted{ctx.rows, ctx.reply, ctx.keyspace, ctx.slot, nullptr, false, ctx.database};
  KeyAccess key(uncounted, user_key);
  return load_text(ctx, key, text);
}

}  // namespace

EvalStatus evaluate_lcs(EvalContext& ctx, Argv argv) {
  size_t sizes[2] = {};
  if (const Answered answered = load_sizes(ctx, argv, sizes)) return *answered;
  LcsOptions options;
  if (!parse_lcs_options(ctx, argv, options)) return EvalStatus::kDone;
  if (!Table::fits(sizes[0], sizes[1])) {
    return fail(ctx, "ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len");
  }
  std::string_view a, b;
  const Answered first = load_again(ctx, argv[1], a), second = load_again(ctx, argv[2], b);
  if (first == EvalStatus::kDone || second == EvalStatus::kDone) return EvalStatus::kDone;
  if (first || second) return EvalStatus::kNeedsRows;
  const Table table(a, b);
  if (options.length) return answer(ctx, table.longest());
  const std::vector<Match> matches = matches_of(table, a, b);
  if (options.positions) {
    write_matches(ctx.reply, matches, options, table.longest());
    return EvalStatus::kDone;
  }
  std::string common;
  for (auto match = matches.rbegin(); match != matches.rend(); ++match) common += a.substr(match->a, match->length);
  return answer(ctx, std::string_view(common));
}

}  // namespace cairn::server
