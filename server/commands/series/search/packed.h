// Labels and samples as nodes send them to each other. Pure.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "base/codec.h"
#include "server/commands/series/access.h"

namespace cairn::server::series {

inline void pack_label(std::string& out, std::string_view name, std::string_view value) {
  put_bytes(out, name);
  put_bytes(out, value);
}

// `labels` keeps the memory of its strings. False: the bytes are malformed.
inline bool unpack_labels(std::string_view packed, Labels& labels) {
  size_t count = 0;
  Decoder in(packed);
  for (; !in.at_end(); ++count) {
    if (count == labels.size()) labels.emplace_back();
    labels[count].name = in.bytes();
    labels[count].value = in.bytes();
  }
  labels.resize(count);
  return in.ok();
}

// A sample takes 16 bytes, as it does in memory.
inline void pack_samples(std::string& out, std::span<const Sample> samples) {
  out.append(reinterpret_cast<const char*>(samples.data()), samples.size_bytes());
}

inline void append_unpacked(Samples& samples, std::string_view packed) {
  for (size_t at = 0; at + sizeof(Sample) <= packed.size(); at += sizeof(Sample))
    samples.push_back({get_fixed<uint64_t>(&packed[at]), get_fixed<double>(&packed[at + sizeof(uint64_t)])});
}

}  // namespace cairn::server::series
