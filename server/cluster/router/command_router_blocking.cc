// Commands of this node's clients that wait: for an element, or for copies of their writes.
#include <algorithm>

#include "server/cluster/router/command_router.h"
#include "server/cluster/shard/shard.h"
#include "server/replica/replica.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {

bool CommandRouter::block(const CommandCall& call, RangeId range) {
  const auto wait = wait_of(*call.spec, call.argv);
  if (wait) blocked_.add({node_.identity.node, node_.identity.incarnation.value, call.target.id}, call, *wait, range);
  return wait.has_value();
}

bool CommandRouter::unblock(uint64_t session, Unblock reason) {
  return blocked_.unblock(session, reason) || copy_waits_.unblock(session, reason);
}

void CommandRouter::run_after(Duration delay, Task task) { shard_.run_after(delay, std::move(task)); }

std::pair<LogIndex, Term> CommandRouter::last_applied(RangeId range) {
  Replica* replica = find_replica(range);
  if (replica == nullptr) return {};
  return {replica->applied(), replica->tablet().applied().term};
}

// Its clients must not get elements that nobody can bring to them.
void CommandRouter::peer_lost(NodeId peer) {
  for (const auto& [range, replica] : shard_.ranges_.all()) replica->dismiss_waiters(peer);
  forwarding_.peer_lost(peer);
  shard_.convergent_.peer_lost(peer);
}

bool CommandRouter::answers_early(const WrittenSlots& written) const {
  const auto weak = [&](KeyspaceId id) { return is_weak(node_.gate(id).mode); };
  return written.early() || weak({}) || std::ranges::any_of(written.others(), weak);
}

int64_t CommandRouter::certain_followers(const WrittenSlots& written) const {
  if (answers_early(written)) return 0;
  size_t fewest = node_.directory.nodes().size();
  for (const auto& [range, bounds] : node_.directory.ranges()) {
    if (range.value != 0) fewest = std::min(fewest, bounds.members.size());
    if (bounds.accept_quorum != 0) fewest = std::min<size_t>(fewest, 2 * bounds.accept_quorum - 1);
  }
  return static_cast<int64_t>(fewest / 2);
}

bool CommandRouter::await_copies(const CopyRequest& request, const WrittenSlots& written, ReplySlot where) {
  CopyWaits::Places ranges;
  const auto add = [&](KeyspaceId keyspace, const sharding::RangeMap::Span& span) {
    ranges.emplace_back(KeyPlace(keyspace, static_cast<uint16_t>(span.first_slot)),
                        sharding::key_of_bound(span.start_key).value_or(""));
  };
  for (const sharding::RangeMap::Span& span : shard_.ranges_.map().spans({})) {
    if (written.concerns(span.first_slot, span.last_slot)) add({}, span);
  }
  for (const KeyspaceId keyspace : written.others()) {
    for (const sharding::RangeMap::Span& span : shard_.ranges_.map().spans(keyspace)) add(keyspace, span);
  }
  CopyRequest wanted = request;
  wanted.early = answers_early(written);
  if (!ranges.empty())
    copy_waits_.add({ReplyTarget::Kind::kSession, {}, where.session, where.sequence}, wanted, ranges);
  return !ranges.empty();
}

}  // namespace cairn::server
