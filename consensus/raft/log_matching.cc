// Log replication (5.3). Two logs that have an entry with the same index and term are equal up to that entry.
#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "consensus/raft/raft.h"

namespace cairn::consensus {

// An entry goes to the end of the log, and counts for this replica once it is durable.
void Raft::append_to_log(Entry entry) {
  CAIRN_ASSERT_MSG(entry.term <= hard_.term, "an entry is of a term that this replica has not reached");
  const LogIndex index = entry.index;
  last_time_ms_ = std::max(last_time_ms_, entry.time_ms);
  write(AppendOp{entry});
  not_durable_.emplace_back(issued_, index);
  log_.append(std::move(entry));
}

// A follower accepts entries only if the preceding entry matches the leader's.
void Raft::append_entries(NodeId from, const AppendRequest& request) {
  CAIRN_ASSERT_MSG(request.term == hard_.term && !as_leader(), "only the leader of the present term is followed");
  // What is committed here equals the leader's log (leader completeness), so only what lies above is
  // compared.
  if (request.prev_index > commit_) {
    const auto term = log_.term_at(request.prev_index);
    if (!term || *term != request.prev_term) return refuse_with_hint(from, request);
  } else if (const auto term = log_.term_at(request.prev_index); term && *term != request.prev_term) {
    return refuse_with_hint(from, request);  // contradicts a committed entry: not from a sound leader
  }
  for (const Entry& entry : request.entries) {
    const auto term = log_.term_at(entry.index);
    if (entry.index <= commit_ && term && *term != entry.term) return refuse_with_hint(from, request);
    merge(entry);
  }
  const LogIndex last_new{request.prev_index.value + request.entries.size()};
  CAIRN_ASSERT_MSG(last_new <= std::max(commit_, log_.last_index()),
                   "entries would be acknowledged that the log lacks");
  follow_commit(std::min(request.commit, last_new));
  answer_append(from, request, std::max(last_new, commit_));
}

// The hint lets the leader skip a whole term of conflicts with one refusal.
void Raft::refuse_with_hint(NodeId to, const AppendRequest& request) {
  const LogIndex hint = std::max(commit_, log_.last_at_most(request.prev_index, request.prev_term));
  refuse_append(to, request, hint, log_.term_at(hint).value_or(Term{}));
}

// Requires: the logs match up to the previous entry. A conflicting entry is deleted with all later ones.
void Raft::merge(const Entry& entry) {
  const auto term = log_.term_at(entry.index);
  if (entry.index <= commit_ || term == entry.term) return;
  if (term) truncate_log(entry.index);
  append_to_log(entry);
  if (entry.type == EntryType::kConfiguration) {
    configurations_.emplace_back(entry.index, *Configuration::decode(entry.payload.view()));
    configuration_changed();
  }
}

// Logs have no gaps, so one index for each voter tells what a majority has.
LogIndex Raft::replicated_index() { return matched_by_quorum(); }

}  // namespace cairn::consensus
