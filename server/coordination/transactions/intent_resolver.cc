#include "server/coordination/transactions/intent_resolver.h"

#include "base/assert.h"
#include "base/plant.h"
#include "server/cluster/state/data_plane_metrics.h"
#include "server/cluster/state/node_state.h"
#include "server/ranges/ranges.h"
#include "server/replica/replica.h"
#include "server/replica/transaction_participant.h"

namespace cairn::server {
namespace {
// Finished transactions are collected for this long, and one request then deletes their decision records.
constexpr Duration kForgetAfter = 10 * kMillisecond;
}  // namespace

void IntentResolver::propagate_commit_to_participants(const TransactionStepSender& sender, const std::string& id,
                                                      const std::string& anchor, const std::vector<RangeKey>& others,
                                                      uint64_t writer, Task done, size_t ranges_at_once) {
  if (CAIRN_PLANTED("decision-dropped-early")) schedule_decision_cleanup(sender, id, anchor);
  send_commit_to_ranges(std::make_shared<Commit>(sender, id, anchor, encode_commit_or_abort(true, writer), others,
                                                 ranges_at_once, std::move(done)));
}

void IntentResolver::send_commit_to_ranges(const std::shared_ptr<Commit>& commit) {
  std::vector<RangeKey>& untold = commit->untold;
  const auto end = untold.begin() + static_cast<ptrdiff_t>(std::min(untold.size(), commit->ranges_at_once));
  const std::vector<RangeKey> keys(std::make_move_iterator(untold.begin()), std::make_move_iterator(end));
  untold.erase(untold.begin(), end);
  ++commit->unanswered;
  commit->sender.send_resolve_steps(commit->id, keys, commit->resolution, [this, commit](bool all) {
    CAIRN_ASSERT(commit->unanswered > 0);
    commit->all_followed = commit->all_followed && all;
    if (--commit->unanswered > 0 || !commit->untold.empty()) return;
    if (commit->all_followed) schedule_decision_cleanup(commit->sender, commit->id, commit->anchor);
    if (commit->done) commit->done();
  });
  if (!untold.empty()) run_next_slice(loop_, [this, commit] { send_commit_to_ranges(commit); });
}

void IntentResolver::schedule_decision_cleanup(const TransactionStepSender& sender, const std::string& id,
                                               const std::string& anchor) {
  if (followed_.empty()) {
    loop_.run_after(kForgetAfter, [this] {
      for (const auto& [range, followed] : std::exchange(followed_, {})) {
        const std::vector<std::string_view> ids(followed.ids.begin(), followed.ids.end());
        followed.sender.send(kForgetStep, followed.key, {.id = {}, .token = {}, .body = {}, .keys = ids});
      }
    });
  }
  // The step serves many transactions, so it belongs to the trace of none.
  followed_.try_emplace(sender.range_of(anchor).value_or(kAnyRange), sender.with_trace_id(0), anchor)
      .first->second.ids.push_back(id);
}

void IntentResolver::resolve_early_if_node_unhealthy() {
  const uint64_t lock_waits = counters_.replica.lock_waits.get();
  if (std::exchange(lock_waits_, lock_waits) != lock_waits && !node_.network.faulty_nodes().empty())
    resolve_overdue_transactions();
}

void IntentResolver::resolve_overdue_transactions() {
  std::vector<std::pair<KeyspaceId, TransactionParticipant::Overdue>> overdue;
  for (Replica* replica : ranges_.replicas_to_tick()) {
    TransactionParticipant* participant = replica->participant();
    if (participant == nullptr) continue;
    // Drop the locks of a slow coordinator that blocks others. It would hold them for many slow round trips, and then
    // take new ones at once.
    for (const auto& [node, ailment] : node_.network.faulty_nodes()) {
      if (ailment == Ailment::kSlow && node != node_.identity.node && participant->has_waiters_blocked_by_node(node))
        participant->drop_origin(node);
    }
    for (TransactionParticipant::Overdue& item : participant->collect_overdue_transactions())
      overdue.emplace_back(replica->keyspace(), std::move(item));
  }
  for (const auto& [keyspace, item] : overdue) {
    const TransactionStepSender sender(ranges_, router_, keyspace, node_);
    const RangeKey own{keyspace, item.key};
    std::vector<RangeKey> others;
    others.reserve(item.others.size());
    for (const std::string& other : item.others) others.push_back(decode_range_key(item.id, other, keyspace));
    // Even the anchor (the range with the decision record) has to ask, because its decision may not be committed yet.
    const auto told = [this, sender, item = item, own, others](std::string_view reply) {
      if (item.decided && reply == kCommitted) propagate_commit_to_participants(sender, item.id, item.key, others);
      // If the anchor's keyspace is gone, nobody can ever decide, and the keys here would stay locked.
      if (item.decided || (reply != kCommitted && reply != kAborted && !is_reply_of_lost_keyspace(reply))) return;
      counters_.transactions.settled.add_owned();
      sender.send_resolve_steps(item.id, {own}, encode_commit_or_abort(reply == kCommitted), {});
    };
    if (item.decided && CAIRN_PLANTED("pending-decision-counts")) {
      told(kCommitted);
    } else {
      const RangeKey& anchor = item.decided ? own : others.front();
      sender.in_keyspace(anchor.keyspace).send(kAskAnchorStep, anchor.key, {item.id, {}, {}, {}}, told);
    }
  }
}

}  // namespace cairn::server
