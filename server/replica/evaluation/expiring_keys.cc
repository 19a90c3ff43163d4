#include "server/replica/evaluation/expiring_keys.h"

#include "base/codec.h"
#include "server/commands/rows/row_class.h"
#include "server/commands/rows/row_format.h"
#include "storage/rows/write_batch.h"

namespace cairn::server {
namespace {
constexpr size_t kExpiringKeyOverhead = 96;  // A node of the map, and what the allocator adds to the key.
}  // namespace

uint64_t expiry_in_meta_row(std::string_view value) {
  const bool expires = value.size() >= kExpiryValueBytes && (static_cast<uint8_t>(value[1]) & kHasExpiry) != 0;
  return expires ? get_fixed<uint64_t>(&value[2]) : 0;
}

void ExpiringKeys::set_or_clear_expiry(std::string_view meta_key, uint64_t expire_ms) {
  if (overflowed()) return;
  const auto at = expiries_.lower_bound(meta_key);
  if (at != expiries_.end() && at->first == meta_key) {
    at->second = expire_ms;
    if (expire_ms == 0) erase(at);
  } else if (expire_ms != 0) {
    expiries_.emplace_hint(at, meta_key, expire_ms);
    bytes_ += meta_key.size() + kExpiringKeyOverhead;
    if (overflowed()) expiries_.clear();
  }
}

ExpiringKeys::Expiries::iterator ExpiringKeys::erase(Expiries::iterator key) {
  bytes_ -= key->first.size() + kExpiringKeyOverhead;
  return expiries_.erase(key);
}

void ExpiringKeys::update_from_applied_writes(std::string_view operations) {
  using enum storage::OpKind;
  storage::BatchReader reader(operations);
  for (storage::Op op; reader.next(op);) {
    if (op.kind == kPrefixDelete || op.kind == kClear) {
      const std::string_view prefix = op.kind == kClear ? std::string_view() : op.key;
      for (auto at = expiries_.lower_bound(prefix); at != expiries_.end() && at->first.starts_with(prefix);)
        at = erase(at);
    } else if (classify_row_for_key_stats(op.key, {}).counted) {
      set_or_clear_expiry(op.key, op.kind == kPut ? expiry_in_meta_row(op.value) : 0);
    }
  }
}

ExpiringKeys::Page ExpiringKeys::page_after(std::string_view meta_key, size_t keys_max) const {
  Page page;
  for (auto at = expiries_.upper_bound(meta_key); at != expiries_.end() && page.size() < keys_max; ++at)
    page.emplace_back(*at);
  return page;
}

}  // namespace cairn::server
