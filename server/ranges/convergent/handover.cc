#include "server/ranges/convergent/handover.h"

#include <algorithm>

#include "base/checksum.h"
#include "server/ranges/convergent/values/versioned_row.h"
#include "server/replica/replica.h"

namespace cairn::server {
namespace {
constexpr Duration kHandoverRetryPause = 250 * kMillisecond;
// A replica that runs anti-entropy against this one is expected to have fetched its rows within this time.
constexpr Duration kFetchedWithin = 30 * kSecond;
}  // namespace

// ---- while it is a replica ----

// A debt records that another replica has missed writes. It is cleared when the hints are delivered or, if some were
// lost, by anti-entropy.
void Handover::clear_repaired_missed_writes(ConvergentRange& range) {
  std::vector<NodeId> paid;
  for (const auto& [node, debt] : range.copy->debts()) {
    const bool delivered =
        !handoff_.owes(range.id, node) &&
        (debt.has_hints || anti_entropy_.has_compared_continuously_for(range.id, node, kFetchedWithin));
    if (delivered || !consensus::ReplicaSet::has(range.replicas.all, node)) paid.push_back(node);
  }
  for (const NodeId node : paid) range.copy->clear_debt(node);
}

// ---- when it has left ----

// Returns the time of the oldest write that only this replica may have. A write is safe once any remaining replica has
// it. If all were replaced, any old one counts, because the new ones have fetched from them.
std::optional<uint64_t> Handover::oldest_unreplicated_write_ms(const ConvergentRange& range) {
  const ConvergentReplica::Debts& debts = range.copy->debts();
  std::optional<uint64_t> of_stayed, of_any;
  for (const auto& [node, replica] : range.copy->replica().shape().members) {
    const bool stayed = std::ranges::count(range.members, std::pair(node, replica)) > 0;
    const auto debt = debts.find(node);
    if (debt == debts.end()) {
      if (stayed) return std::nullopt;
      continue;
    }
    of_any = std::max(of_any.value_or(0), debt->second.since_ms);
    if (stayed) of_stayed = std::max(of_stayed.value_or(0), debt->second.since_ms);
  }
  return of_stayed ? of_stayed : of_any;
}

bool Handover::must_keep_for_handover(RangeId id) {
  const ConvergentRange* range = ranges_.find_and_refresh(id);
  if (range == nullptr || !range->copy) return false;
  const consensus::ReplicatedLog& core = range->copy->replica().core();
  const auto walk = walks_.find(id);
  if (core.suspect() || core.damaged() || (walk != walks_.end() && walk->second->done)) return false;
  if (range->copy->knows_debts() && !oldest_unreplicated_write_ms(*range)) return false;
  if (walk == walks_.end()) walks_[id] = std::make_shared<Walk>();
  return true;
}

void Handover::advance_handovers() {
  for (const RangeId id : ranges_.local()) {
    if (ranges_.local_replica_of(id)->debts().empty()) continue;
    if (ConvergentRange& range = *ranges_.find_and_refresh(id); !range.retired) clear_repaired_missed_writes(range);
  }
  for (const auto& [id, walk] : std::map(walks_)) {
    if (!must_keep_for_handover(id)) {
      host_.release_replicas();
    } else if (ConvergentRange& range = *ranges_.find_and_refresh(id);
               range.copy->knows_debts() && loop_.now() >= walk->next_at) {
      hand_over_next_page(range, oldest_unreplicated_write_ms(range).value_or(0));
    }
  }
}

void Handover::hand_over_next_page(ConvergentRange& range, uint64_t since_ms) {
  std::vector<NodeId> receivers = range.replicas.all;
  std::erase_if(receivers, [&](NodeId node) {
    return node == exchange_.own_node_id() || ranges_.is_considered_lost(range, node);
  });
  if (!std::ranges::all_of(receivers, [&](NodeId node) { return exchange_.can_reach(node); })) return;
  // Do nothing without receivers, because a partitioned node considers all others lost.
  if (receivers.empty() && range.replicas.all != std::vector{exchange_.own_node_id()}) return;
  const std::shared_ptr<Walk> walk = walks_.at(range.id);
  walk->next_at = kNever;
  const auto next = std::make_shared<std::string>();
  WaitGroup all([this, id = range.id, walk, next](bool ok) {
    walk->next_at = ok ? 0 : loop_.now() + kHandoverRetryPause;
    if (!ok) return;
    walk->done = next->empty();
    walk->after = std::move(*next);
    if (walk->done) loop_.note(LogLevel::kInfo, id, "the replaced replica has handed its writes over");
  });
  const auto page =
      std::make_shared<Page>(Page{range.id, range.replicas.epoch, since_ms, std::move(receivers), std::move(all)});
  range.copy->read_page_of_leaves(0, consensus::MerkleTree::kLeaves, walk->after,
                                  [this, page, next](bool ok, const KeyRows& rows, std::string reached) {
                                    *next = std::move(reached);
                                    for (const auto& [key, row] : rows) send_row_if_peers_lack_it(page, key, row);
                                    page->all.end(ok);
                                  });
}

void Handover::send_row_if_peers_lack_it(const PagePointer& page, const std::string& key, const std::string& row) {
  page->all.begin();
  const auto theirs = std::make_shared<std::string>();
  const auto read = std::make_shared<WaitGroup>([this, page, key, row, theirs](bool ok) {
    if (const std::string news = ok ? row_to_hand_over(row, *theirs, page->since_ms) : ""; !news.empty())
      send_row_to_receivers(page, key, news);
    page->all.end(ok);
  });
  const auto answered = [row, theirs, read](const Note& answer, const Source& /*source*/) {
    const std::string_view other = answer.kind == Note::Kind::kSame ? row : answer.body;
    if (MergedRow merged = merge_rows(*theirs, other); merged.changed) *theirs = std::move(merged.row);
    read->end(!answer.refused());
  };
  for (const NodeId node : page->receivers) {
    read->begin();
    if (!exchange_.try_send_request(node, {Note::Kind::kRead, page->range, page->epoch, 0, hash64(row), key}, answered))
      read->end(false);
  }
  read->end(true);
}

void Handover::send_row_to_receivers(const PagePointer& page, const std::string& key, const std::string& row) {
  const Note request{
      Note::Kind::kMerge, page->range, page->epoch, exchange_.next_local_source_stamp(0).mark.sequence, 0, key, row};
  const auto answered = [page](const Note& answer, const Source& /*source*/) { page->all.end(!answer.refused()); };
  for (const NodeId node : page->receivers) {
    page->all.begin();
    if (!exchange_.try_send_request(node, request, answered)) page->all.end(false);
  }
}

}  // namespace cairn::server
