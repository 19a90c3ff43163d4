// The frames that carry snapshots (docs/internals/formats/peer.md). Every decode is bounds-checked and total.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"
#include "storage/tablet/snapshots/checkpoint.h"

namespace cairn::server {

struct SnapshotBeginFrame {
  uint64_t transfer = 0;  // The number that the sending node has given to this transfer.
  RangeId range;
  ReplicaId from;
  ReplicaId to;
  Term term;  // The term of the sender.
  storage::AppliedPosition position;
  std::string configuration;  // The group's configuration at position.index.
  std::string manifest;
  std::vector<storage::SnapshotFile> files;
  // Totals of the rows, so that the receiver need not scan them.
  std::optional<storage::RowSum> rows;
  std::string encode() const;
  static std::optional<SnapshotBeginFrame> decode(std::string_view frame);
};
struct SnapshotChunkFrame {
  uint64_t transfer = 0;
  uint32_t file = 0;
  uint64_t offset = 0;
  uint32_t crc = 0;  // The CRC-32C of `data`.
  std::string_view data;
  std::string encode() const;
  static std::optional<SnapshotChunkFrame> decode(std::string_view frame);
};
struct SnapshotReplyFrame {
  enum class Status : uint8_t { kContinue = 0, kInstalled = 1, kFailed = 2, kResumeAt = 3 };
  uint64_t transfer = 0;
  Status status = Status::kContinue;
  // With kContinue, the bytes written so far, which lets the sender go on. With kResumeAt, the bytes received so far.
  // With a kFailed that no kContinue has preceded, the size below which a snapshot could find room, or 0 if the
  // receiver does not say.
  uint64_t bytes = 0;
  std::string encode() const;
  static std::optional<SnapshotReplyFrame> decode(std::string_view frame);
};

// A sender whose connection was lost asks with this frame how much has arrived. The answer is kResumeAt or kFailed.
struct SnapshotResumeFrame {
  uint64_t transfer = 0;
  std::string encode() const;
  static std::optional<SnapshotResumeFrame> decode(std::string_view frame);
};

// A replica that is blank or has corrupt files asks its leader for a snapshot with this frame. The only answer is a
// SnapshotBeginFrame, so the replica asks again until one comes.
struct SnapshotRequestFrame {
  RangeId range;
  ReplicaId from;
  std::string encode() const;
  static std::optional<SnapshotRequestFrame> decode(std::string_view frame);
};

}  // namespace cairn::server
