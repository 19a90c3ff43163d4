// The payload of a log entry of type kShape, which changes the descriptor of a range and not its rows
// (docs/internals/formats/system-range.md).
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "sharding/range_descriptor.h"

namespace cairn::server {

struct ShapeEntry {
  enum class Step : uint8_t {
    kTakeOrder = 1,  // `range` becomes the descriptor that the tablet stores.
    kSplit = 2,      // The range splits as planned in `range.order`.
  };
  Step step = Step::kTakeOrder;
  sharding::RangeDescriptor range;

  std::string encode() const {
    std::string out(1, static_cast<char>(step));
    sharding::encode(out, range);
    return out;
  }
  static std::optional<ShapeEntry> decode(std::string_view bytes) {
    auto range = bytes.empty() ? std::nullopt : sharding::decode_range_descriptor(bytes.substr(1));
    if (!range) return std::nullopt;
    const auto step = static_cast<Step>(bytes.front());
    const bool splits = step == Step::kSplit && range->order.kind == sharding::RangeOrder::Kind::kSplit;
    if (step != Step::kTakeOrder && !splits) return std::nullopt;
    return ShapeEntry{step, std::move(*range)};
  }
};

}  // namespace cairn::server
