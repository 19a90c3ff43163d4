#include "server/coordination/transactions/hot_keys.h"

namespace cairn::server {

void HotKeys::count_conflict(const TransactionBatch& batch, Instant now, std::optional<std::string> reported) {
  if (batch.has_many_keys()) return;
  if (entries_.size() >= kKeysMax) {
    boost::unordered::erase_if(entries_, [now](const auto& entry) { return !entry.second.is_hot(now); });
    if (entries_.size() >= kKeysMax / 2) entries_.clear();
  }
  std::vector<uint64_t> hot;
  batch.for_each_named_key([&](std::string_view key) {
    if (key.size() > kKeyBytesMax) return;
    const uint64_t hash = hash_of_key(batch.keyspace(), key);
    Entry& entry = entries_[hash];
    if (now >= entry.until) entry.conflicts = 0;
    entry.until = now + kRemembered;
    if (entry.conflicts < kConflictsOfHotKey && ++entry.conflicts == kConflictsOfHotKey) entry.meeting_key = key;
    if (!entry.is_hot(now)) return;
    hot.push_back(hash);
    if (!reported || entry.meeting_key < *reported) reported = entry.meeting_key;
  });
  for (const uint64_t hash : hot) entries_.at(hash).meeting_key = reported.value_or("");
}

std::optional<std::string> HotKeys::meeting_key(const TransactionBatch& batch, Instant now) const {
  if (entries_.empty()) return std::nullopt;
  const std::string* first = nullptr;
  batch.for_each_named_key([&](std::string_view key) {
    const auto found = entries_.find(hash_of_key(batch.keyspace(), key));
    if (found == entries_.end() || !found->second.is_hot(now)) return;
    if (first == nullptr || found->second.meeting_key < *first) first = &found->second.meeting_key;
  });
  return first != nullptr ? std::optional(*first) : std::nullopt;
}

bool HotKeys::is_hot(KeyspaceId keyspace, std::string_view key, Instant now) const {
  const auto found = entries_.find(hash_of_key(keyspace, key));
  return found != entries_.end() && found->second.is_hot(now);
}

}  // namespace cairn::server
