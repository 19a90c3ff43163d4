#include "server/commands/series/codec/column.h"

#include <numeric>
#include <vector>

namespace cairn::server::series {
namespace {

constexpr unsigned kOrderMax = 2;
constexpr unsigned kOrderBits = 2, kResiduePackingBits = 2, kParameterBits = 6;
constexpr unsigned kWideShift = 6;  // The `shift` of the gamma code for the numbers in a column's header.

// How the residues are written.
enum class ResiduePacking : uint8_t {
  kZeros,  // All residues are 0, and nothing is written.
  kFixed,  // with `shift` + 1 bits each
  kGamma,  // by write_gamma_code()
  kRuns,   // by turns the length of a run of zeros, and the next residue less one, both by write_gamma_code()
};

// A number of up to `shift` bits is a one and these bits. Each further bit adds a zero in front, and the highest bit
// is left out.
constexpr uint64_t gamma_bits(unsigned width, unsigned shift) { return width <= shift ? shift + 1 : 2 * width - shift; }

void write_gamma_code(BitWriter& out, uint64_t value, unsigned shift) {
  const unsigned width = width_of(value), zeros = width - std::min(width, shift);
  const unsigned kept = zeros == 0 ? shift : width - 1;
  out.put(0, zeros);
  out.put(1, 1);
  out.put(low_bits(value, kept), kept);
}

uint64_t read_long_gamma_code(BitReader& in, unsigned shift) {
  unsigned width = shift;
  while (width <= 64 && in.take(1) == 0) ++width;
  if (width == shift) return in.take(shift);
  if (width <= 64) return in.take(width - 1) | uint64_t{1} << (width - 1);
  in.fail();
  return 0;
}

inline uint64_t read_gamma_code(BitReader& in, unsigned shift) {
  const uint64_t word = in.peek();
  const auto zeros = static_cast<unsigned>(std::countr_zero(word));
  const unsigned has_top = zeros == 0 ? 0 : 1, kept = shift + zeros - has_top;
  if (zeros + 1 + kept > BitReader::kPeekBits) [[unlikely]] {
    BitReader rest = in;  // With a copy, `in` can stay in registers.
    const uint64_t value = read_long_gamma_code(rest, shift);
    in = rest;
    return value;
  }
  in.skip(zeros + 1 + kept);
  return (word >> (zeros + 1) & ((uint64_t{1} << kept) - 1)) | uint64_t{has_top} << kept;
}

// How many numbers have each width. That gives the length of every code without writing it.
class Widths {
 public:
  struct Gamma {
    uint64_t bits = ~uint64_t{0};
    unsigned shift = 0;
  };
  void add(uint64_t value, uint64_t times = 1) {
    counts_[width_of(value)] += times;
    all_ |= value;
  }
  unsigned widest() const { return width_of(all_); }
  Gamma best_gamma() const {
    Gamma best;
    uint64_t short_ones = 0, long_ones = 0, long_widths = 0;
    for (unsigned width = 0; width <= widest(); ++width) {
      long_ones += counts_[width];
      long_widths += uint64_t{width} * counts_[width];
    }
    for (unsigned shift = 0; shift <= std::min(widest(), 63U); ++shift) {
      short_ones += counts_[shift];
      long_ones -= counts_[shift];
      long_widths -= uint64_t{shift} * counts_[shift];
      const uint64_t bits = short_ones * (shift + 1) + 2 * long_widths - long_ones * shift;
      if (bits < best.bits) best = {bits, shift};
    }
    return best;
  }

 private:
  std::array<uint64_t, 65> counts_{};
  uint64_t all_ = 0;
};

// One way to write a column. A difference is `base` plus `factor` times its residue.
struct Coding {
  unsigned order = 0;    // How often the numbers are differenced. The header holds that many initial values.
  bool centred = false;  // `base` is the median, and residues are zigzagged; otherwise it is the minimum
  uint64_t base = 0;
  uint64_t factor = 1;
  ResiduePacking packing = ResiduePacking::kZeros;
  unsigned shift = 0;
  unsigned run_shift = 0;
  uint64_t bits = ~uint64_t{0};

  bool below(uint64_t difference) const { return centred && static_cast<int64_t>(difference - base) < 0; }
  uint64_t distance(uint64_t difference) const { return below(difference) ? base - difference : difference - base; }
  uint64_t residue(uint64_t difference) const {
    const uint64_t steps = factor == 1 ? distance(difference) : distance(difference) / factor;
    return centred ? 2 * steps - (below(difference) ? 1 : 0) : steps;
  }
};

uint64_t wide_gamma_code_bits(uint64_t value) { return gamma_bits(width_of(value), kWideShift); }

// Calls `visit(zeros, residue)` for each residue but 0, and returns the zeros behind the last.
template <class Visit>
uint64_t for_each_zero_residue_run(const Coding& coding, std::span<const uint64_t> differences, Visit visit) {
  uint64_t zeros = 0;
  for (const uint64_t difference : differences) {
    if (difference == coding.base) {
      ++zeros;
      continue;
    }
    visit(zeros, coding.residue(difference));
    zeros = 0;
  }
  return zeros;
}

// Chooses the shortest packing of the residues. Requires: `coding.base` is set.
Coding cheapest_packing(Coding coding, std::span<const uint64_t> differences) {
  coding.factor = 0;
  for (auto at = differences.begin(); at != differences.end() && coding.factor != 1; ++at) {
    const uint64_t distance = coding.distance(*at);
    if (distance != 0 && (coding.factor == 0 || distance % coding.factor != 0))
      coding.factor = std::gcd(coding.factor, distance);
  }
  coding.bits = wide_gamma_code_bits(zigzag(coding.base));
  if (coding.factor == 0) return coding;

  Widths all, runs, between;
  const uint64_t last_zeros = for_each_zero_residue_run(coding, differences, [&](uint64_t zeros, uint64_t residue) {
    all.add(0, zeros);
    all.add(residue);
    runs.add(zeros);
    between.add(residue - 1);
  });
  all.add(0, last_zeros);
  runs.add(last_zeros);
  const Widths::Gamma gamma = all.best_gamma(), run = runs.best_gamma(), other = between.best_gamma();
  const uint64_t fixed_bits = all.widest() * differences.size(), runs_bits = run.bits + other.bits + kParameterBits;
  const uint64_t least = std::min({fixed_bits, gamma.bits, runs_bits});
  coding.packing = least == fixed_bits   ? ResiduePacking::kFixed
                   : least == gamma.bits ? ResiduePacking::kGamma
                                         : ResiduePacking::kRuns;
  coding.shift = least == fixed_bits ? all.widest() - 1 : least == gamma.bits ? gamma.shift : other.shift;
  coding.run_shift = run.shift;
  coding.bits += 1 + wide_gamma_code_bits(coding.factor - 1) + kParameterBits + least;
  return coding;
}

// The median of some evenly spread differences is as good as that of all.
uint64_t sampled_median(std::span<const uint64_t> differences) {
  std::array<int64_t, 31> some{};
  for (size_t i = 0; i < some.size(); ++i)
    some[i] = static_cast<int64_t>(differences[i * differences.size() / some.size()]);
  std::ranges::nth_element(some, some.begin() + some.size() / 2);
  return static_cast<uint64_t>(some[some.size() / 2]);
}

// The numbers from `order` on become differences of that order.
void delta_encode_in_place(std::span<uint64_t> numbers, unsigned order) {
  for (size_t i = numbers.size() - 1; i >= order; --i) numbers[i] -= numbers[i - 1];
}

Coding cheapest_coding(std::span<const uint64_t> column) {
  std::vector<uint64_t> numbers(column.begin(), column.end());
  Coding best;
  uint64_t head_bits = 0;
  for (unsigned order = 0; order <= kOrderMax && order < numbers.size(); ++order) {
    if (order > 0) {
      delta_encode_in_place(numbers, order);
      head_bits += wide_gamma_code_bits(zigzag(numbers[order - 1]));
    }
    const auto differences = std::span<const uint64_t>(numbers).subspan(order);
    const uint64_t least = std::ranges::min(differences, {}, [](uint64_t n) { return static_cast<int64_t>(n); });
    for (const bool centred : {false, true}) {
      Coding coding = cheapest_packing(
          {.order = order, .centred = centred, .base = centred ? sampled_median(differences) : least}, differences);
      coding.bits += head_bits;
      if (coding.bits < best.bits) best = coding;
      if (coding.packing == ResiduePacking::kZeros) return best;
    }
  }
  return best;
}

void encode_residues(BitWriter& out, const Coding& coding, std::span<const uint64_t> differences) {
  out.put(coding.centred ? 1 : 0, 1);
  write_gamma_code(out, coding.factor - 1, kWideShift);
  out.put(coding.shift, kParameterBits);
  if (coding.packing == ResiduePacking::kRuns) {
    out.put(coding.run_shift, kParameterBits);
    const uint64_t last_zeros = for_each_zero_residue_run(coding, differences, [&](uint64_t zeros, uint64_t residue) {
      write_gamma_code(out, zeros, coding.run_shift);
      write_gamma_code(out, residue - 1, coding.shift);
    });
    return write_gamma_code(out, last_zeros, coding.run_shift);
  }
  for (const uint64_t difference : differences) {
    const uint64_t residue = coding.residue(difference);
    coding.packing == ResiduePacking::kFixed ? out.put(residue, coding.shift + 1)
                                             : write_gamma_code(out, residue, coding.shift);
  }
}

void decode_residues(BitReader& stream, ResiduePacking packing, uint64_t base, std::span<uint64_t> differences) {
  BitReader in = stream;
  const bool centred = in.take(1) != 0;
  const uint64_t factor = read_gamma_code(in, kWideShift) + 1;
  const auto shift = static_cast<unsigned>(in.take(kParameterBits));
  const auto difference_of = [=](uint64_t residue) { return base + factor * (centred ? unzigzag(residue) : residue); };
  if (packing == ResiduePacking::kFixed) {
    for (uint64_t& difference : differences) difference = difference_of(in.take(shift + 1));
  } else if (packing == ResiduePacking::kGamma) {
    for (uint64_t& difference : differences) difference = difference_of(read_gamma_code(in, shift));
  } else {
    std::ranges::fill(differences, base);
    const auto run_shift = static_cast<unsigned>(in.take(kParameterBits));
    for (;;) {
      const uint64_t zeros = read_gamma_code(in, run_shift);
      if (zeros > differences.size()) in.fail();
      if (zeros >= differences.size()) break;
      differences[zeros] = difference_of(read_gamma_code(in, shift) + 1);
      differences = differences.subspan(zeros + 1);
    }
  }
  stream = in;
}

}  // namespace

void encode_integer_column(BitWriter& out, std::span<const uint64_t> numbers) {
  const Coding coding = cheapest_coding(numbers);
  std::vector<uint64_t> differences(numbers.begin(), numbers.end());
  out.put(coding.order, kOrderBits);
  out.put(static_cast<uint64_t>(coding.packing), kResiduePackingBits);
  for (unsigned order = 1; order <= coding.order; ++order) {
    delta_encode_in_place(differences, order);
    write_gamma_code(out, zigzag(differences[order - 1]), kWideShift);
  }
  write_gamma_code(out, zigzag(coding.base), kWideShift);
  if (coding.packing != ResiduePacking::kZeros)
    encode_residues(out, coding, std::span(differences).subspan(coding.order));
}

void decode_integer_column(BitReader& in, std::span<uint64_t> numbers) {
  const auto order = static_cast<unsigned>(in.take(kOrderBits));
  const auto packing = static_cast<ResiduePacking>(in.take(kResiduePackingBits));
  if (order > kOrderMax || order >= numbers.size()) {
    std::ranges::fill(numbers, 0);
    return in.fail();
  }
  for (uint64_t& number : numbers.first(order)) number = unzigzag(read_gamma_code(in, kWideShift));
  const uint64_t base = unzigzag(read_gamma_code(in, kWideShift));
  if (packing == ResiduePacking::kZeros) {
    std::ranges::fill(numbers.subspan(order), base);
  } else {
    decode_residues(in, packing, base, numbers.subspan(order));
  }
  for (unsigned left = order; left > 0; --left) {
    uint64_t sum = 0;
    for (uint64_t& number : numbers.subspan(left - 1)) number = sum += number;
  }
}

}  // namespace cairn::server::series
