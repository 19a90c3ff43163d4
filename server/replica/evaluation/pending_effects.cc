#include "server/replica/evaluation/pending_effects.h"

#include <algorithm>

namespace cairn::server {
namespace {
constexpr size_t kExpectedBatchBytesMax = 1U << 20U;
constexpr size_t kEntryEndBytes = 64;  // what DataEntry::finish() usually appends
}  // namespace

std::string PendingEffects::take_batch() {
  batch_bytes_expected_ = std::min(batch.bytes().size() * 3 / 2, kExpectedBatchBytesMax);
  std::string payload = batch.take();
  overlay.strike_overwritten(batch_number_, payload);
  if (payload.capacity() <= 2 * payload.size() + kEntryEndBytes) return payload;
  // Drop the spare capacity, because the log keeps the payload in memory and accounts only for its size.
  std::string tight;
  tight.reserve(payload.size() + kEntryEndBytes);
  tight += payload;
  return tight;
}

}  // namespace cairn::server
