#include "server/coordination/clients/row_prefetcher.h"

#include "server/commands/collection/members.h"
#include "server/ranges/ranges.h"
#include "server/replica/replica.h"
#include "sharding/key_encoding.h"
#include "storage/tablet/reads/block_read_ahead.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
// Longer keys and members are not prefetched, because copying them would cost more than it saves.
constexpr size_t kHintedBytesMax = 256;
}  // namespace

[[gnu::always_inline]] inline Replica* RowPrefetcher::replica_at(KeyPlace place, bool on_followers) const {
  Replica* replica = ranges_.at(place);
  return replica != nullptr && (on_followers || replica->is_elected()) ? replica : nullptr;
}

bool RowPrefetcher::should_read_ahead() const {
  if (ahead_ == nullptr && !ranges_.all().empty()) ahead_ = storage::BlockReadAhead::from_store(ranges_.store());
  return ahead_ != nullptr && ahead_->is_worthwhile();
}

void RowPrefetcher::queue_key_for_read_ahead(KeyPlace place, std::string_view key, bool on_followers) {
  const Replica* replica = replica_at(place, on_followers);
  if (replica == nullptr || replica->convergent() || key.size() > kHintedBytesMax) return;
  meta_key_.clear();
  sharding::append_meta_key(meta_key_, place.keyspace, place.slot, key);
  ahead_->start_block_read_for_row(replica->range(), meta_key_, hash64(meta_key_));
}

bool RowPrefetcher::start_queued_block_reads(Task done) { return ahead_->close_batch_and_await_reads(std::move(done)); }

void RowPrefetcher::prefetch_key_rows(KeyspaceId keyspace, Argv keys, std::span<const uint16_t> slots,
                                      bool on_followers) {
  hashes_.clear();
  for (size_t i = 0; i < keys.size(); ++i) {
    Replica* replica = replica_at({keyspace, slots[i]}, on_followers);
    if (replica == nullptr) continue;
    const storage::Tablet* tablet = &replica->tablet();
    meta_key_.clear();
    sharding::append_meta_key(meta_key_, keyspace, slots[i], keys[i]);
    tablet->expect(hashes_.emplace_back(tablet, hash64(meta_key_)).second, storage::Tablet::Hint::kPlace);
  }
  for (const auto& [tablet, hash] : hashes_) tablet->expect(hash, storage::Tablet::Hint::kRow);
}

void RowPrefetcher::prefetch_member_rows(KeyPlace place, std::string_view key, Argv members, bool on_followers) {
  Replica* replica = replica_at(place, on_followers);
  if (replica == nullptr || key.size() > kHintedBytesMax) return;
  storage::Tablet* tablet = &replica->tablet();
  meta_key_.clear();
  sharding::append_meta_key(meta_key_, place.keyspace, place.slot, key);
  const storage::Lookup found = tablet->get(meta_key_);
  MetaRow meta;
  if (!decode_meta_row(found.value, meta) || !meta.is_collection() || meta.count < members_min_) return;
  if (row_keys_.size() < members.size()) row_keys_.resize(members.size());
  size_t rows = 0;
  for (const std::string_view member : members) {
    if (member.size() <= kHintedBytesMax) set_member_row_key(row_keys_[rows++], meta_key_, meta.version, member);
  }
  tablet->expect_rows(std::span(row_keys_).first(rows));
}

}  // namespace cairn::server
