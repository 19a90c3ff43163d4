// Commands that other nodes have forwarded, and the answers to them.
#pragma once

#include <deque>
#include <map>

#include "base/memory_budget.h"
#include "server/call/standstill.h"
#include "server/routing/forward/forwarding.h"
#include "server/routing/forward/large_reply_sender.h"
#include "server/routing/forward/refused_forward_streams.h"

namespace cairn::server {

class RangeRouter;
class Ranges;
class Replica;

class ForwardedCommandServer : DataPlanePart {
 public:
  ForwardedCommandServer(const DataPlanePart& part, RangeRouter& range_router, Ranges& ranges, Relay& relay)
      : DataPlanePart(part), range_router_(range_router), ranges_(ranges), relay_(relay) {}

  // Takes a command, a bundle of commands, or the text of a script.
  void dispatch_or_defer_frame(const PeerIdentity& from, const SharedBytes& bytes);
  void cancel_closed_client_commands(const PeerIdentity& from, const SharedBytes& bytes);
  void tick();
  void drop_connection_state(NodeId peer, Channel channel);
  void send_reply_to_origin(const ReplyTarget& target, std::string_view reply);
  void send_queued_keepalive(const ReplyTarget& target);  // See ReplicaReplies::send_queued_keepalive().
  void refuse_command_and_stream(const ReplyTarget& target, RangeId range, NodeId leader);
  // Refuses the later commands that the same connection has forwarded for this range. It sends no answer itself.
  void refuse_behind(const ReplyTarget& target, RangeId range) { refused_.mark_stream_refused(target, range); }
  bool owes_answers() const { return !deferred_forwards_.empty() || !long_replies_.empty(); }

 private:
  bool has_excess_reply_backlog(NodeId from) const;
  void refuse_deferred_commands(NodeId from);
  void queue_frame_for_retry(const PeerIdentity& from, SharedBytes bytes);
  void run_command_or_cache_script(const PeerIdentity& from, std::string_view bytes);
  void restore_script_texts_and_run(const PeerIdentity& from, std::string_view bytes);
  void run_forwarded_command(const PeerIdentity& from, const ForwardFrame& frame,
                             const std::shared_ptr<LongCommand>* restored_command);
  void account_script_memory();
  bool is_write_after_process_stall(const CommandCall& call);
  void send_term_and_commit_index(const Replica& leader, NodeId origin, const ForwardFrame::Terms* known = nullptr);
  void send_along_reply_route(NodeId to, std::string frame);
  void send_large_reply_fragments();

  RangeRouter& range_router_;
  Ranges& ranges_;
  Relay& relay_;
  RefusedForwardStreams refused_;
  Standstill standstill_;
  // The frames that wait because too many replies are queued already.
  std::map<NodeId, std::deque<std::pair<PeerIdentity, SharedBytes>>> deferred_forwards_;
  LargeReplySender long_replies_;
  MemoryReservation long_replies_memory_;
  // The commit index that send_term_and_commit_index() has last sent to each node for each range.
  std::map<std::pair<NodeId, RangeId>, LogIndex> told_;
  std::vector<std::string_view> spare_argv_;
  ReceivedScriptTexts texts_;
  MemoryReservation texts_memory_;
  uint64_t answered_bytes_ = 0;  // The total size of all replies so far.
  bool deferred_armed_ = false, long_replies_armed_ = false;
};

}  // namespace cairn::server
