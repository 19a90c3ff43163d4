#include "server/replica/waiting/lock_table.h"

#include <algorithm>

#include "base/assert.h"

namespace cairn::server {

LockTable::Holder* LockTable::find(std::string_view id) {
  const auto found = holders_.find(id);
  return found == holders_.end() ? nullptr : &found->second;
}

const LockTable::Holder* LockTable::conflicting_holder(std::string_view key, bool reads, const Holder* asking) const {
  if (whole_ != nullptr) return whole_ == asking ? nullptr : whole_;
  if (reads && shared_ == holders_.size()) return nullptr;
  if (const auto found = by_key_.find(key); found != by_key_.end()) {
    for (const Holder* holder : found->second) {
      if (holder != asking) return reads && holder->mode == LockMode::kShared ? nullptr : holder;
    }
  }
  return reads || blocks_writes_ == asking ? nullptr : blocks_writes_;
}

bool LockTable::has_lock_on_key(const Holder& holder, std::string_view key) const {
  const auto found = by_key_.find(key);
  return found != by_key_.end() && std::ranges::find(found->second, &holder) != found->second.end();
}

LockTable::Holder& LockTable::add_holder(Holder holder) {
  CAIRN_ASSERT(!holders_.contains(holder.id) && holder.keys.empty());
  CAIRN_ASSERT(holder.mode != LockMode::kWholeRange || holders_.empty());
  std::string id = holder.id;
  Holder& added = holders_.emplace(std::move(id), std::move(holder)).first->second;
  if (added.mode == LockMode::kWholeRange) whole_ = &added;
  if (added.mode == LockMode::kShared) ++shared_;
  return added;
}

void LockTable::lock_key(Holder& holder, std::string_view key) {
  auto& holders = by_key_[std::string(key)];
  if (std::ranges::find(holders, &holder) != holders.end()) return;
  holders.push_back(&holder);
  holder.keys.emplace_back(key);
  constexpr size_t kBytesOfLock = 256, kCopiesOfName = 4;
  holder.key_bytes += kBytesOfLock + kCopiesOfName * key.size();
}

void LockTable::downgrade_to_key_locks(Holder& holder) {
  if (whole_ != &holder) return;
  whole_ = nullptr;
  holder.mode = LockMode::kExclusive;
}

void LockTable::block_all_writes(const Holder& holder) {
  CAIRN_ASSERT(blocks_writes_ == nullptr && holder.intent_order != 0);
  blocks_writes_ = &holder;
}

void LockTable::remove_holder_and_locks(const Holder& holder) {
  CAIRN_ASSERT_MSG(holder.intent_order == 0 || holder.mode == LockMode::kExclusive,
                   "an intent has only exclusive locks, which no write may break");
  for (const std::string& key : holder.keys) {
    const auto found = by_key_.find(key);
    CAIRN_ASSERT(found != by_key_.end());
    found->second.erase(std::ranges::find(found->second, &holder));
    if (found->second.empty()) by_key_.erase(found);
  }
  if (whole_ == &holder) whole_ = nullptr;
  if (blocks_writes_ == &holder) blocks_writes_ = nullptr;
  CAIRN_ASSERT(holder.mode != LockMode::kShared || shared_ > 0);
  if (holder.mode == LockMode::kShared) --shared_;
  holders_.erase(holders_.find(holder.id));
}

}  // namespace cairn::server
