// How calls begin and end. Those of one connection on one key run one after another.
#include "server/ranges/convergent/quorum_coordinator.h"

#include <algorithm>
#include <array>
#include <cstdlib>

#include "base/assert.h"
#include "base/checksum.h"
#include "server/call/outcome.h"
#include "server/call/peers.h"
#include "server/call/trace/trace_recorder.h"
#include "server/cluster/state/data_plane_metrics.h"
#include "server/cluster/state/node_state.h"
#include "server/ranges/convergent/values/key_commands.h"
#include "server/replica/replica.h"
#include "server/resp/messages.h"

namespace cairn::server {
namespace {
constexpr Duration kCallPause = 10 * kMillisecond;
constexpr Duration kStall = 500 * kMillisecond;  // A node that has had no tick for this long was paused.
constexpr Duration kMetadataAwaited = kSecond;
constexpr std::string_view kTooFewReplicas =
    "-CLUSTERDOWN the key has fewer replicas than the write needs; the command was not applied\r\n";
constexpr std::string_view kOtherSite =
    "-CLUSTERDOWN no majority of the key's replicas in this site answers; the command was not applied\r\n";

uint64_t session_key_hash(std::string_view key, const ReplyTarget& target) {
  return hash64(key, target.session() * 0x9E3779B97F4A7C15ULL + target.node.value);
}
uint64_t session_key_hash(const CommandCall& command) {
  return session_key_hash(first_key_of_command(*command.spec, command.argv), command.target);
}

// Combines the per-key replies of a multi-key command: an error if there is one, an array for MGET, and otherwise a
// sum.
std::string combine_key_replies(const CommandSpec& spec, const std::vector<std::string>& replies) {
  std::string_view error;
  bool has_changed = false;
  for (const std::string& one : replies) {
    if (!one.starts_with('-')) {
      has_changed = (spec.flags & kWrite) != 0;
    } else if (error.empty() || outweighs(one, error)) {
      error = one;
    }
  }
  if (!error.empty()) return error_of_parts(error, has_changed);
  std::string text;
  RespWriter reply(text, 2);
  int64_t sum = 0;
  if (replies.front().starts_with('*')) reply.array(replies.size());
  for (const std::string& one : replies) {
    if (one.starts_with('*')) reply.raw(std::string_view(one).substr(one.find('\n') + 1));
    if (one.starts_with(':')) sum += std::strtoll(&one[1], nullptr, 10);
  }
  if (text.empty()) reply.integer(sum);
  return text.size() <= kReplyBytesMax ? text : error_reply(kReplyTooLong);
}
}  // namespace

void QuorumCoordinator::Call::enter_phase(Phase next_phase) {
  phase = next_phase;
  ++round;
  asked.clear();
  answered.clear();
  outstanding = 0;
}

bool QuorumCoordinator::has_earlier_call_on_key(const CommandCall& command) const {
  if (lines_.empty()) return false;
  if (command.spec->place != CommandPlace::kScatter) return lines_.contains(session_key_hash(command));
  return std::ranges::any_of(command.argv.subspan(1), [&](std::string_view key) {
    return lines_.contains(session_key_hash(key, command.target));
  });
}

void QuorumCoordinator::start_or_queue_command(const CommandCall& command, RangeId range, Done done) {
  if (command.spec->place == CommandPlace::kScatter && command.argv.size() > 2)
    return start_call_per_key(command, range);
  if (bytes_ > node_.options.replica.waiting_bytes_max) {
    const std::string busy = error_reply(kBusy);
    return done ? done(busy) : host_.deliver(command.target, busy);
  }
  const auto call = std::make_shared<Call>();
  call->command = OwnedCommand(command);
  call->key = first_key_of_command(*command.spec, command.argv);
  const NodeId client_node = command.target.node.value != 0 ? command.target.node : exchange_.own_node_id();
  if ((command.spec->flags & kWrite) != 0) call->writer = full_session_id(client_node, command.target.session());
  call->range = range;
  call->done = std::move(done);
  call->deadline = loop_.now() + node_.options.wait_for_leader;
  call->line = session_key_hash(command);
  bytes_ += call->command.size();
  for_peers_ += command.target.kind == ReplyTarget::Kind::kPeer ? 1 : 0;
  ((command.spec->flags & kWrite) != 0 ? metrics_.writes : metrics_.reads).add_owned();
  while (!begun_.empty() && begun_.front().expired()) begun_.pop_front();
  call->parts = call->done ? 1 : 0;
  if (const CallPointer before = std::exchange(lines_[call->line], call)) {
    call->parts += before->parts;
    before->next = call;
  } else {
    begun_.push_back(call);
    begin_call_attempt(call);
  }
}

void QuorumCoordinator::start_call_per_key(const CommandCall& command, RangeId range) {
  const auto replies = std::make_shared<std::vector<std::string>>(command.argv.size() - 1);
  const auto all =
      std::make_shared<WaitGroup>([this, replies, spec = command.spec, target = command.target](bool /*ok*/) {
        host_.deliver(target, combine_key_replies(*spec, *replies));
      });
  for (size_t i = 0; i < replies->size(); ++i) {
    const std::array argv{command.argv[0], command.argv[i + 1]};
    all->begin();
    start_or_queue_command({command.spec, argv, command.place, command.proto, command.target}, range,
                           [replies, all, i](std::string_view reply) {
                             (*replies)[i] = reply;
                             all->end(true);
                           });
  }
  all->end(true);
}

bool QuorumCoordinator::can_reach_quorums(const ConvergentRange& range, const Call& call, bool reads) const {
  const consensus::Quorum::Nodes reached = ranges_.reachable_replicas(range);
  const bool sloppy = range.chosen && range.chosen->sloppy && call.level() == Consistency::kDefault;
  const bool writes = (call.command.spec()->flags & kWrite) != 0;
  if (!sloppy && reads && !ranges_.quorum_for_consistency(range, call.level(), true).is_satisfied_by(reached))
    return false;
  const consensus::Quorum quorum = ranges_.quorum_for_consistency(range, call.level(), false);
  if (!writes || quorum.is_satisfied_by(reached)) return true;
  consensus::Quorum::Nodes helped = reached;
  size_t hint_holders = sloppy ? ranges_.hint_holder_candidates(range).size() : 0;
  for (consensus::Quorum::Nodes bit = 1; hint_holders > 0 && !quorum.is_satisfied_by(helped); bit <<= 1) {
    if (!quorum.is_helped_by_adding(helped, bit)) continue;
    helped |= bit;
    --hint_holders;
  }
  return quorum.is_satisfied_by(helped);
}

bool QuorumCoordinator::has_quorum(const ConvergentRange& range, const Call& call) const {
  consensus::Quorum::Nodes nodes = 0;
  for (const NodeId node : call.answered) nodes |= bit_of(range.replicas, node);
  const bool reading = call.phase == Call::Phase::kReading;
  if (ranges_.quorum_for_consistency(range, call.level(), reading).is_satisfied_by(nodes)) return true;
  const bool sloppy = range.chosen && range.chosen->sloppy && call.level() == Consistency::kDefault;
  return reading && sloppy && (ranges_.reachable_replicas(range) & ~nodes) == 0;
}

void QuorumCoordinator::add_trace_event(const Call& call, const consensus::ProtocolEvent& event) const {
  if (call.trace() != 0) [[unlikely]]
    loop_.traces().add(call.trace(), call.range, event);
}

void QuorumCoordinator::trace_quorum_met(const Call& call, const char* kind) const {
  if (call.trace() == 0) return;
  std::vector<consensus::Member> members;
  for (const NodeId node : call.answered) members.push_back({node, {}});
  add_trace_event(call, {.kind = TraceStepKind::kQuorumMet, .why = kind, .first = consensus::node_bits(members)});
}

void QuorumCoordinator::begin_call_attempt(const CallPointer& call) {
  call->enter_phase(Call::Phase::kWaiting);
  call->others.clear();
  if (stopped_) return finish_without_quorum(call, kNoQuorum);
  ConvergentRange* range = ranges_.find_and_refresh(call->range);
  const ReplyTarget& target = call->command.target();
  if (range == nullptr || !range->coordinates() || !range->chosen) return reroute_call(call);
  if (ranges_.is_local_to_other_site(target)) return reply_and_dequeue(call, kOtherSite);
  if ((call->command.spec()->flags & kWrite) != 0 &&
      !ranges_.quorum_for_consistency(*range, call->level(), false).can_be_met())
    return finish_without_quorum(call, kTooFewReplicas);
  const bool reads = !is_blind_write(*call->command.spec(), range->chosen->siblings);
  if (!can_reach_quorums(*range, *call, reads)) {
    // This site has lost its quorum, so another site has to coordinate. If calls are queued behind this one, it keeps
    // its position until it is answered, because they may need a smaller quorum and would overtake it here.
    const NodeId origin = range->has_sites() ? ranges_.coordinator_for(*range) : NodeId{};
    if (origin.value != 0 && !ranges_.is_same_site(origin, exchange_.own_node_id()) && !call->wrote &&
        call->level() == Consistency::kDefault)
      return call->next ? forward_to_other_coordinator(call) : reroute_call(call);
    if (target.trace != 0) loop_.traces().add_wait(target.trace, call->range, "enough replicas to be within reach");
    call->doubts_metadata_until = loop_.now() + kMetadataAwaited;
    return retry_later(call, &QuorumCoordinator::begin_call_attempt);
  }
  if (awaits_current_metadata(*call)) return retry_later(call, &QuorumCoordinator::begin_call_attempt);
  add_trace_event(*call, {.kind = TraceStepKind::kCoordinates, .first = range->replicas.all.size()});
  call->epoch = range->replicas.epoch;
  call->actor = range->copy->actor();
  reads ? begin_quorum_read(call, *range) : evaluate_on_local_replica(call, *range);
}

void QuorumCoordinator::doubt_metadata_after_stall(Instant now) {
  if (now >= ticked_at_ + kStall) doubts_metadata_until_ = now + kMetadataAwaited;
}

// A node that was paused or cut off may have missed the start of a restore. The other replicas would not acknowledge
// its writes, but only after it has stored them among the restored keys. So it catches up first. The wait is short,
// because these keyspaces must stay writable without the system range.
bool QuorumCoordinator::awaits_current_metadata(const Call& call) {
  if ((call.command.spec()->flags & kWrite) == 0) return false;
  const Instant now = loop_.now();
  doubt_metadata_after_stall(now);
  return now < std::max(doubts_metadata_until_, call.doubts_metadata_until) && now + kStall < call.deadline &&
         !host_.fences().check_metadata_is_current();
}

void QuorumCoordinator::reroute_call(const CallPointer& call) {
  // If part of a multi-key command is queued behind this call, forward both the same way. Otherwise the part would
  // overtake it.
  const bool part_follows = lines_.at(call->line)->parts != call->parts;
  if (call->done || call->wrote || part_follows) return forward_to_other_coordinator(call);
  std::vector<std::string_view> argv;
  call->phase = Call::Phase::kOver;
  host_.redispatch(call->command.call(argv), call->range);
  dequeue_and_start_next(call);
}

// Forwards the call to another coordinator, while it keeps its position in the queue. The router cannot simply run the
// command again, because it is partly done: for other keys, or under its first timestamp.
void QuorumCoordinator::forward_to_other_coordinator(const CallPointer& call) {
  call->enter_phase(Call::Phase::kPassedOn);
  const bool had_written = call->wrote;
  call->wrote = (call->command.spec()->flags & kWrite) != 0;
  call->evaluated = false;
  std::vector<std::string_view> argv;
  host_.redispatch_with_callback(
      call->command.call(argv), call->range, [this, call, had_written, round = call->round](std::string_view reply) {
        if (call->round != round) return;
        // The queue is making progress, so the calls behind this one get a new deadline.
        if (!tells_of_failure(reply)) call->deadline = loop_.now() + node_.options.wait_for_leader;
        reply_and_dequeue(call, had_written && reply.starts_with('-') ? kNoWriteQuorum : reply);
      });
}

void QuorumCoordinator::retry_later(const CallPointer& call, void (QuorumCoordinator::*step)(const CallPointer&)) {
  loop_.run_after(kCallPause, [this, call, step, round = ++call->round] {
    if (call->round == round) (this->*step)(call);
  });
}

// A read whose repair fails is answered all the same.
void QuorumCoordinator::finish_without_quorum(const CallPointer& call, std::string_view refusal) {
  call->given_up = true;
  if (call->evaluated && !call->wrote) return reply_and_dequeue(call, call->reply);
  metrics_.unavailable.add_owned();
  ++keyspace_counters_for_range(call->range).unavailable;
  reply_and_dequeue(call, call->wrote ? kNoWriteQuorum : refusal);
}

void QuorumCoordinator::reply_and_dequeue(const CallPointer& call, std::string_view reply) {
  CAIRN_ASSERT_MSG(call->phase != Call::Phase::kOver, "a call is answered once");
  call->enter_phase(Call::Phase::kOver);
  // After a success, extend the deadline for the calls behind this one. A queue that makes progress is no failure.
  if ((call->next || call->admitted) && !call->given_up && call->evaluated && reply == call->reply) {
    call->deadline = loop_.now() + node_.options.wait_for_leader;
    if (call->admitted) large_deadline_ = call->deadline;
  }
  call->done ? call->done(reply) : host_.deliver(call->command.target(), reply);
  dequeue_and_start_next(call);
}

// Removes the call from its key's queue. The next calls start in a loop, because recursion over thousands would
// overflow the stack.
void QuorumCoordinator::dequeue_and_start_next(const CallPointer& call) {
  CAIRN_ASSERT_MSG(bytes_ >= call->command.size(), "a call gives back the bytes that it has taken");
  bytes_ -= call->command.size();
  for_peers_ -= call->command.target().kind == ReplyTarget::Kind::kPeer ? 1 : 0;
  // Free the large fields now. The call itself lives until the slowest replica answers or gets a hint.
  call->command.reset();
  call->row = {};
  call->others = {};
  release_budget_and_admit_waiters(*call);
  if (!call->next) return void(lines_.erase(call->line));
  call->next->deadline = std::max(call->next->deadline, call->deadline);
  first_in_line_.push_back(std::move(call->next));
  if (std::exchange(beginning_, true)) return;
  for (; !first_in_line_.empty(); first_in_line_.pop_front()) {
    const CallPointer next = first_in_line_.front();
    begun_.push_back(next);
    loop_.now() < next->deadline ? begin_call_attempt(next) : finish_without_quorum(next, kNoQuorum);
  }
  beginning_ = false;
}

void QuorumCoordinator::tick(Instant now) {
  doubt_metadata_after_stall(now);
  ticked_at_ = now;
  fail_expired_calls(now);
}

// A call's deadline counts from its start, or from the last progress of the calls ahead of it.
Duration QuorumCoordinator::longest_wait_for_replicas() const {
  const Instant latest = loop_.now() + node_.options.wait_for_leader;
  Instant earliest = latest;
  for (const std::weak_ptr<Call>& begun : begun_) {
    const CallPointer call = begun.lock();
    if (call && call->phase != Call::Phase::kOver && call->outstanding > 0)
      earliest = std::min(earliest, call->deadline);
  }
  return latest - earliest;
}

void QuorumCoordinator::fail_expired_calls(Instant now) {
  for (const std::weak_ptr<Call>& begun : std::exchange(begun_, {})) {
    const CallPointer call = begun.lock();
    if (!call || call->phase == Call::Phase::kOver) continue;
    if (call->large != 0 && !call->admitted) call->deadline = std::max(call->deadline, large_deadline_);
    now < call->deadline || may_exceed_deadline(*call, now) ? begun_.push_back(call)
                                                            : finish_without_quorum(call, kNoQuorum);
  }
}

void QuorumCoordinator::stop_and_fail_calls() {
  stopped_ = true;
  fail_expired_calls(kNever);
}

KeyContext QuorumCoordinator::make_key_context(Call& call, const ConvergentRange& range) {
  call.ran_at_ms = loop_.wall_ms();
  const uint64_t fence = fence_of(range);
  if (fence == 0) call.fence_checked_at = host_.fences().known_system_index();
  return {std::max(exchange_.purged().last(), call.newer),
          range.copy->actor(),
          call.ran_at_ms,
          range.chosen && range.chosen->siblings,
          loop_.random(),
          exchange_.cluster_level(),
          fence};
}

}  // namespace cairn::server
