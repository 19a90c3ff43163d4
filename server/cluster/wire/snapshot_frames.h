// The frames that carry snapshots (docs/internals/formats/peer.md). Every decode is bounds-checked and total.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"
#include "storage/tablet/checkpoint.h"

namespace cairn::server {

struct SnapshotBeginFrame {
  uint64_t transfer = 0;  // of the sending node
  RangeId range;
  ReplicaId from;
  ReplicaId to;
  Term term;  // of the sending leader
  storage::AppliedPosition position;
  std::string configuration;  // in force at position.index
  std::string manifest;
  std::vector<storage::SnapshotFile> files;
  std::string encode() const;
  static std::optional<SnapshotBeginFrame> decode(std::string_view frame);
};
struct SnapshotChunkFrame {
  uint64_t transfer = 0;
  uint32_t file = 0;
  uint64_t offset = 0;
  uint32_t crc = 0;  // crc32c of data
  std::string_view data;
  std::string encode() const;
  static std::optional<SnapshotChunkFrame> decode(std::string_view frame);
};
struct SnapshotReplyFrame {
  enum class Status : uint8_t { kContinue = 0, kInstalled = 1, kFailed = 2, kResumeAt = 3 };
  uint64_t transfer = 0;
  Status status = Status::kContinue;
  uint64_t bytes = 0;  // kContinue: written so far, so the window moves. kResumeAt: received so far
  std::string encode() const;
  static std::optional<SnapshotReplyFrame> decode(std::string_view frame);
};

// Of a sender whose connection was lost: how much has come? The answer is kResumeAt or kFailed.
struct SnapshotResumeFrame {
  uint64_t transfer = 0;
  std::string encode() const;
  static std::optional<SnapshotResumeFrame> decode(std::string_view frame);
};

// Of a replica that is blank or whose files are damaged, to whoever leads its group: it wants a snapshot, which
// kSnapshotBegin begins. There is no answer otherwise; it asks again.
struct SnapshotRequestFrame {
  RangeId range;
  ReplicaId from;
  std::string encode() const;
  static std::optional<SnapshotRequestFrame> decode(std::string_view frame);
};

}  // namespace cairn::server
