// The payload of a log entry with effects (docs/formats/batch.md).
//
//   version counter u64 | operations | [receipts | their length u32]
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/codec.h"

namespace cairn::server {

inline constexpr size_t kBatchHeader = sizeof(uint64_t);
// A range whose versions begin here has mark rows (RowView::has_marks()).
inline constexpr uint64_t kMarkedVersions = uint64_t{1} << 56;
constexpr bool has_given_versions(uint64_t counter) { return counter % kMarkedVersions != 0; }

struct DataEntry {
  static constexpr uint64_t kHasReceipts = uint64_t{1} << 63;  // in the header

  uint64_t version_counter = 0;  // after the entry
  std::string_view operations;
  std::string_view receipts = {};

  static std::optional<DataEntry> decode(std::string_view payload) {
    if (payload.size() < kBatchHeader) return std::nullopt;
    const auto header = get_fixed<uint64_t>(payload.data());
    payload.remove_prefix(kBatchHeader);
    if ((header & kHasReceipts) == 0) return DataEntry{header, payload};
    if (payload.size() < sizeof(uint32_t)) return std::nullopt;
    const size_t end = payload.size() - sizeof(uint32_t), length = get_fixed<uint32_t>(&payload[end]);
    if (length > end) return std::nullopt;
    return DataEntry{header & ~kHasReceipts, payload.substr(0, end - length), payload.substr(end - length, length)};
  }

  // `payload` has room for the header, and the operations.
  static void finish(std::string& payload, uint64_t version_counter, std::string_view receipts) {
    const uint64_t header = version_counter | (receipts.empty() ? 0 : kHasReceipts);
    std::memcpy(payload.data(), &header, kBatchHeader);
    if (receipts.empty()) return;
    payload += receipts;
    put_u32(payload, static_cast<uint32_t>(receipts.size()));
  }
};

}  // namespace cairn::server
