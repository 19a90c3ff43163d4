#include "test/sim/invariants.h"

#include <fmt/format.h>

#include "consensus/log_invariants.h"
#include "server/commands/rows/row_format.h"
#include "server/ranges/convergent/values/versioned_row.h"
#include "server/replica/commit/feed_queue.h"
#include "server/replica/evaluation/data_entry.h"
#include "server/replica/replica.h"
#include "storage/tablet/tablet.h"
#include "test/support/row_audit.h"

namespace cairn::sim {

void Invariants::fail(std::string text) {
  if (what_.empty()) what_ = fmt::format("at {:.6f} s: {}", static_cast<double>(world_.now()) * 1e-9, text);
}

void Invariants::after_turn(SimMachine& machine) {
  server::Node* node = machine.node();
  if (node == nullptr || machine.abandoned) return;
  std::map<RangeId, Seen>& seen_here = seen_[&machine];
  const auto& votes = voted_[&machine];
  std::erase_if(seen_here, [&](const auto& entry) {
    const auto now = node->replicas().find(entry.first);
    const bool gone = now == node->replicas().end() || now->second->id() != entry.second.replica;
    if (gone) replica_gone(machine, entry.first, entry.second.replica);
    return gone;
  });
  for (const auto& [id, replica] : node->replicas()) {
    const auto& core = replica->core();
    const auto& tablet = replica->tablet();
    const auto [entry, first_look] = seen_here.try_emplace(id);
    Seen& seen = entry->second;
    if (first_look && !machine.fragile && core.suspect() && !(machine.garbled && core.status().uncertain)) {
      fail(fmt::format(
          "{}: what recovery found of range {} does not fit, though the disk kept what was synced: log {}..{}, "
          "commit {}, applied {}, term {}",
          machine.address(), id.value, core.first_index().value, core.last_index().value, core.commit_index().value,
          tablet.applied().index.value, core.term().value));
    }
    const auto vote = votes.find({id, replica->id()});
    if (vote != votes.end() && core.term() < vote->second && !machine.fragile)
      fail(fmt::format("{}: range {} voted in term {} and forgot it", machine.address(), id.value, vote->second.value));
    const server::FeedQueue* feed = replica->shape().feed.empty() ? nullptr : replica->backlog().feed;
    if (const char* broken = feed != nullptr ? feed->check_invariants() : nullptr)
      fail(fmt::format("{}: feed of range {}: {}", machine.address(), id.value, broken));
    if (core.term() < seen.term) fail(fmt::format("{}: term of range {} went back", machine.address(), id.value));
    if (core.commit_index() < seen.commit)
      fail(fmt::format("{}: commit index of range {} went back", machine.address(), id.value));
    if (tablet.applied().index < seen.applied)
      fail(fmt::format("{}: applied index of range {} went back", machine.address(), id.value));
    if (tablet.flushed().index > tablet.applied().index)
      fail(fmt::format("{}: flushed > applied in range {}", machine.address(), id.value));
    // A copy of the status takes too long for the turns in which a replica is idle.
    const bool is_idle = !first_look && core.term() == seen.term && core.last_index() == seen.applied;
    if (const char* broken = is_idle ? nullptr : consensus::check_invariants(core.status()))
      fail(fmt::format("{}: log of range {}: {}", machine.address(), id.value, broken));
    seen = {core.term(),
            core.commit_index(),
            tablet.applied().index,
            tablet.flushed().index,
            replica->id(),
            first_look ? world_.now() : seen.since};
    if (replica->blank() && core.last_index().value == 0 && !core.configuration().voters.empty()) {
      fail(fmt::format("{}: the blank replica of range {} knows voters", machine.address(), id.value));
    }
    if (core.role() != consensus::Role::kLeader || replica->convergent()) continue;
    if (replica->blank()) fail(fmt::format("{}: a blank replica leads range {}", machine.address(), id.value));
    if (replica->shape().generation > 1 && world_.now() < seen.since + kSecond) check_slots(machine, *replica);
    const auto [at, fresh] = leaders_.try_emplace({id, core.term()}, machine.name());
    if (!fresh && at->second != machine.name()) {
      fail(fmt::format("range {} has two leaders in term {}: {} and {}", id.value, core.term().value, at->second,
                       machine.name()));
    }
    // Two replicas that would both answer reads without asking anybody, at one true instant.
    if (!core.may_serve(machine.clock().now()) || !keeps_time(machine)) continue;
    for (const auto& other : machines_) {
      if (other.get() == &machine || !keeps_time(*other)) continue;
      const auto theirs = other->node()->replicas().find(id);
      if (theirs == other->node()->replicas().end()) continue;
      if (theirs->second->core().may_serve(other->clock().now())) {
        fail(fmt::format("range {}: {} and {} both hold a lease", id.value, machine.address(), other->address()));
      }
    }
  }
}

// After a stop of its clock, a node's consensus cores count on promises that have ended. The node must not answer reads
// by them, which the history of the clients shows.
bool Invariants::keeps_time(SimMachine& machine) const {
  return machine.running() && !machine.paused() && !machine.abandoned &&
         world_.now() > machine.clock().stopped_until() + 2 * machine.options().link.promise;
}

// A range that is new must not serve beside the one that it came from.
void Invariants::check_slots(SimMachine& machine, const server::Replica& replica) {
  if (!replica.leads() || !replica.core().may_serve(machine.clock().now()) || !keeps_time(machine)) return;
  const sharding::RangeDescriptor& own = replica.shape();
  for (const auto& other : machines_) {
    if (!keeps_time(*other)) continue;
    for (const auto& [id, theirs] : other->node()->replicas()) {
      const sharding::RangeDescriptor& shape = theirs->shape();
      if (id == own.id || !shape.overlaps(own)) continue;
      if (theirs->leads() && theirs->core().may_serve(other->clock().now())) {
        fail(fmt::format("range {} on {} and range {} on {} serve the same keys", own.id.value, machine.address(),
                         id.value, other->address()));
      }
    }
  }
}

void Invariants::replica_gone(SimMachine& machine, RangeId range, ReplicaId replica) {
  const sharding::RangeDescriptor* row = machine.node()->directory().find_range(range);
  if (row == nullptr || consensus::is_convergent(row->keyspace_id)) return;  // it has merged, or has no leader
  for (const auto& other : machines_) {
    if (!keeps_time(*other)) continue;
    const auto leader = other->node()->replicas().find(range);
    if (leader == other->node()->replicas().end() || !leader->second->core().may_serve(other->clock().now())) continue;
    const consensus::Member* member = leader->second->core().configuration().find(machine.node()->identity().node);
    if (member != nullptr && member->replica == replica) {
      fail(fmt::format("{} has destroyed its replica of range {}, which is a member", machine.address(), range.value));
    }
  }
}

void Invariants::machine_gone(SimMachine& machine) { seen_.erase(&machine); }

void Invariants::vote_left(const SimMachine& machine, RangeId range, ReplicaId replica, Term term) {
  Term& known = voted_[&machine][{range, replica}];
  known = std::max(known, term);
}

std::vector<std::string> Invariants::compare_replicas(
    const std::function<bool(Instant limit, const std::function<bool()>& done)>& run_until) {
  std::vector<std::string> problems;
  struct Content {
    uint64_t index = 0;
    uint64_t hash = 0;
    uint64_t rows = 0;
    bool done = false;
    bool failed = false;
    std::string where;
    std::optional<test::RowAudit> audit;  // of a leader
  };
  std::map<RangeId, std::vector<std::shared_ptr<Content>>> contents;
  size_t left = 0;
  for (const auto& machine : machines_) {
    if (!machine->running()) continue;
    for (const auto& [id, replica] : machine->node()->replicas()) {
      if (replica->core().status().suspect) continue;
      if (replica->convergent() && !machine->node()->admin().digest(id)) continue;  // a move has just made it
      auto content = std::make_shared<Content>();
      content->where = machine->address();
      contents[id].push_back(content);
      if (replica->leads() && !replica->convergent() &&
          replica->tablet().applied().version_counter >= server::kMarkedVersions)
        content->audit.emplace();
      ++left;
      const bool own_log = replica->convergent();
      content->index = own_log ? 0 : replica->tablet().applied().index.value;
      storage::FetchRequest request;
      // Rows that are due may be there or not: compactions drop them.
      const uint64_t now_ms = replica->tablet().applied().time_ms;
      request.visit = [content, now_ms, own_log](std::string_view key, std::string_view value) {
        if (own_log && (key.starts_with('\xff') || server::deletion_or_expiry_time_ms(value) != 0)) return true;
        if (content->audit) content->audit->see(key, value);
        const uint64_t expiry = server::row_expiry(key, value);
        if (expiry != 0 && expiry <= now_ms) return true;
        content->hash = hash64(key, content->hash);
        content->hash = hash64(value, content->hash);
        ++content->rows;
        return true;
      };
      replica->tablet().fetch(std::move(request), [content, &left](Result<storage::FetchResult> result) {
        content->failed = !result;
        content->done = true;
        --left;
      });
    }
  }
  if (!run_until(world_.now() + 20 * kSecond, [&] { return left == 0; })) {
    problems.push_back("reading the replicas for comparison did not end");
    return problems;
  }
  for (const auto& [id, list] : contents) {
    for (const auto& a : list) {
      if (a->audit && !a->failed && !a->audit->problem().empty()) problems.push_back(a->audit->problem());
      for (const auto& b : list) {
        if (a->index == b->index && !a->failed && !b->failed && (a->hash != b->hash || a->rows != b->rows) && a < b) {
          problems.push_back(fmt::format("range {}: {} and {} differ at index {} ({} and {} rows)", id.value, a->where,
                                         b->where, a->index, a->rows, b->rows));
        }
      }
    }
  }
  return problems;
}

}  // namespace cairn::sim
