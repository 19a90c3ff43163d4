#include "server/commands/hyperloglog/sketch.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <numbers>
#include <utility>

#include "base/codec.h"

namespace cairn::server::hll {
namespace {
constexpr int kIndexBits = 14;
constexpr size_t kValueBits = 64 - kIndexBits;
constexpr size_t kSparseBytesMax = 3000;
constexpr uint8_t kSparseValueMax = 32;
constexpr size_t kValueRunMax = 4, kShortZeroRunMax = 64;

// MurmurHash64A by Austin Appleby, with the seed that Redis uses.
uint64_t murmur(std::string_view bytes) {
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

// A changed run becomes up to three, between two neighbours.
void join_runs(std::string& sketch, size_t offset) {
  for (int looks = 0; looks < 5 && offset + 1 < sketch.size(); ++looks) {
    const Run run = Run::at(sketch, offset), next = Run::at(sketch, offset + 1);
    if (run.value != 0 && run.value == next.value && run.length + next.length <= kValueRunMax) {
      sketch.replace(offset, 2, Run{run.value, run.length + next.length}.encoded());
    } else {
      offset += run.bytes;
    }
  }
}

bool observe_dense(std::string& sketch, Observation seen) {
  const size_t at = seen.dense_byte();
  const uint8_t before = dense_register(std::string_view(sketch).substr(at), seen.index);
  if (before >= seen.value) return false;
  const int flipped = (before ^ seen.value) << (seen.index * 6 % 8);
  sketch[at] = static_cast<char>(sketch[at] ^ flipped);
  if (flipped > 0xff) sketch[at + 1] = static_cast<char>(sketch[at + 1] ^ flipped >> 8);
  return true;
}

// The corrections for empty and for full registers in Otmar Ertl, "New cardinality estimation algorithms for
// HyperLogLog sketches" (2017). Both series run until the sum stands still.
double sigma(double share) {
  double sum = share, weight = 1, before = -1;
  while (std::exchange(before, sum) != sum) {
    share *= share;
    sum += share * weight;
    weight *= 2;
  }
  return sum;
}

double tau(double share) {
  double sum = 1 - share, weight = 1, before = -1;
  while (std::exchange(before, sum) != sum) {
    share = std::sqrt(share);
    weight /= 2;
    sum -= (1 - share) * (1 - share) * weight;
  }
  return sum / 3;
}
}  // namespace

uint8_t dense_register(std::string_view bytes, size_t index) {
  const unsigned both = bytes.size() > 1 ? get_fixed<uint16_t>(bytes.data()) : static_cast<uint8_t>(bytes[0]);
  return (both >> (index * 6 % 8)) % 64;
}

Observation Observation::of(std::string_view element) {
  const uint64_t hash = murmur(element);
  return {hash % kRegisters,
          static_cast<uint8_t>(1 + std::countr_zero(hash >> kIndexBits | uint64_t{1} << kValueBits))};
}

std::string empty_sketch() {
  std::string header = "HYLL\x01";
  header.resize(kHeaderBytes);
  return header + Run{0, kRegisters}.encoded();
}

bool is_sketch(std::string_view bytes) {
  return bytes.size() >= kHeaderBytes && bytes.starts_with("HYLL") &&
         (is_dense(bytes) ? bytes.size() == kDenseBytes : bytes[4] == 1);
}

std::optional<uint64_t> cached_count(std::string_view head) {
  const auto count = get_fixed<int64_t>(&head[kHeaderBytes - sizeof(int64_t)]);
  return count < 0 ? std::nullopt : std::optional<uint64_t>(count);
}

bool merge_into(Registers& highest, std::string_view sketch) {
  size_t index = 0;
  if (is_dense(sketch)) {
    for (; index < kRegisters; ++index)
      highest[index] = std::max(highest[index], dense_register(sketch.substr(Observation{index}.dense_byte()), index));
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
  if (!merge_into(registers, sketch)) return false;
  sketch.replace(kHeaderBytes, std::string::npos, kDenseBytes - kHeaderBytes, '\0');
  sketch[4] = 0;
  for (size_t index = 0; index < kRegisters; ++index) observe_dense(sketch, {index, registers[index]});
  return true;
}

std::optional<bool> observe(std::string& sketch, Observation seen) {
  if (is_dense(sketch)) return observe_dense(sketch, seen);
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
    return make_dense(sketch) ? std::optional(observe_dense(sketch, seen)) : std::nullopt;
  join_runs(sketch.replace(offset, run.bytes, runs), previous);
  return true;
}

uint64_t estimate(const Registers& registers) {
  constexpr double kAll = kRegisters;
  std::array<uint32_t, 64> with_value{};
  for (const uint8_t value : registers) ++with_value[value];
  if (with_value[0] == kRegisters) return 0;
  double sum = kAll * tau(1 - with_value[kValueBits + 1] / kAll);
  for (size_t value = kValueBits; value > 0; --value) sum = (sum + with_value[value]) / 2;
  sum += kAll * sigma(with_value[0] / kAll);
  return static_cast<uint64_t>(std::llround(std::numbers::log2e / 2 * kAll * kAll / sum));
}

}  // namespace cairn::server::hll
