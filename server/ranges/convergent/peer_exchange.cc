#include "server/ranges/convergent/peer_exchange.h"

#include "server/cluster/state/data_plane_metrics.h"
#include "server/cluster/state/node_state.h"

namespace cairn::server {
namespace {
constexpr Duration kAnswerWithin = 5 * kSecond;
// The timeout grows by a second for this many bytes, because large rows are queued and merged in the background.
constexpr size_t kBodyBytesASecond = 64U << 10;
constexpr size_t kAskedMax = 500'000;
constexpr uint64_t kCongestedBytes = 32U << 20;  // A peer counts as congested when more bytes are queued for it.
constexpr size_t kFullFrameBytes = 64U << 10;
}  // namespace

NodeId PeerExchange::own_node_id() const { return node_.identity.node; }
uint32_t PeerExchange::cluster_level() const { return node_.level(); }
bool PeerExchange::can_reach(NodeId node) const { return node_.reaches(node); }

std::vector<NodeId> PeerExchange::members_that_may_return() const {
  std::vector<NodeId> members;
  for (const auto& [id, record] : node_.directory.nodes()) {
    if (record.membership < Membership::kLost && !node_.given_up(id)) members.push_back(id);
  }
  return members;
}

Source PeerExchange::next_local_source_stamp(uint64_t epoch) {
  return {own_node_id(), {node_.identity.incarnation, ++sequence_}, epoch};
}

bool PeerExchange::try_send_request(NodeId to, Note request, Answered answered) {
  const consensus::PeerLiveness& peer = node_.peer(to);
  if (!peer.reachable || asked_.size() >= kAskedMax || sender_.queued(to) > kCongestedBytes) return false;
  const Instant deadline = loop_.now() + kAnswerWithin + request.body.size() / kBodyBytesASecond * kSecond;
  request.id = asked_.add(to, deadline, {request.epoch, std::move(answered)});
  ++keyspace_counters_for_range(request.range).messages;
  if (request.trace != 0) [[unlikely]]
    traced_.trace_outgoing_request(to, request);
  append_to_outgoing_frame(to, peer.incarnation, request);
  return true;
}

void PeerExchange::send_response(const Source& to, uint64_t id, Note answer) {
  answer.id = id;
  if (traced_.owes_answers()) [[unlikely]]
    traced_.trace_answer_to_traced_request(to.node, answer);
  append_to_outgoing_frame(to.node, to.mark.life, answer);
}

void PeerExchange::append_to_outgoing_frame(NodeId to, Incarnation incarnation, const Note& note) {
  Outgoing& outgoing = outgoing_[to];
  if (outgoing.life != incarnation || outgoing.frame.size() + note.body.size() > kFullFrameBytes)
    send_outgoing_frame(to, outgoing);
  outgoing.life = incarnation;
  if (outgoing.frame.empty()) NotesFrame::append_header(outgoing.frame, incarnation, purged_.last());
  NotesFrame::append_note(outgoing.frame, note);
}

void PeerExchange::send_outgoing_frame(NodeId to, Outgoing& outgoing) {
  if (outgoing.frame.empty()) return;
  const bool large = outgoing.frame.size() > kLargeFrameBytes;
  sender_.send(to, std::exchange(outgoing.frame, {}), large);
}

void PeerExchange::flush() {
  for (auto& [to, outgoing] : outgoing_) send_outgoing_frame(to, outgoing);
}

void PeerExchange::dispatch_requests_and_responses(const PeerIdentity& from, std::string_view frame,
                                                   const std::function<void(const Note&, const Source&)>& serve) {
  const auto decoded = NotesFrame::decode(frame);
  if (!decoded) return;
  purged_.observe(decoded->clock);
  const bool for_this_life = decoded->to_life == node_.identity.incarnation;
  for (const Note& note : decoded->notes) {
    Source source{from.node, {from.incarnation, note.sequence}, note.epoch};
    if (note.trace != 0) [[unlikely]]
      traced_.trace_arrival(from.node, note);
    if (!note.is_answer()) {
      ++keyspace_counters_for_range(note.range).messages;  // Counts the answer that the request will get.
      for_this_life ? serve(note, source) : send_response(source, note.id, {});
      continue;
    }
    if (auto asked = for_this_life ? asked_.take(from.node, note.id) : std::nullopt) {
      source.epoch = asked->epoch;
      asked->answered(note, source);
    }
  }
}

}  // namespace cairn::server
