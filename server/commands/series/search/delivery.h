// Samples of many series, which a range stores at once.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "server/commands/command.h"

namespace cairn::server::series {

// The samples for one series. If the series is missing, it is created with the batch's labels.
struct SampleBatch {
  std::string key;
  std::string bytes;  // The length of the packed labels, the labels, and then the packed samples (packed.h).
  uint16_t slot = 0;
};

// Counts the samples that were refused for good.
struct Refusals {
  uint64_t samples = 0;
  std::string why;  // Why the first of these samples was refused.

  void count_refused_samples(uint64_t count, std::string_view reason);
  std::string encode() const;
  static std::optional<Refusals> decode(std::string_view bytes);
};

// Stores samples in a range. Its arguments are the key and the bytes of each SampleBatch. Its reply is a bulk string
// with Refusals, or kReshaped if the range lacks one of the keys. It may be repeated.
extern const CommandSpec kDeliveryCommand;

}  // namespace cairn::server::series
