// Compares the Merkle tree with that of another replica: roots, branches and leaves. Then fetches the rows that differ.
#include <algorithm>
#include <bit>

#include "base/codec.h"
#include "base/plant.h"
#include "server/cluster/state/data_plane_metrics.h"
#include "server/ranges/convergent/anti_entropy.h"

namespace cairn::server {
namespace {
using Tree = consensus::MerkleTree;

// Up to this many equal leaves between two differing ones are fetched too, to save a request.
constexpr size_t kGapFetched = 8;
// A page is retried, because it is rejected if a tombstone purge has happened since it was read.
constexpr int kPageTries = 4;

template <class Visit>
void for_each_leaf_of_branches(uint64_t branches, Visit visit) {
  for (size_t leaf = 0; leaf < Tree::kLeaves; ++leaf) {
    if ((branches >> (leaf / Tree::kFanOut) & 1) != 0) visit(leaf);
  }
}
}  // namespace

// During a move, a replica serves as a source only once it has applied the move's descriptor. From then on it refuses
// writes that bypass the new replicas.
void AntiEntropy::serve_hashes_or_rows(ConvergentRange& range, const Note& request, const Source& source) {
  ConvergentReplica& copy = *range.copy;
  const bool fenced = source.epoch % 2 == 1 || 2 * copy.descriptor_serial() >= source.epoch;
  const size_t first = request.number / (Tree::kLeaves + 1), end = request.number % (Tree::kLeaves + 1);
  if (!copy.surveyed() || !fenced || (request.kind == Note::Kind::kRows && first >= end))
    return exchange_.send_response(source, request.id, {});
  Note answer{.kind = Note::Kind::kDone,
              .epoch = copy.fence_index().value,
              .sequence = exchange_.next_local_source_stamp(0).mark.sequence,
              .number = copy.filled() ? 1U : 0U};
  if (request.kind == Note::Kind::kRows) {
    return copy.read_page_of_leaves(
        first, end, std::string(request.key),
        [this, source, answer, id = request.id](bool ok, const KeyRows& rows, const std::string& next) {
          const std::string body = encode_key_rows(rows);
          exchange_.send_response(source, id,
                                  ok ? Note{answer.kind, {}, 0, answer.sequence, answer.number, next, body} : Note());
        });
  }
  std::string hashes;
  if (request.kind == Note::Kind::kLeaves) {
    for_each_leaf_of_branches(request.number, [&](size_t leaf) { put_u64(hashes, copy.tree().leaf(leaf)); });
  } else if (request.number == copy.tree().root()) {
    answer.kind = Note::Kind::kSame;
  } else {
    for (size_t branch = 0; branch < Tree::kFanOut; ++branch) put_u64(hashes, copy.tree().branch(branch));
  }
  answer.body = hashes;
  exchange_.send_response(source, request.id, answer);
}

void AntiEntropy::start_comparison_session(RangeId id, NodeId peer, bool thorough, Fetched done) {
  const ConvergentRange* range = ranges_.find_and_refresh(id);
  if (range == nullptr || !range->copy || !range->copy->surveyed()) return done(false, false);
  const auto session = std::make_shared<Session>(
      Session{id, peer, thorough, std::move(done), range->copy->actor(), range->replicas.epoch});
  send_request(session, {.kind = Note::Kind::kBranches, .number = range->copy->tree().root()},
               &AntiEntropy::compare_branch_hashes);
}

ConvergentRange* AntiEntropy::find_range_if_unchanged(const Session& session) {
  ConvergentRange* range = ranges_.find_and_refresh(session.range);
  const bool same = range != nullptr && range->copy && range->copy->actor() == session.actor &&
                    range->replicas.epoch == session.epoch;
  return same ? range : nullptr;
}

void AntiEntropy::send_request(const SessionPointer& session, Note request, Next next) {
  request.range = session->range;
  request.epoch = session->epoch;
  const auto answered = [this, session, next](const Note& answer, const Source& source) {
    ConvergentRange* range = find_range_if_unchanged(*session);
    if (range == nullptr || answer.refused()) return session->done(false, false);
    range->copy->raise_fence_index(answer.fence_index());  // A rebuilt replica gets the fence before its rows.
    session->filled = session->filled && answer.number == 1;
    (this->*next)(session, *range, answer, source);
  };
  if (!exchange_.try_send_request(session->peer, request, answered)) session->done(false, false);
}

void AntiEntropy::compare_branch_hashes(const SessionPointer& session, ConvergentRange& range, const Note& answer,
                                        const Source& source) {
  Decoder in(answer.body);
  for (size_t branch = 0; answer.kind == Note::Kind::kDone && branch < Tree::kFanOut; ++branch)
    session->branches |= uint64_t{in.u64() != range.copy->tree().branch(branch) ? 1U : 0U} << branch;
  if (session->branches == 0) return compare_leaf_hashes(session, range, {}, source);
  send_request(session, {.kind = Note::Kind::kLeaves, .number = session->branches}, &AntiEntropy::compare_leaf_hashes);
}

void AntiEntropy::compare_leaf_hashes(const SessionPointer& session, ConvergentRange& range, const Note& answer,
                                      const Source& /*source*/) {
  Decoder in(answer.body);
  Leaves& leaves = session->leaves;
  for_each_leaf_of_branches(session->branches, [&](size_t leaf) {
    const uint64_t theirs = in.u64();
    leaves[leaf] = theirs != 0 && theirs != range.copy->tree().leaf(leaf);
  });
  if (!in.ok()) return session->done(false, false);
  ranges_.record_protocol_event(range.id,
                                {.kind = session->branches == 0 ? EventKind::kTreesEqual : EventKind::kTreesDiffer,
                                 .node = session->peer,
                                 .first = static_cast<uint64_t>(std::popcount(session->branches)),
                                 .second = leaves.count()});
  if (!session->thorough) {
    std::unique_ptr<Leaves>& suspects = known_[range.id].peers[session->peer].suspects;
    const std::unique_ptr<Leaves> before =
        std::exchange(suspects, leaves.any() ? std::make_unique<Leaves>(leaves) : nullptr);
    leaves &= before && !CAIRN_PLANTED("no-anti-entropy") ? *before : Leaves();
  }
  request_differing_rows(session);
}

void AntiEntropy::request_differing_rows(const SessionPointer& session) {
  if (session->after.empty() && session->failures == 0) {
    size_t& first = session->first = session->end;
    while (first < Tree::kLeaves && !session->leaves[first]) ++first;
    if (first == Tree::kLeaves) return session->done(true, session->filled);
    session->end = first + 1;
    for (size_t leaf = first; leaf < std::min(session->end + kGapFetched, Tree::kLeaves); ++leaf) {
      if (session->leaves[leaf]) session->end = leaf + 1;
    }
  }
  send_request(
      session,
      {.kind = Note::Kind::kRows, .number = session->first * (Tree::kLeaves + 1) + session->end, .key = session->after},
      &AntiEntropy::merge_received_rows);
}

void AntiEntropy::merge_received_rows(const SessionPointer& session, ConvergentRange& range, const Note& answer,
                                      const Source& source) {
  auto rows = decode_key_rows(answer.body);
  if (!rows) return session->done(false, false);
  merge_rows_into_local_replica(
      range, std::move(*rows), source,
      [this, session, next = std::string(answer.key)](bool ok, const MergedRows& merged) {
        metrics_.rows_repaired.add_owned(merged.changed);
        keyspace_counters_for_range(session->range).repairs += merged.changed;
        const bool far = ranges_.is_in_other_site(session->range, session->peer);
        const EventKind kind = far ? EventKind::kFetchedFromSite : EventKind::kRowsFetched;
        if (merged.changed > 0) ranges_.record_protocol_event(session->range, {kind, session->peer}, merged.changed);
        session->failures = ok ? 0 : session->failures + 1;
        if (ok) session->after = next;
        session->failures < kPageTries ? request_differing_rows(session) : session->done(false, false);
      });
}

}  // namespace cairn::server
