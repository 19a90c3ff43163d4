#include "server/commands/hyperloglog/sketch.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstring>
#include <functional>
#include <numbers>
#include <utility>

#include "base/codec.h"
#include "server/commands/rows/string_layout.h"

namespace cairn::server::hll {
namespace {
constexpr int kIndexBits = 14;
constexpr size_t kValueBits = 64 - kIndexBits;
constexpr size_t kSparseBytesMax = 3000;
constexpr uint8_t kSparseValueMax = 32;
constexpr size_t kValueRunMax = 4, kShortZeroRunMax = 64;

// MurmurHash64A by Austin Appleby, with the seed that Redis uses.
uint64_t murmur_hash64a(std::string_view bytes) {
  constexpr uint64_t kFactor = 0xc6a4a7935bd1e995;
  const auto fold = [](uint64_t word) { return word ^ word >> 47; };
  uint64_t hash = 0xadc83b19 ^ bytes.size() * kFactor;
  for (; bytes.size() >= sizeof hash; bytes.remove_prefix(sizeof hash))
    hash = (hash ^ fold(get_fixed<uint64_t>(bytes.data()) * kFactor) * kFactor) * kFactor;
  char tail[sizeof hash] = {};
  if (bytes.copy(tail, sizeof tail) > 0) hash = (hash ^ get_fixed<uint64_t>(tail)) * kFactor;
  return fold(fold(hash) * kFactor);
}

struct Run {
  uint8_t value = 0;
  size_t length = 0;
  size_t bytes = 1;

  static Run at(std::string_view sketch, size_t offset) {
    const size_t first = static_cast<uint8_t>(sketch[offset]);
    if (first >= 0x80) return {static_cast<uint8_t>((first >> 2) % 32 + 1), first % 4 + 1};
    if (first < 0x40) return {0, first + 1};
    const size_t second = offset + 1 < sketch.size() ? static_cast<uint8_t>(sketch[offset + 1]) : 0;
    return {0, (first % 0x40 << 8 | second) + 1, 2};
  }
  std::string encoded() const {
    if (length == 0) return {};
    const size_t more = length - 1;
    if (value != 0) return {static_cast<char>(0x80u | (value - 1u) << 2 | more)};
    if (length <= kShortZeroRunMax) return {static_cast<char>(more)};
    return {static_cast<char>(0x40 | more >> 8), static_cast<char>(more)};
  }
};

// Merges adjacent runs of equal value after an update, which may have split one run into three.
void merge_adjacent_sparse_runs(std::string& sketch, size_t offset) {
  for (int looks = 0; looks < 5 && offset + 1 < sketch.size(); ++looks) {
    const Run run = Run::at(sketch, offset), next = Run::at(sketch, offset + 1);
    if (run.value != 0 && run.value == next.value && run.length + next.length <= kValueRunMax) {
      sketch.replace(offset, 2, Run{run.value, run.length + next.length}.encoded());
    } else {
      offset += run.bytes;
    }
  }
}

bool raise_dense_register(std::string& sketch, Observation seen) {
  const size_t at = seen.dense_byte();
  const uint8_t before = read_dense_register(std::string_view(sketch).substr(at), seen.index);
  if (before >= seen.value) return false;
  const int flipped = (before ^ seen.value) << (seen.index * 6 % 8);
  sketch[at] = static_cast<char>(sketch[at] ^ flipped);
  if (flipped > 0xff) sketch[at + 1] = static_cast<char>(sketch[at + 1] ^ flipped >> 8);
  return true;
}

// Spreads the eight registers in the low 48 bits over the bytes of a word.
uint64_t unpack_registers_to_bytes(uint64_t packed_registers) {
  packed_registers = (packed_registers & 0xffffff) | (packed_registers << 8 & 0xffffff00000000);
  packed_registers = (packed_registers & 0xfff00000fff) | (packed_registers << 4 & 0xfff00000fff0000);
  return (packed_registers & 0x3f003f003f003f) | (packed_registers << 2 & 0x3f003f003f003f00);
}

// The compiler turns the inner loops into vector instructions.
void merge_dense(Registers& highest, std::string_view sketch) {
  constexpr size_t kWords = 32, kPackedBytes = 6, kEarlyBytes = sizeof(uint64_t) - kPackedBytes;
  const char* packed = sketch.data() + kHeaderBytes - kEarlyBytes;  // So the last word ends with the sketch.
  for (size_t index = 0; index < kRegisters; index += 8 * kWords, packed += kPackedBytes * kWords) {
    std::array<uint64_t, kWords> words{};
    for (size_t i = 0; i < kWords; ++i) words[i] = get_fixed<uint64_t>(packed + kPackedBytes * i);
    for (uint64_t& word : words) word = unpack_registers_to_bytes(word >> 8 * kEarlyBytes);
    const auto values = std::bit_cast<std::array<uint8_t, 8 * kWords>>(words);
    uint8_t* const into = &highest[index];
    for (size_t i = 0; i < values.size(); ++i) into[i] = std::max(into[i], values[i]);
  }
}

// The corrections for empty and for full registers in Otmar Ertl, "New cardinality estimation algorithms for
// HyperLogLog sketches" (2017). Both series run until the sum stands still.
double empty_register_correction(double share) {
  double sum = share, weight = 1, before = -1;
  while (std::exchange(before, sum) != sum) {
    share *= share;
    sum += share * weight;
    weight *= 2;
  }
  return sum;
}

double full_register_correction(double share) {
  double sum = 1 - share, weight = 1, before = -1;
  while (std::exchange(before, sum) != sum) {
    share = std::sqrt(share);
    weight /= 2;
    sum -= (1 - share) * (1 - share) * weight;
  }
  return sum / 3;
}
}  // namespace

uint8_t read_dense_register(std::string_view bytes, size_t index) {
  const unsigned both = bytes.size() > 1 ? get_fixed<uint16_t>(bytes.data()) : static_cast<uint8_t>(bytes[0]);
  return (both >> (index * 6 % 8)) % 64;
}

Observation Observation::from_element_hash(std::string_view element) {
  const uint64_t hash = murmur_hash64a(element);
  return {hash % kRegisters,
          static_cast<uint8_t>(1 + std::countr_zero(hash >> kIndexBits | uint64_t{1} << kValueBits))};
}

std::string empty_sketch() {
  std::string header = "HYLL\x01";
  header.resize(kHeaderBytes);
  return header + Run{0, kRegisters}.encoded();
}

bool has_valid_hll_header_and_size(std::string_view bytes) {
  return bytes.size() >= kHeaderBytes && bytes.starts_with("HYLL") &&
         (is_dense(bytes) ? bytes.size() == kDenseBytes : bytes[4] == 1);
}

std::optional<uint64_t> cached_count(std::string_view head) {
  const auto count = get_fixed<int64_t>(&head[kHeaderBytes - sizeof(int64_t)]);
  return count < 0 ? std::nullopt : std::optional<uint64_t>(count);
}

bool merge_sketch_into_registers(Registers& highest, std::string_view sketch) {
  size_t index = 0;
  if (is_dense(sketch)) {
    merge_dense(highest, sketch);
    return true;
  }
  for (size_t offset = kHeaderBytes; offset < sketch.size();) {
    const Run run = Run::at(sketch, offset);
    if (index + run.length > kRegisters) return false;
    for (size_t i = index; run.value != 0 && i < index + run.length; ++i) highest[i] = std::max(highest[i], run.value);
    index += run.length;
    offset += run.bytes;
  }
  return index == kRegisters;
}

bool make_dense(std::string& sketch) {
  if (is_dense(sketch)) return true;
  Registers registers{};
  if (!merge_sketch_into_registers(registers, sketch)) return false;
  sketch.replace(kHeaderBytes, std::string::npos, kDenseBytes - kHeaderBytes, '\0');
  sketch[4] = 0;
  for (size_t index = 0; index < kRegisters; ++index) raise_dense_register(sketch, {index, registers[index]});
  return true;
}

std::optional<bool> raise_register_if_lower(std::string& sketch, Observation seen) {
  if (is_dense(sketch)) return raise_dense_register(sketch, seen);
  size_t previous = kHeaderBytes, offset = kHeaderBytes, ahead = seen.index;
  Run run;
  for (;; ahead -= run.length, previous = std::exchange(offset, offset + run.bytes)) {
    if (offset >= sketch.size()) return std::nullopt;
    run = Run::at(sketch, offset);
    if (ahead < run.length) break;
  }
  if (run.value >= seen.value) return false;
  const std::string runs =
      Run{run.value, ahead}.encoded() + Run{seen.value, 1}.encoded() + Run{run.value, run.length - ahead - 1}.encoded();
  const bool outgrown = runs.size() > run.bytes && sketch.size() + runs.size() - run.bytes > kSparseBytesMax;
  if (outgrown || seen.value > kSparseValueMax)
    return make_dense(sketch) ? std::optional(raise_dense_register(sketch, seen)) : std::nullopt;
  merge_adjacent_sparse_runs(sketch.replace(offset, run.bytes, runs), previous);
  return true;
}

// Counts into several tables. Adjacent registers are often equal, so with one table each increment would stall on the
// previous one.
Histogram Histogram::from_registers(const Registers& registers) {
  constexpr size_t kTables = 4;
  std::array<Histogram, kTables> tables;
  for (size_t index = 0; index < kRegisters; index += kTables) {
#pragma GCC unroll 4
    for (size_t table = 0; table < kTables; ++table) ++tables[table].with_value[registers[index + table]];
  }
  Histogram sum;
  for (const Histogram& table : tables)
    std::ranges::transform(sum.with_value, table.with_value, sum.with_value.begin(), std::plus());
  return sum;
}

std::optional<Histogram> Histogram::from_sketch(std::string_view sketch) {
  if (is_dense(sketch)) {
    Registers registers{};
    merge_dense(registers, sketch);
    return from_registers(registers);
  }
  Histogram histogram;
  size_t total = 0;
  for (size_t offset = kHeaderBytes; offset < sketch.size() && total <= kRegisters;) {
    const Run run = Run::at(sketch, offset);
    histogram.with_value[run.value] += static_cast<uint16_t>(run.length);
    total += run.length;
    offset += run.bytes;
  }
  return total == kRegisters ? std::optional(histogram) : std::nullopt;
}

std::optional<Histogram> Histogram::decode(std::string_view bytes) {
  Histogram histogram;
  if (bytes.empty() || bytes.size() > sizeof histogram.with_value) return std::nullopt;
  std::memcpy(histogram.with_value.data(), bytes.data(), bytes.size());
  uint32_t total = 0;
  for (const uint16_t count : histogram.with_value) total += count;
  return total == kRegisters ? std::optional(histogram) : std::nullopt;
}

std::string_view Histogram::encoded() const {
  static_assert(std::endian::native == std::endian::little);
  return without_trailing_zeros({reinterpret_cast<const char*>(with_value.data()), sizeof with_value});
}

uint64_t estimate_hll_cardinality(const Histogram& histogram) {
  constexpr double kAll = kRegisters;
  const auto& with_value = histogram.with_value;
  if (with_value[0] == kRegisters) return 0;
  double sum = kAll * full_register_correction(1 - with_value[kValueBits + 1] / kAll);
  for (size_t value = kValueBits; value > 0; --value) sum = (sum + with_value[value]) / 2;
  sum += kAll * empty_register_correction(with_value[0] / kAll);
  return static_cast<uint64_t>(std::llround(std::numbers::log2e / 2 * kAll * kAll / sum));
}

}  // namespace cairn::server::hll
