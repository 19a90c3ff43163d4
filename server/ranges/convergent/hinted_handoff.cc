#include "server/ranges/convergent/hinted_handoff.h"

#include <algorithm>
#include <vector>

#include "base/assert.h"
#include "base/plant.h"
#include "server/cluster/state/data_plane_metrics.h"
#include "server/ranges/convergent/values/versioned_row.h"

namespace cairn::server {
namespace {
// The limit for a node's hints in memory. Beyond it, anti-entropy repairs the missed writes.
constexpr uint64_t kNotedBytesMax = 64U << 20;
constexpr uint64_t kStoredBytesMax = 64U << 20;  // The limit for the hints that one replica stores for another range.
constexpr uint64_t kNoteOverhead = 80;
constexpr size_t kHintsAtOnce = 256, kDebtorsAtOnce = 4;
constexpr Duration kHintPause = 250 * kMillisecond;
}  // namespace

// ---- keys that this node owes ----

void HintedHandoff::add_hint(RangeId range, NodeId node, std::string_view key) {
  if (bytes_ >= kNotedBytesMax) {
    if (ConvergentReplica* copy = ranges_.local_replica_of(range)) copy->mark_hints_lost(node);
    return metrics_.hints_dropped.add_owned();
  }
  if (!owed_[{range, node}].keys.emplace(key).second) return;
  bytes_ += key.size() + kNoteOverhead;
  metrics_.hints_noted.add_owned();
  ranges_.record_protocol_event(range, {EventKind::kHintNoted, node});
}

void HintedHandoff::deliver_pending_hints() {
  std::vector<Debtor> due;
  std::erase_if(owed_, [&](const auto& entry) {
    const auto& [debtor, owed] = entry;
    if (owed.sending) return false;
    const ConvergentRange* range = ranges_.find_and_refresh(debtor.first);
    if (range != nullptr && range->copy && !range->retired &&
        consensus::ReplicaSet::has(range->replicas.all, debtor.second) &&
        !ranges_.is_considered_lost(*range, debtor.second)) {
      if (exchange_.can_reach(debtor.second) && loop_.now() >= owed.again_at) due.push_back(debtor);
      return false;
    }
    if (range != nullptr && range->copy) range->copy->mark_hints_lost(debtor.second);
    for (const std::string& key : owed.keys) bytes_ -= key.size() + kNoteOverhead;
    return true;
  });
  for (const Debtor& debtor : due) {
    if (sending_ < kDebtorsAtOnce) send_hint_batch(debtor);
  }
  if (handing_on_ > 0 || loop_.now() < hand_on_at_) return;
  hand_on_at_ = loop_.now() + kHintPause;
  std::vector<std::pair<RangeId, RangeId>> stored;
  for (const RangeId holder : ranges_.local()) {
    const ConvergentReplica& copy = *ranges_.local_replica_of(holder);
    for (const auto& [range, bytes] : copy.hints()) {
      if (copy.surveyed()) stored.emplace_back(holder, range);
    }
  }
  for (const auto& [holder, range] : stored) deliver_stored_hints(holder, range);
}

void HintedHandoff::send_hint_batch(const Debtor& debtor) {
  Owed& owed = owed_.at(debtor);
  CAIRN_ASSERT_MSG(!owed.sending, "one batch of hints at a time goes to a replica");
  owed.sending = true;
  ++sending_;
  const auto all = std::make_shared<WaitGroup>([this, debtor](bool ok) {
    Owed& left = owed_.at(debtor);
    left.sending = false;
    --sending_;
    left.again_at = ok ? 0 : loop_.now() + kHintPause;
    if (left.keys.empty()) owed_.erase(debtor);
    if (ok) loop_.run_after(0, [this] { deliver_pending_hints(); });
  });
  std::vector<std::string> keys;
  while (!owed.keys.empty() && keys.size() < kHintsAtOnce) {
    keys.push_back(std::move(owed.keys.extract(owed.keys.begin()).value()));
    CAIRN_ASSERT_MSG(bytes_ >= keys.back().size() + kNoteOverhead, "each noted key is counted");
    bytes_ -= keys.back().size() + kNoteOverhead;
  }
  for (const std::string& key : keys) send_hinted_key(debtor, key, all);
  all->end(true);
}

void HintedHandoff::record_hint_delivered_metrics(RangeId range) {
  metrics_.hints_delivered.add_owned();
  ++keyspace_counters_for_range(range).repairs;
}

void HintedHandoff::send_hinted_key(const Debtor& debtor, const std::string& key,
                                    const std::shared_ptr<WaitGroup>& all) {
  ConvergentRange* range = ranges_.find_and_refresh(debtor.first);
  if (range == nullptr || !range->copy) return;
  all->begin();
  const auto end = [this, debtor, key, all](bool ok) {
    const auto& [id, node] = debtor;
    ok ? record_hint_delivered_metrics(id) : add_hint(id, node, key);
    const EventKind kind = ranges_.is_in_other_site(id, node) ? EventKind::kSentToSite : EventKind::kHintDelivered;
    if (ok) ranges_.record_protocol_event(id, {kind, node});
    all->end(ok);
  };
  // First: the hint was sent. Second: there is nothing to send.
  const auto state = std::make_shared<std::pair<bool, bool>>();
  range->copy->read_row(
      key,
      [this, range, debtor, key, end, state](std::string_view row) {
        const uint64_t epoch = range->replicas.epoch;
        const Note request{
            Note::Kind::kMerge, range->id, epoch, exchange_.next_local_source_stamp(epoch).mark.sequence, 0, key, row};
        state->second = row.empty();
        // A removed replica sends no hints, because its rows could resurrect keys whose tombstones were purged.
        state->first = !row.empty() && !range->retired &&
                       exchange_.try_send_request(debtor.second, request,
                                                  [end](const Note& answer, const Source&) { end(!answer.refused()); });
      },
      [end, state](std::string_view) {
        if (!state->first) end(state->second);
      });
}

// ---- rows that this node keeps for others ----

void HintedHandoff::store_hint_from_peer(ConvergentRange& range, const Note& request, const Source& source) {
  const auto& local = ranges_.local();
  const auto holder = std::ranges::find_if(local, [&](RangeId id) {
    const ConvergentReplica& copy = *ranges_.local_replica_of(id);
    const auto stored = copy.hints().find(range.id);
    return copy.surveyed() && copy.keyspace() == range.keyspace &&
           (stored == copy.hints().end() || stored->second < kStoredBytesMax);
  });
  if (holder == local.end()) return exchange_.send_response(source, request.id, {});
  const auto admits = [this, id = range.id, source] {
    const ConvergentRange* now = ranges_.find_and_refresh(id);
    return now != nullptr && now->accepts_rows_from(source);
  };
  const consensus::ProtocolEvent event{.kind = EventKind::kHintStored, .node = source.node, .first = range.id.value};
  const auto done = [this, source, id = request.id, holder = *holder, event](const ConvergentReplica::Merged& merged) {
    if (merged.taken) {
      metrics_.hints_stored.add_owned();
      ranges_.record_protocol_event(holder, event);
    }
    exchange_.send_response(source, id, {merged.taken ? Note::Kind::kDone : Note::Kind::kRefused});
  };
  ranges_.local_replica_of(*holder)->merge_remote_row(
      {std::string(request.key), std::string(request.body), admits, done, 0, range.id});
}

bool HintedHandoff::is_known_free_of_hints(const ConvergentRange& range) {
  return CAIRN_PLANTED("purge-ignores-hints") || std::ranges::all_of(ranges_.local(), [&](RangeId id) {
           const ConvergentReplica& copy = *ranges_.local_replica_of(id);
           return copy.keyspace() != range.keyspace || (copy.surveyed() && !copy.hints().contains(range.id));
         });
}

// Stored hints go to the current replicas of the range, whichever replica they were meant for.
std::vector<NodeId> HintedHandoff::stored_hint_recipients(const ConvergentRange& range) const {
  std::vector<NodeId> nodes = range.replicas.all;
  std::erase_if(nodes, [&](NodeId node) { return ranges_.is_considered_lost(range, node); });
  return nodes.empty() ? range.replicas.all : nodes;
}

void HintedHandoff::deliver_stored_hints(RangeId holder, RangeId range) {
  const ConvergentRange* target = ranges_.find_and_refresh(range);
  ConvergentReplica* copy = ranges_.local_replica_of(holder);
  const auto reached = [&](NodeId node) { return exchange_.can_reach(node); };
  if (target == nullptr || copy == nullptr || !std::ranges::all_of(stored_hint_recipients(*target), reached)) return;
  ++handing_on_;
  copy->read_page_of_hints(range,
                           [this, holder, range, source = exchange_.next_local_source_stamp(target->replicas.epoch)](
                               bool /*ok*/, const KeyRows& hints, const std::string& /*next*/) {
                             const auto all = std::make_shared<WaitGroup>([this](bool /*ok*/) { --handing_on_; });
                             for (const auto& hint : hints) deliver_stored_hint(holder, range, hint, source, all);
                             all->end(true);
                           });
}

void HintedHandoff::deliver_stored_hint(RangeId holder, RangeId range, const std::pair<std::string, std::string>& hint,
                                        const Source& source, const std::shared_ptr<WaitGroup>& all) {
  ConvergentRange* target = ranges_.find_and_refresh(range);
  if (target == nullptr || target->replicas.epoch != source.epoch) return;
  all->begin();
  const auto everywhere = std::make_shared<WaitGroup>([this, holder, range, hint, all](bool ok) {
    ConvergentReplica* copy = ranges_.local_replica_of(holder);
    if (!ok || copy == nullptr) return all->end(false);
    record_hint_delivered_metrics(range);
    ranges_.record_protocol_event(holder, {.kind = EventKind::kHintHandedOn, .first = range.value});
    copy->remove_hint_if_unchanged(range, hint.first, hint.second,
                                   [all](std::string_view error) { all->end(error.empty()); });
  });
  const Note request{Note::Kind::kMerge, range, source.epoch, source.mark.sequence, 0, hint.first, hint.second};
  for (const NodeId node : stored_hint_recipients(*target)) {
    everywhere->begin();
    if (node == exchange_.own_node_id()) {
      merge_rows_into_local_replica(*target, {hint}, source,
                                    [everywhere](bool ok, const MergedRows& /*merged*/) { everywhere->end(ok); });
    } else if (!exchange_.try_send_request(node, request, [everywhere](const Note& answer, const Source&) {
                 everywhere->end(!answer.refused());
               })) {
      everywhere->end(false);
    }
  }
  everywhere->end(true);
}

}  // namespace cairn::server
