#include "test/sim/traces/witness.h"

#include <algorithm>
#include <array>

#include "server/call/transaction_steps.h"
#include "server/cluster/wire/frame_sender.h"
#include "server/cluster/wire/peer_frames.h"
#include "server/ranges/convergent/values/notes.h"
#include "server/replica/replica.h"
#include "server/routing/forward/script_texts.h"

namespace cairn::sim::traces {

Witness::Witness(Cluster& cluster, std::string mark) : cluster_(cluster), mark_(std::move(mark)) {
  cluster_.network().on_data = [this](NodeId from, NodeId to, std::string_view frame) { see_frame(from, to, frame); };
}

bool Witness::sees(std::string_view kind) {
  constexpr auto kSeen =
      std::to_array<std::string_view>({"forwarded", "reply-sent", "refused", "entry-sent", "ack-sent", "commit-sent",
                                       "committed", "applied", "replica-asked", "row-sent", "replica-answered"});
  return std::ranges::count(kSeen, kind) != 0;
}

void Witness::note_once(const Fact& fact) {
  if (!facts_.contains(fact)) facts_.emplace(fact, cluster_.world().now());
}

void Witness::see_frame(NodeId from, NodeId to, std::string_view frame) {
  const auto frame_kind = static_cast<server::FrameKind>(server::frame_kind(frame));
  if (frame_kind == server::FrameKind::kCommandBundle || frame_kind == server::FrameKind::kReplyBundle)
    return server::for_each_bundled(frame, [&](std::string_view bundled) { see_frame(from, to, bundled); });
  if (const auto outer = server::ForwardWithoutTextsFrame::decode(frame)) frame = outer->inner;
  const auto note = [&](const char* kind) { facts_.emplace(Fact{kind, from.value, to.value}, cluster_.world().now()); };
  if (const auto command = server::ForwardFrame::decode(frame)) {
    // One step lets an anchor forget the decisions of many transactions, so it belongs to none of them.
    if (!frame.contains(mark_) || command->argv.front() == server::kForgetStep.name) return;
    commands_.emplace(from, to, command->request);
    note("forwarded");
  } else if (const auto reply = server::ForwardReplyFrame::decode(frame)) {
    const bool refused = reply->status == server::ForwardReplyFrame::Status::kRefused;
    if (commands_.contains({to, from, reply->request})) note(refused ? "refused" : "reply-sent");
  } else if (const auto notes = server::NotesFrame::decode(frame)) {
    for (const server::Note& one : notes->notes) {
      if (one.is_answer() && notes_.contains({to, from, one.id})) note("replica-answered");
      if (one.is_answer() || !one.key.contains(mark_)) continue;
      notes_.emplace(from, to, one.id);
      note(one.kind == server::Note::Kind::kRead ? "replica-asked" : "row-sent");
    }
  } else if (const auto consensus = server::ConsensusFrame::decode(SharedBytes(std::string(frame)))) {
    if (const auto message = consensus::decode_message(consensus->message))
      see_consensus(from, to, consensus->range, *message);
  }
}

void Witness::see_consensus(NodeId from, NodeId to, RangeId range, const consensus::Message& message) {
  LogIndex acknowledged, committed;
  if (const auto* append = std::get_if<consensus::AppendRequest>(&message)) {
    committed = append->commit;
    for (const consensus::Entry& entry : append->entries) {
      if (!entry.payload.view().contains(mark_)) continue;
      entries_.emplace(range, entry.index);
      note_once({"entry-sent", from.value, to.value, range.value, entry.index.value});
    }
  } else if (const auto* reply = std::get_if<consensus::AppendReply>(&message); reply != nullptr && reply->ok) {
    acknowledged = reply->match;
  } else if (const auto* commit = std::get_if<consensus::Commit>(&message)) {
    committed = commit->index;
  }
  for (const auto& [of_range, index] : entries_) {
    if (of_range != range) continue;
    if (acknowledged >= index) note_once({"ack-sent", from.value, to.value, range.value, index.value});
    if (committed >= index) note_once({"commit-sent", from.value, to.value, range.value, index.value});
  }
}

void Witness::look_at_replicas() {
  for (const auto& [range, index] : entries_) {
    for (const auto& machine : cluster_.machines()) {
      const server::Replica* replica = cluster_.replica(*machine, range);
      if (replica == nullptr) continue;
      const uint64_t node = machine->node()->identity().node.value;
      if (replica->core().commit_index() >= index) note_once({"committed", node, 0, range.value, index.value});
      if (replica->applied() >= index) note_once({"applied", node, 0, range.value, index.value});
    }
  }
}

}  // namespace cairn::sim::traces
