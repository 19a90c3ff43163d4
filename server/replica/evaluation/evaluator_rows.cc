// Row access for commands on the leader. Reads see the pending writes on top of the committed rows.
#include <algorithm>

#include "base/plant.h"
#include "server/replica/evaluation/evaluator.h"
#include "server/replica/evaluation/pending_rows.h"
#include "sharding/range_descriptor.h"

namespace cairn::server {
namespace {
LongString* find_unused_staged_string(std::vector<LongString>& chunked, std::string_view key_prefix, uint64_t owner,
                                      std::string_view head, std::string_view tail) {
  const auto found = std::find_if(chunked.begin(), chunked.end(), [&](const LongString& text) {
    return !text.used && text.owner == owner && text.bytes.size() == head.size() + tail.size() &&
           text.key_prefix == key_prefix && text.bytes.starts_with(head) && text.bytes.ends_with(tail);
  });
  return found == chunked.end() ? nullptr : &*found;
}

}  // namespace

RowResult Evaluator::get(std::string_view row_key) {
  if (CAIRN_PLANTED("fetched-row-survives-clear") && committed_.fetched() != nullptr) {
    if (const auto* row = committed_.fetched()->row(row_key); row != nullptr && *row) {
      return {RowState::kFound, **row};
    }
  }
  const uint64_t hash = hash64(row_key);
  if (const Overlay::Row* row = pending_.overlay.find(row_key, hash)) {
    seen_batch_ = std::max(seen_batch_, row->written.batch);
    if (row->deleted) return {RowState::kAbsent, {}};
    return {RowState::kFound, row->value};
  }
  if (pending_.overlay.clear_batch() != 0) {
    seen_batch_ = std::max(seen_batch_, pending_.overlay.clear_batch());
    return {RowState::kAbsent, {}};
  }
  return committed_.get(row_key, hash);
}

// The reply depends only on the pending rows that the visit has reached.
RowState Evaluator::page(const storage::RowPage& page, const RowVisit& visit, PageEnd& end) {
  const bool cleared = pending_.overlay.clear_batch() != 0;
  if (!cleared && !pending_.overlay.has_prefix(page.prefix)) return committed_.visit(page, visit, end);
  seen_batch_ = std::max(seen_batch_, pending_.overlay.clear_batch());
  return PendingRows(pending_.overlay.sorted(), page, work).merge(visit, end, seen_batch_, [&](const RowVisit& see) {
    end.complete = cleared;
    return cleared ? RowState::kFound : committed_.visit(page, see, end);
  });
}

// A term has only one leader, so the local WATCH table sees every write of the term in the returned Moment.
RowView::Moment Evaluator::watch(std::string_view key_prefix) {
  watched_.watch(key_prefix, evaluation_);
  return {bounds_.id.value, setting_.term.value, setting_.leadership, evaluation_};
}

bool Evaluator::changed_since(std::string_view key_prefix, const Moment& moment) {
  if (CAIRN_PLANTED("watch-ignored")) return false;
  const bool here = moment.range == bounds_.id.value && moment.term == setting_.term.value &&
                    moment.leadership == setting_.leadership;
  if (here && !watched_.changed_since(key_prefix, moment.number)) return false;
  // The conflicting write may be uncommitted, so the reply waits for it.
  seen_batch_ = std::max(seen_batch_, pending_.newest_batch());
  return true;
}

uint64_t Evaluator::random() {
  if (!random_) {
    if (seed_ == 0) seed_ = loop_.random() | 1;
    random_.emplace(seed_);
  }
  return random_->next();
}

void Evaluator::put(std::string_view row_key, std::string_view value) {
  if (pending_.batch.empty()) pending_.reserve_batch();
  pending_.batch.put(row_key, value);
  pending_.overlay.write(pending_.batch_end(), row_key, value, false);
}
void Evaluator::remove(std::string_view row_key) {
  pending_.batch.remove(row_key);
  pending_.overlay.write(pending_.batch_end(), row_key, {}, true);
}
void Evaluator::remove_prefix(std::string_view prefix) { pending_.batch.remove_prefix(prefix); }
void Evaluator::clear_all() {
  pending_.batch.clear_all();
  pending_.overlay.clear_all(pending_.batch_end());
  databases.changed = DatabaseChangeTracker::kAll;
  databases.mapped = true;
}

ChunksWritten Evaluator::write_chunks(std::string_view key_prefix, uint64_t owner, std::string_view head,
                                      std::string_view tail) {
  const size_t size = head.size() + tail.size();
  chunked_bytes_ += size;
  if (work_memory != nullptr && !work_memory->set_effects(chunked_bytes_)) return {kChunksToCome, options_.chunk_bytes};
  LongString* known =
      state_ == nullptr ? nullptr : find_unused_staged_string(state_->chunked, key_prefix, owner, head, tail);
  if (known != nullptr) {
    known->used = true;
    return {known->version, options_.chunk_bytes};
  }
  LongString& text = wanted_chunks_.emplace_back(std::string(key_prefix), owner);
  text.bytes.reserve(size);
  text.bytes.append(head).append(tail);
  return {kChunksToCome, options_.chunk_bytes};
}

uint64_t Evaluator::next_owner(std::string_view key_prefix) {
  if (state_ != nullptr) {
    for (NewOwner& owner : state_->owners) {
      if (owner.used || owner.key_prefix != key_prefix) continue;
      owner.used = true;
      return owner.version;
    }
  }
  given_owners_.push_back({std::string(key_prefix), next_version(key_prefix)});
  return given_owners_.back().version;
}

}  // namespace cairn::server
