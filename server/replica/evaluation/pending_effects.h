// The effects that a leader has evaluated and its tablet does not have yet.
#pragma once

#include <cstdint>
#include <string>

#include "base/codec.h"
#include "server/replica/evaluation/overlay.h"
#include "storage/rows/write_batch.h"

namespace cairn::server {

// Batches are numbered from 1, and each becomes one log entry. Thread safety: on the loop of the tablet.
class PendingEffects {
 public:
  // Returns the batch for the next log entry. Commands do not see an operation that is added to it and not to the
  // overlay.
  storage::WriteBatch& open_batch() {
    if (batch.bytes().empty()) put_u64(batch.mutable_bytes(), 0);  // Space for the header of the DataEntry.
    return batch;
  }
  void reserve_batch() { batch.mutable_bytes().reserve(batch_bytes_expected_); }
  uint64_t batch_number() const { return batch_number_; }  // The number of the open batch.
  uint64_t newest_batch() const { return batch.empty() ? batch_number_ - 1 : batch_number_; }
  uint64_t applied_batch() const { return applied_batch_; }  // The tablet has all of this batch.
  BatchPosition batch_end() const { return {batch_number_, batch.bytes().size()}; }

  std::string take_batch();  // Returns the payload of the open batch, with only the last write of each row.
  // Reports that the log has taken a payload, and returns the number of its batch.
  uint64_t proposed() { return batch_number_++; }
  // Reports that the tablet has every operation up to `position`. The tablet has some later ones too if take_batch()
  // has removed overwritten rows from the batch.
  void applied(BatchPosition position) {
    overlay.applied(position);
    if (position.end == SIZE_MAX) applied_batch_ = position.batch;
  }

  storage::WriteBatch batch;  // The open batch.
  Overlay overlay;            // The newest pending write of each row, from the open batch and the proposed ones.

 private:
  size_t batch_bytes_expected_ = 0;
  uint64_t batch_number_ = 1, applied_batch_ = 0;
};

}  // namespace cairn::server
