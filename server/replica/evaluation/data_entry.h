// The payload of a log entry with effects (docs/internals/formats/batch.md).
//
//   version counter u64 | operations | [receipts | their length u32] | [write receipts | length u32] | [time u64]
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/codec.h"
#include "server/commands/rows/row_view.h"

namespace cairn::server {

inline constexpr size_t kBatchHeader = sizeof(uint64_t);
constexpr bool has_given_versions(uint64_t counter) { return counter % kMarkedVersions != 0; }

struct DataEntry {
  static constexpr uint64_t kHasReceipts = uint64_t{1} << 63;  // The high bits of the header say which sections follow.
  static constexpr uint64_t kHasTime = uint64_t{1} << 62;
  static constexpr uint64_t kHasWriteReceipts = uint64_t{1} << 61;

  uint64_t version_counter = 0;  // The version counter of the range after this entry.
  std::string_view operations;
  std::string_view receipts = {};
  uint64_t time_ms = 0;  // The time of the RangeClock, which may go back. 0: the time of the log entry counts.
  std::string_view write_receipts = {};

  static std::optional<DataEntry> decode(std::string_view payload) {
    if (payload.size() < kBatchHeader) return std::nullopt;
    const auto header = get_fixed<uint64_t>(payload.data());
    payload.remove_prefix(kBatchHeader);
    uint64_t time_ms = 0;
    if ((header & kHasTime) != 0) {
      if (payload.size() < sizeof time_ms) return std::nullopt;
      time_ms = get_fixed<uint64_t>(&payload[payload.size() - sizeof time_ms]);
      payload.remove_suffix(sizeof time_ms);
    }
    DataEntry entry{header & ~(kHasReceipts | kHasTime | kHasWriteReceipts), {}, {}, time_ms};
    if ((header & kHasWriteReceipts) != 0 && !take_section(payload, entry.write_receipts)) return std::nullopt;
    if ((header & kHasReceipts) != 0 && !take_section(payload, entry.receipts)) return std::nullopt;
    entry.operations = payload;
    return entry;
  }

  // Fills in the header, and appends the sections. Requires: `payload` is kBatchHeader bytes and then the operations.
  static void finish(std::string& payload, uint64_t version_counter, std::string_view receipts, uint64_t time_ms = 0,
                     std::string_view write_receipts = {}) {
    const uint64_t header = version_counter | (receipts.empty() ? 0 : kHasReceipts) | (time_ms == 0 ? 0 : kHasTime) |
                            (write_receipts.empty() ? 0 : kHasWriteReceipts);
    std::memcpy(payload.data(), &header, kBatchHeader);
    for (const std::string_view section : {receipts, write_receipts}) {
      if (section.empty()) continue;
      payload += section;
      put_u32(payload, static_cast<uint32_t>(section.size()));
    }
    if (time_ms != 0) put_u64(payload, time_ms);
  }

 private:
  // Cuts a section off the end of the payload. False: the payload is malformed.
  static bool take_section(std::string_view& payload, std::string_view& section) {
    if (payload.size() < sizeof(uint32_t)) return false;
    const size_t end = payload.size() - sizeof(uint32_t), length = get_fixed<uint32_t>(&payload[end]);
    if (length > end) return false;
    section = payload.substr(end - length, length);
    payload = payload.substr(0, end - length);
    return true;
  }
};

}  // namespace cairn::server
