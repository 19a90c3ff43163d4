#include "server/replica/evaluation/bulk_rows.h"

#include "server/replica/evaluation/data_entry.h"
#include "sharding/key_encoding.h"
#include "storage/tablet/pinned_rows.h"

namespace cairn::server {

void BulkRows::add_copy(std::string_view from, std::string_view to) {
  copies_.push_back({std::string(from), std::string(to), {}});
  prefixes_.emplace(to);
}

void BulkRows::take_from(storage::WriteBatch& effects, uint64_t first_version) {
  const std::string all = effects.take();
  effects.mutable_bytes().assign(kBatchHeader, '\0');
  storage::BatchReader reader(std::string_view(all).substr(kBatchHeader));
  for (storage::Op op; reader.next(op);) {
    const size_t version_at = sharding::key_prefix_of(op.key).size() + 1, end = version_at + sizeof(uint64_t);
    const bool of_key = version_at > 1;  // other rows have no versions
    if (!of_key || op.key.size() < end || get_big_u64(&op.key[version_at]) < first_version) {
      effects.add(op);
      continue;
    }
    if (const auto prefix = op.key.substr(0, end); !prefixes_.contains(prefix)) prefixes_.emplace(prefix);
    if (pieces_.empty() || pieces_.back().bytes().size() >= piece_bytes_) pieces_.emplace_back();
    pieces_.back().add(op);
  }
}

storage::WriteBatch BulkRows::next_piece(storage::PinnedRows& rows) {
  storage::WriteBatch piece;
  const auto has_room = [&] { return piece.bytes().size() < piece_bytes_; };
  while (!copies_.empty() && has_room()) {
    Copy& copy = copies_.front();
    std::string key;
    rows.scan({.prefix = copy.from, .start_after = copy.reached}, [&](std::string_view source, std::string_view value) {
      piece.put(key.assign(copy.to).append(source.substr(copy.from.size())), value);
      if (!has_room()) copy.reached = source;
      return has_room();
    });
    if (has_room()) copies_.pop_front();
  }
  if (!piece.empty() || pieces_.empty()) return piece;
  piece = std::move(pieces_.front());
  pieces_.pop_front();
  return piece;
}

void OpenPrefixes::load(std::string_view row) {
  loaded_ = true;
  for (Decoder in(row); in.ok() && !in.at_end();) {
    if (const std::string_view prefix = in.bytes(); !prefix.empty()) open_[kAbandoned].emplace(prefix);
  }
}

void OpenPrefixes::abandon(uint64_t command) {
  if (auto prefixes = open_.extract(command)) open_[kAbandoned].merge(prefixes.mapped());
}

void OpenPrefixes::open(uint64_t command, const Prefixes& prefixes, storage::WriteBatch& batch) {
  if (open_.try_emplace(command, prefixes).second) write(batch);
}

void OpenPrefixes::close(uint64_t command, storage::WriteBatch& batch) {
  if (open_.erase(command) != 0) write(batch);
}

void OpenPrefixes::delete_abandoned(storage::WriteBatch& batch) {
  for (const std::string& prefix : open_[kAbandoned]) batch.remove_prefix(prefix);
  close(kAbandoned, batch);
}

void OpenPrefixes::delete_all(storage::WriteBatch& batch) {
  while (!open_.empty() && open_.rbegin()->first != kAbandoned) abandon(open_.rbegin()->first);
  if (has_abandoned()) delete_abandoned(batch);
}

void OpenPrefixes::write(storage::WriteBatch& batch) const {
  std::string row;
  for (const auto& [command, prefixes] : open_) {
    for (const std::string& prefix : prefixes) put_bytes(row, prefix);
  }
  row.empty() ? batch.remove(kRow) : batch.put(kRow, row);
}

}  // namespace cairn::server
