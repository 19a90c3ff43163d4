#include "server/coordination/cache/size_limits.h"

#include <algorithm>
#include <utility>

#include "server/call/keyspace_choices.h"
#include "server/call/outcome.h"
#include "server/cluster/state/node_state.h"
#include "server/cluster/state/retention_rules.h"
#include "server/commands/import.h"
#include "server/coordination/cache/keyspace_evictor.h"
#include "server/coordination/shared/system_row_store.h"
#include "server/ranges/ranges.h"
#include "server/replica/replica.h"
#include "server/resp/messages.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {

SizeLimits::SizeLimits(const DataPlanePart& part, Ranges& ranges, RangeRouter& router, SystemRowStore& system_rows)
    : DataPlanePart(part), ranges_(ranges), router_(router), system_rows_(system_rows) {}

SizeLimits::~SizeLimits() = default;

// Returns the limit that applies now. Nothing is evicted during an import, because later pieces of a value need the
// earlier ones. A restore may even exceed the limit, because the backup of a busy cache is slightly larger than that.
// So may the undo of an import, which has deleted the old keys by the time that it needs room for them.
SizeLimit SizeLimits::effective_limit(KeyspaceId keyspace, SizeLimit limit) const {
  const Imports imports = node_.directory.imports();
  const auto import = imports.find(keyspace);
  if (import == imports.end()) return limit;
  const bool is_exempt = import->second.starts_with(kRestoreIdPrefix) || import->second.starts_with(kUndoIdPrefix);
  return {is_exempt ? 0 : limit.max_bytes, EvictionPolicy::kNoEviction};
}

void SizeLimits::sync_limits_with_directory() {
  // A snapshot of the system range empties the directory for a moment.
  if (!node_.directory_loaded || !node_.directory.cluster()) return;
  std::map<KeyspaceId, SizeLimit> limits;
  for (const auto& [id, record] : node_.directory.keyspaces()) {
    if (record.limit != SizeLimit()) limits[id] = record.limit;
  }
  if (!std::exchange(follows_, true) || limits != limits_) {
    limits_ = std::move(limits);
    // An evictor may be on the stack, so it is destroyed in a task of its own.
    for (auto& [id, evictor] : evictors_) {
      if (limit_of(id).max_bytes != 0) continue;
      evictor->stop();
      loop_.run_later([ended = std::move(evictor)] {});
    }
    std::erase_if(evictors_, [](const auto& entry) { return entry.second == nullptr; });
    uses_.set_time(loop_.now());
    const bool tracked = std::ranges::any_of(limits_, [](const auto& one) { return tracks_uses(one.second.policy); });
    tracked ? uses_.reserve(0) : uses_.release();
    for (const auto& [range, replica] : ranges_.all()) apply_policy_and_size_tracking(*replica);
  }
  for (const auto& [id, limit] : limits_) {
    if (limit.max_bytes == 0) continue;
    std::unique_ptr<KeyspaceEvictor>& evictor = evictors_[id];
    if (!evictor)
      evictor =
          std::make_unique<KeyspaceEvictor>(static_cast<const DataPlanePart&>(*this), ranges_, router_, uses_, id);
    evictor->set_limit(effective_limit(id, limit));
  }
}

void SizeLimits::apply_policy_and_size_tracking(Replica& replica) {
  if (!follows_ || replica.range() == kSystemRange) return;
  const CacheState state = cache_state_of(replica.keyspace());
  replica.cache().set_eviction_policy(state, uses_);
  storage::Tablet& tablet = replica.tablet();
  const bool begins = state.limited && !tablet.weighs().value_or(false);
  tablet.weigh(state.limited);
  // Followers measure their size too, so that they know it when they are elected.
  if (begins) tablet.count([](const Result<storage::RowSum>& /*sum*/) {});
}

void SizeLimits::wake_evictors_and_grow_use_table() {
  for (const auto& [id, evictor] : evictors_) evictor->schedule_periodic_eviction_pass();
  if (uses_.bytes() == 0) return;
  uses_.set_time(loop_.now());
  uint64_t keys = 0;
  for (const auto& [range, replica] : ranges_.all()) {
    if (replica->is_elected() && tracks_uses(replica->retention().cache.policy))
      keys += static_cast<uint64_t>(replica->tablet().row_sum().rows);
  }
  uses_.reserve(keys);
}

void SizeLimits::pass_peer_report_to_evictor(NodeId from, std::string_view frame) {
  if (const auto sizes = RangeSizesFrame::decode(frame); sizes && evictors_.contains(sizes->keyspace))
    evictors_.at(sizes->keyspace)->record_peer_range_sizes(*sizes);
  if (const auto ranks = EvictionRanksFrame::decode(frame); ranks && evictors_.contains(ranks->keyspace))
    evictors_.at(ranks->keyspace)->record_peer_eviction_ranks(from, *ranks);
}

bool SizeLimits::admit_or_hold_writes(const Replica& replica) {
  const auto evictor = evictors_.find(replica.keyspace());
  return evictor == evictors_.end() || evictor->second->admit_or_hold_writes(replica.range());
}

void SizeLimits::record_written_bytes(const Replica& replica, size_t bytes) {
  if (const auto evictor = evictors_.find(replica.keyspace()); evictor != evictors_.end())
    evictor->second->record_written_bytes(replica, bytes);
}

// A connection that selected a database number without a keyspace holds a placeholder id until its next command with
// keys. This returns the real id if the keyspace has been created since.
KeyspaceId SizeLimits::resolve_placeholder_keyspace(KeyspaceId keyspace) const {
  if (!is_placeholder_keyspace(keyspace)) return keyspace;
  for (const auto& [id, record] : node_.directory.keyspaces()) {
    if (placeholder_keyspace(record.number) == keyspace) return id;
  }
  return keyspace;
}

SizeLimit SizeLimits::limit_of(KeyspaceId keyspace) const {
  const auto found = limits_.find(resolve_placeholder_keyspace(keyspace));
  return found != limits_.end() ? found->second : SizeLimit();
}

CacheState SizeLimits::cache_state_of(KeyspaceId keyspace) const {
  const SizeLimit limit = limit_of(keyspace);
  const auto evictor = evictors_.find(keyspace);
  const bool evicts = limit.policy != EvictionPolicy::kNoEviction;
  return {limit.policy, evicts ? limit.max_bytes : 0, limit.max_bytes != 0,
          evictor != evictors_.end() && evictor->second->full()};
}

std::optional<uint64_t> SizeLimits::size_of(KeyspaceId keyspace) const {
  const auto evictor = evictors_.find(resolve_placeholder_keyspace(keyspace));
  return evictor != evictors_.end() ? std::optional(evictor->second->size()) : std::nullopt;
}

std::string SizeLimits::objection_to(KeyspaceId keyspace, const SizeLimit& limit) const {
  KeyspaceRecord record = node_.directory.keyspace(resolve_placeholder_keyspace(keyspace));
  record.limit = limit;
  return check_size_limit_setting(record);
}

void SizeLimits::change_limit(KeyspaceId keyspace, const SizeLimitChange& change, ReplyDone done) {
  const KeyspaceId id = resolve_placeholder_keyspace(keyspace);
  if (is_placeholder_keyspace(id)) {
    return system_rows_.create_keyspace_for_database(
        id.value & ~kDatabaseOfDefault, [this, id, change, done](std::string_view reply) {
          reply.starts_with('-') ? done(reply) : change_limit(id, change, done);
        });
  }
  const Request request{.kind = Request::Kind::kLimitKeyspace, .slot = id.value, .text = change.encode()};
  system_rows_.submit_to_system_leader(request, [this, done = std::move(done)](std::string_view reply) {
    sync_limits_with_directory();  // The next command of the connection may run before the node hears of the change.
    if (!reply.starts_with(kCannotBe) && !reply.starts_with(kNoSuchThing))
      return done(reply.starts_with('-') ? reply : "+OK\r\n");
    done("-ERR CONFIG SET failed -" + std::string(reply.substr(reply.find(' '))));
  });
}

}  // namespace cairn::server
