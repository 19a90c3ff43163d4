#include "server/routing/follower_reads.h"

#include <algorithm>
#include <ranges>

#include "base/plant.h"
#include "server/call/outcome.h"
#include "server/call/trace/trace_recorder.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/databases.h"
#include "server/commands/fence.h"
#include "server/ranges/ranges.h"
#include "server/replica/evaluation/committed_rows.h"
#include "server/replica/evaluation/follower_view.h"
#include "server/replica/replica.h"
#include "server/routing/range_router.h"
#include "server/session/session.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
constexpr Duration kLagMax = 200 * kMillisecond;  // a replica further behind than this leaves its reads to the leader
constexpr uint32_t kFetchesMax = 4;               // writes to the key may make each one ask for other rows

template <class List, class Test>
void move_if(List& from, List& to, Test test) {
  for (auto at = from.begin(); at != from.end();) {
    if (const auto item = at++; test(*item)) to.splice(to.end(), from, item);
  }
}
}  // namespace

struct FollowerReads::Read {
  RangeId range;
  OwnedCommand command;
  Instant since = 0;
  ReadIndex index;  // of the leader's answer
  Instant deadline = 0;
  uint32_t fetches = 0;
  storage::FetchRequest wanted;  // all that was fetched so far: every fetch brings all of it, as of one moment
  FetchedRows fetched;
  bool is_ready = false;  // It waits only for the earlier reads of its stream.
  bool is_over = false;   // It is answered or has gone to the leader, or its client has left.

  Key key() const { return {command.target().id, range}; }
};

FollowerReads::Taken FollowerReads::offer(const CommandCall& call, Execution execution, RangeId range,
                                          RespWriter& reply) {
  const Key key{call.target.id, range};
  const auto stream = streams_.find(key);
  const bool wait = stream != streams_.end() && !stream->second.behind.empty();
  Replica* replica = ranges_.find(range);
  const bool possible = execution != Execution::kOnLeader && replica != nullptr && replica->applier().may_follow() &&
                        may_read_here(call.target.id, execution) && !router_.forwarding().busy(call.target.id, range);
  if (wait || (stream != streams_.end() && !possible)) {
    stream->second.behind.emplace_back(call, loop_.now());
    return Taken::kLater;
  }
  if (!possible) return Taken::kNo;
  auto read = std::make_shared<Read>();
  const bool is_first = stream == streams_.end(), is_fresh = fresh(key, execution, *replica, read->index);
  if (is_fresh && is_first) {
    storage::FetchRequest missing;
    const auto status = evaluate(*replica, call, read->index, nullptr, reply, missing);
    if (status == EvalStatus::kDone) return Taken::kReplied;
    if (!status) return Taken::kNo;
    read->wanted = std::move(missing);
  }
  read->range = range;
  read->command = OwnedCommand(call);
  read->since = loop_.now();
  read->is_ready = is_fresh && !is_first;
  streams_[key].reads.push_back(read);
  if (!is_fresh) {
    gathered_[range].push_back(std::move(read));
  } else if (is_first) {
    fetch(read, {});
  }
  return Taken::kLater;
}

std::vector<uint64_t> FollowerReads::sessions_of(RangeId range) const {
  std::vector<uint64_t> sessions;
  for (const auto& [key, stream] : streams_) {
    if (key.second == range) sessions.push_back(key.first);
  }
  return sessions;
}

// What the leader has said not long ago holds, and the replica has got that far.
bool FollowerReads::fresh(const Key& key, Execution execution, const Replica& replica, ReadIndex& index) const {
  if (CAIRN_PLANTED("follower-read-without-index")) {
    index = {LogIndex{1}, 0};
    return true;
  }
  if (!is_past_loads(replica)) return false;
  if (execution != Execution::kOnAnyReplica) {
    const auto seen = seen_.find(key);
    if (execution == Execution::kInSession && (seen == seen_.end() || replica.applied() < seen->second)) return false;
    index = {replica.applied(), loop_.wall_ms()};
    return true;
  }
  if (node_.options.failures.follower_staleness == 0) return false;
  const auto known = known_.find(key.second);
  if (known == known_.end() || loop_.now() >= known->second.asked + node_.options.failures.follower_staleness ||
      replica.applied() < known->second.index.index) {
    return false;
  }
  index = known->second.index;
  return true;
}

void FollowerReads::ask() {
  for (auto& [range, reads] : std::exchange(gathered_, {})) {
    metrics_.rounds.add_owned();
    // The reads share one request, which can carry only one trace.
    ReplyTarget target;
    for (const auto& read : reads) {
      const TraceId trace = read->command.target().trace;
      if (trace != 0) loop_.traces().add_wait(target.trace = trace, range, "the commit index of the leader");
    }
    const Replica* replica = ranges_.find(range);
    const LogIndex fence = replica != nullptr && !is_past_loads(*replica) ? lifted_fence_of(*replica) : LogIndex{};
    router_.ask({&kReadIndexCommand, Argv(&kReadIndexCommand.name, 1), {}, 2, target}, range,
                [this, range, fence, asked = loop_.now(), reads = std::move(reads)](std::string_view reply) {
                  const auto read = fence.value != 0 ? decode_bulk<ReadIndex>(reply) : std::nullopt;
                  if (read && read->index != ReadIndex::kUnreachable && fence > caught_up_[range].fence)
                    caught_up_[range] = {fence, read->index};
                  answered(range, asked, reads, reply);
                });
  }
}

void FollowerReads::answered(RangeId range, Instant asked, const Reads& reads, std::string_view reply) {
  const auto index = decode_bulk<ReadIndex>(reply);
  if (outcome_of(reply) == Outcome::kRangeChanged || (index && index->index == ReadIndex::kUnreachable)) {
    for (const auto& read : reads) pass_on(*read);
    return;
  }
  if (!index) {  // no leader in time
    for (const auto& read : reads) {
      if (std::exchange(read->is_over, true)) continue;
      router_.deliver(read->command.target(), reply);
      advance(read->key());
    }
    return;
  }
  if (node_.options.failures.follower_staleness != 0) {
    Known& known = known_[range];
    if (asked >= known.asked) known = {*index, asked};
  }
  Reads& waiting = waiting_[range];
  for (const auto& read : reads) {
    if (read->is_over) continue;
    read->index = *index;
    read->deadline = loop_.now() + kLagMax;
    waiting.push_back(read);
  }
  applied(range);
}

void FollowerReads::applied(RangeId range) {
  const auto found = waiting_.find(range);
  if (found == waiting_.end()) return;
  const Replica* replica = ranges_.find(range);
  Reads ready;
  move_if(found->second, ready,
          [&](const auto& read) { return replica == nullptr || replica->applied() >= read->index.index; });
  if (found->second.empty()) waiting_.erase(found);
  for (const auto& read : ready) run_in_turn(*read);
}

LogIndex FollowerReads::lifted_fence_of(const Replica& replica) const {
  const Replica* system = ranges_.find(kSystemRange);
  const LogIndex fence = replica.shape().fence_index;
  const bool knows_fence =
      system != nullptr && node_.directory_loaded && node_.directory.fence_index_at(system->applied()) >= fence;
  return knows_fence && read_fence_error(replica.retention().import).empty() ? fence : LogIndex{};
}

bool FollowerReads::is_past_loads(const Replica& replica) const {
  const LogIndex fence = replica.shape().fence_index;
  if (fence.value == 0 || node_.level() < kLoadsLevel || CAIRN_PLANTED("follower-lags-in-load")) return true;
  const auto known = caught_up_.find(replica.range());
  return known != caught_up_.end() && known->second.fence == fence && replica.applied() >= known->second.index;
}

// This does not wait for a read, because reads at the level ONE must work when the leader has gone.
void FollowerReads::catch_up_after_loads() {
  next_catch_up_ = loop_.now() + kSecond;
  std::erase_if(caught_up_, [this](const auto& known) { return ranges_.find(known.first) == nullptr; });
  for (const auto& [range, replica] : ranges_.all()) {
    if (replica->convergent() || is_past_loads(*replica)) continue;
    const LogIndex fence = lifted_fence_of(*replica);
    if (fence <= caught_up_[range].fence) continue;
    if (replica->leads()) {
      caught_up_[range] = {fence, replica->applied()};
    } else {
      gathered_.try_emplace(range);
    }
  }
  if (gathering()) ask();
}

void FollowerReads::expire() {
  if (loop_.now() >= next_catch_up_) catch_up_after_loads();
  Reads late;
  for (auto& [range, reads] : waiting_)
    move_if(reads, late, [now = loop_.now()](const auto& read) { return now >= read->deadline; });
  std::erase_if(waiting_, [](const auto& list) { return list.second.empty(); });
  for (const auto& read : late) pass_on(*read);
}

void FollowerReads::run_in_turn(Read& read) {
  read.is_ready = true;
  advance(read.key());
}

// Delivering and forwarding may bring further commands of the stream, or end it.
void FollowerReads::advance(const Key& key) {
  std::vector<std::string_view> argv;
  for (auto found = streams_.find(key); found != streams_.end(); found = streams_.find(key)) {
    Stream& stream = found->second;
    if (!stream.reads.empty()) {
      const std::shared_ptr<Read> read = stream.reads.front();
      if (read->is_over) {
        stream.reads.pop_front();
      } else if (std::exchange(read->is_ready, false)) {
        run(read);
      } else {
        return;
      }
    } else if (!stream.behind.empty()) {
      const auto [command, since] = std::move(stream.behind.front());
      stream.behind.pop_front();
      forward(command.call(argv), key.second, std::max(since, stream.served_at));
    } else {
      streams_.erase(found);
    }
  }
}

void FollowerReads::run(const std::shared_ptr<Read>& read) {
  Replica* replica = ranges_.find(read->range);
  // One that leads by now has effects of its own that a reader must see.
  if (replica == nullptr || !replica->applier().may_follow() || replica->leads()) return pass_on(*read);
  const KeyPlace place = read->command.place();
  const sharding::RangeDescriptor& shape = replica->shape();
  if (!(place.needs_all_keys ? shape.has_all_slots() : shape.holds(place.slot, read->command.key())) &&
      !CAIRN_PLANTED("follower-read-after-split"))
    return pass_on(*read);
  std::vector<std::string_view> argv;
  const CommandCall call = read->command.call(argv);
  std::string bytes;
  RespWriter reply(bytes, call.proto);
  storage::FetchRequest missing;
  const auto status = evaluate(*replica, call, read->index, &read->fetched, reply, missing);
  if (!status || (status == EvalStatus::kNeedsRows && read->fetches >= kFetchesMax)) return pass_on(*read);
  if (status == EvalStatus::kNeedsRows) return fetch(read, std::move(missing));
  read->is_over = true;
  streams_.at(read->key()).served_at = loop_.now();
  router_.deliver(call.target, bytes);
}

std::optional<EvalStatus> FollowerReads::evaluate(Replica& replica, const CommandCall& call, const ReadIndex& index,
                                                  const FetchedRows* fetched, RespWriter& reply,
                                                  storage::FetchRequest& missing) {
  const Intents* intents = replica.applier().intents();
  if (intents == nullptr || !is_past_loads(replica)) return std::nullopt;
  const Intents none(replica.keyspace());
  if (CAIRN_PLANTED("follower-ignores-intent")) intents = &none;
  FollowerView view(node_.level(), replica.tablet(), replica.shape(), *intents, fetched, index.time_ms,
                    [this] { return loop_.random(); });
  view.set_retention(replica.retention());
  view.server = node_.options.replica.server;
  if (call.target.trace != 0) view.traced_reads().begin(loop_.traces(), replica.range(), call);
  const size_t start = reply.size();
  KeyLookups lookups;
  WorkMemory memory(node_.memory.get());
  view.work_memory = &memory;
  reply.count_in(&memory);
  const EvalStatus status = evaluate_at(call.place, *call.spec, call.argv, view, reply, lookups);
  reply.count_in(nullptr);
  if (!memory.set_reply(reply.size() - start)) {  // Only a leader lets commands wait for memory.
    reply.rollback(start);
    reply.buffer().shrink_to_fit();
    return std::nullopt;
  }
  if (status == EvalStatus::kDone && !view.leader_wanted()) {
    metrics_.served.add_owned();
    if (call.target.consistency == Consistency::kSession) seen_[{call.target.id, replica.range()}] = replica.applied();
    metrics_.lookups.add(lookups);
    for (const Notice& notice : view.notices) {
      if (notice.kind == Notice::Kind::kScriptCalls) hub_.script_has_run(notice.data);
    }
    return status;
  }
  reply.rollback(start);
  if (status != EvalStatus::kNeedsRows || view.leader_wanted()) return std::nullopt;
  missing = view.take_missing();
  return status;
}

void FollowerReads::fetch(const std::shared_ptr<Read>& read, storage::FetchRequest missing) {
  ++read->fetches;
  if (const TraceId trace = read->command.target().trace; trace != 0)
    loop_.traces().add_wait(trace, read->range, "rows from its disk");
  storage::FetchRequest& wanted = read->wanted;
  std::move(missing.rows.begin(), missing.rows.end(), std::back_inserter(wanted.rows));
  std::move(missing.prefixes.begin(), missing.prefixes.end(), std::back_inserter(wanted.prefixes));
  storage::FetchRequest request;
  request.rows = wanted.rows;
  request.prefixes = wanted.prefixes;
  if (request.prefixes.empty()) return read_from_disk(read, std::move(request), {});
  const uint64_t bytes = memory_for_pages(request);
  node_.memory->admit(
      MemoryConsumer::kCommands, bytes,
      loop_.unless_stopped([this, read, request = std::move(request)](MemoryReservation memory) mutable {
        read_from_disk(read, std::move(request), std::move(memory));
      }));
}

void FollowerReads::read_from_disk(const std::shared_ptr<Read>& read, storage::FetchRequest request,
                                   MemoryReservation memory) {
  auto done = [this, read, memory = std::move(memory)](Result<storage::FetchResult> result) mutable {
    memory = {};
    if (!result || read->is_over) return pass_on(*read);
    read->fetched.clear();
    read->fetched.add(read->wanted.rows, read->wanted.prefixes, std::move(*result));
    run_in_turn(*read);
  };
  Replica* replica = read->is_over ? nullptr : ranges_.find(read->range);
  if (replica == nullptr) return done(Error{ErrorCode::kUnavailable, "the replica has gone"});
  replica->tablet().fetch(std::move(request), loop_.unless_stopped(std::move(done)));
}

// The leader may show a newer state than the replica here has, so the later reads of the stream go there too.
void FollowerReads::pass_on(Read& read) {
  if (read.is_over) return;
  Stream& stream = streams_.at(read.key());
  while (!read.is_over) {
    const std::shared_ptr<Read> last = std::move(stream.reads.back());
    stream.reads.pop_back();
    if (std::exchange(last->is_over, true)) continue;
    metrics_.passed_on.add_owned();
    stream.behind.emplace_front(last->command, last->since);
  }
  advance(read.key());
}

void FollowerReads::forget_seen(uint64_t session, std::optional<RangeId> range) {
  if (CAIRN_PLANTED("session-forgets-writes")) return;
  if (range) return void(seen_.erase({session, *range}));
  seen_.erase(seen_.lower_bound({session, RangeId{0}}), seen_.lower_bound({session + 1, RangeId{0}}));
}

void FollowerReads::session_closed(uint64_t session) {
  passed_by(session);
  const auto first = streams_.lower_bound({session, RangeId{0}}), end = streams_.lower_bound({session + 1, RangeId{0}});
  for (const Stream& stream : std::ranges::subrange(first, end) | std::views::values) {
    for (const auto& read : stream.reads) read->is_over = true;
  }
  streams_.erase(first, end);
}

void FollowerReads::fail_all(std::string_view error) {
  gathered_.clear();
  waiting_.clear();
  std::vector<ReplyTarget> targets;
  for (const auto& [key, stream] : std::exchange(streams_, {})) {
    for (const auto& read : stream.reads) {
      if (!std::exchange(read->is_over, true)) targets.push_back(read->command.target());
    }
    for (const auto& [command, since] : stream.behind) targets.push_back(command.target());
  }
  for (const ReplyTarget& target : targets) router_.deliver(target, error);
}

bool FollowerReads::may_read_here(uint64_t session, Execution execution) const {
  const Session* found = hub_.find(session);
  // A follower could answer with a value whose invalidation has left already.
  return found != nullptr && (found->client().read_only || execution != Execution::kOnAnyReplica) &&
         !hub_.listeners.tracking.tracks(session);
}

void FollowerReads::forward(const CommandCall& call, RangeId range, Instant since) {
  if (!router_.awaited(call.target)) return;
  passed_by(call.target.id, range);
  router_.forwarding().add(call.target.id, range, call, since + node_.options.wait_for_leader);
}

}  // namespace cairn::server
