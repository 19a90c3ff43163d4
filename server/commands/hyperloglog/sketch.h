// A HyperLogLog in the bytes that Redis uses, so that GET, SET and DUMP move it between both.
//
//   "HYLL" | 0 dense, 1 sparse | 3 zero bytes | cached count u64, void if its highest bit is set | registers
//   dense   6 bits each, from the lowest bit on
//   sparse  runs: 00nnnnnn or 01nnnnnn nnnnnnnn for n + 1 zeros; 1vvvvvnn for n + 1 registers of v + 1
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace cairn::server::hll {

inline constexpr size_t kRegisters = 16384;
inline constexpr size_t kHeaderBytes = 16;
inline constexpr size_t kDenseBytes = kHeaderBytes + kRegisters * 6 / 8;
using Registers = std::array<uint8_t, kRegisters>;

// What one element tells the sketch: the register `index` is at least `value`.
struct Observation {
  size_t index = 0;
  uint8_t value = 0;

  static Observation from_element_hash(std::string_view element);
  // The byte in which the register begins. It may reach into the next one.
  size_t dense_byte() const { return kHeaderBytes + index * 6 / 8; }
};

uint8_t read_dense_register(std::string_view bytes, size_t index);  // `bytes` begin at its dense_byte()

std::string empty_sketch();
bool has_valid_hll_header_and_size(std::string_view bytes);
inline bool is_dense(std::string_view head) { return head[4] == 0; }
std::optional<uint64_t> cached_count(std::string_view head);
inline void void_cached_count(std::string& head) { head[kHeaderBytes - 1] |= '\x80'; }

// The next three functions return false, or no value, if the runs of a sparse sketch are malformed.
bool merge_sketch_into_registers(Registers& highest, std::string_view sketch);
bool make_dense(std::string& sketch);
std::optional<bool> raise_register_if_lower(std::string& sketch, Observation seen);  // True: the register has risen.

// How many registers have each value. The estimate depends on nothing else.
struct Histogram {
  std::array<uint16_t, 64> with_value{};

  static Histogram from_registers(const Registers& registers);
  // These two have no value if their input is malformed.
  static std::optional<Histogram> from_sketch(std::string_view sketch);
  static std::optional<Histogram> decode(std::string_view bytes);
  std::string_view encoded() const;  // It points into this object.
};

uint64_t estimate_hll_cardinality(const Histogram& histogram);

}  // namespace cairn::server::hll
