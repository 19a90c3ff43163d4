// A scalable Bloom filter under a key during one evaluation (docs/internals/formats/documents.md).
#pragma once

#include <boost/container/small_vector.hpp>
#include <optional>
#include <string>
#include <string_view>

#include "server/commands/collection/collection.h"

namespace cairn::server::bloom {

inline constexpr size_t kBlockBytes = 256;  // All bits of an item in one layer lie in one block, which is one row.
inline constexpr size_t kLayersMax = 256;
inline constexpr int64_t kCapacityMax = int64_t{1} << 30, kExpansionMax = 32'768;
inline constexpr double kErrorRateMin = 1e-15;

struct Layer {
  uint64_t capacity = 0, items = 0, blocks = 0;
  uint32_t hashes = 0;  // The number of bits that an item sets.

  // Returns the smallest layer that keeps this rate of false hits when it is full.
  static Layer sized_for(uint64_t capacity, double error_rate);
};

// The header of a filter. Only its last layer takes new items.
struct Shape {
  double error_rate = 0.01;
  uint64_t expansion = 2;  // Each layer holds so many times as much as the one before. With 0 no second one comes.
  boost::container::small_vector<Layer, 8> layers = {};

  std::string encode() const;
  static std::optional<Shape> decode(std::string_view bytes);  // It accepts only shapes that a filter can have.
  // Whether a filter of this shape may have the row.
  bool is_valid_block_row(std::string_view name, std::string_view value) const;
};

class Filter {
 public:
  enum class Added : uint8_t { kNew, kKnown, kFull };

  Filter(Call& call, std::string_view key);

  bool usable() { return rows.usable(); }  // False: the command ends, as with Collection::usable().
  bool exists() const { return !shape.layers.empty(); }
  void create(double error_rate, uint64_t capacity, uint64_t expansion);
  // These continue past a row that is not in memory, so that all such rows are fetched together.
  bool contains(std::string_view item);
  Added add(std::string_view item);
  void save_and_notify_if_changed(std::string_view event);  // Writes the header, if anything has changed.

  Collection rows;  // Its count is the number of stored blocks plus one. A block without a row has no bit set.
  Shape shape;

 private:
  bool changed_ = false;
};

}  // namespace cairn::server::bloom
