// Commands on all keys, which many ranges answer together, and those that the node itself sends to leaders.
#include <algorithm>
#include <array>
#include <cstdlib>
#include <memory>

#include "server/call/outcome.h"
#include "server/cluster/forward/ordered_walk.h"
#include "server/cluster/router/command_router.h"
#include "server/cluster/shard/shard.h"
#include "server/commands/databases.h"
#include "server/commands/generic/scan.h"
#include "server/replica/replica.h"
#include "server/resp/reply_parser.h"
#include "server/session/session.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {
constexpr Duration kReshapePause = 5 * kMillisecond;
constexpr std::string_view kFlushedInPart =
    "-INDETERMINATE ranges have split or merged meanwhile, and only some keys are deleted; repeat the command\r\n";
constexpr RangeId kAnyRange{~uint64_t{0}};  // for a command that finds its range by its slot

// The rows that a FLUSHALL has deleted so far. None of them may be deleted a second time.
class FlushedRows {
 public:
  enum class Share : uint8_t { kNone, kPart, kAll };
  bool empty() const { return by_end_.empty(); }
  void add(KeyspaceId keyspace, const sharding::RangeMap::Span& span) {
    auto [start, end] = bounds_of(keyspace, span);
    by_end_.emplace(std::move(end), std::move(start));
  }
  Share share_of(KeyspaceId keyspace, const sharding::RangeMap::Span& span) const {
    const auto [start, end] = bounds_of(keyspace, span);
    auto next = by_end_.upper_bound(start);
    if (next == by_end_.end() || next->second >= end) return Share::kNone;
    std::string_view reached = start;
    for (; reached < end && next != by_end_.end() && next->second <= reached; ++next) reached = next->first;
    return reached < end ? Share::kPart : Share::kAll;
  }

 private:
  static std::pair<std::string, std::string> bounds_of(KeyspaceId keyspace, const sharding::RangeMap::Span& span) {
    if (is_ordered(keyspace)) return {span.start_key, span.end_key};
    return {sharding::slot_bound(keyspace, span.first_slot), sharding::slot_bound(keyspace, span.last_slot + 1)};
  }
  std::map<std::string, std::string> by_end_;  // -> start
};
}  // namespace

void CommandRouter::execute_everywhere(const CommandSpec& spec, Argv argv, KeyPlace place, ReplySlot where, int proto) {
  const CommandCall call{&spec,
                         argv,
                         place,
                         static_cast<uint8_t>(proto),
                         {ReplyTarget::Kind::kSession, {}, where.session, where.sequence, 0, where.consistency}};
  const std::string_view refusal = consistency_refusal(consensus::protocol_of(place.keyspace), where.consistency);
  if (!refusal.empty())
    return run_later([this, target = call.target, refusal] { deliver(target, "-" + std::string(refusal) + "\r\n"); });
  follower_reads_.passed_by(where.session, {});
  if (!ranges_known(place.keyspace) || forwarding_.unrouted(where.session)) {
    forwarding_.add_unrouted(where.session, call);
  } else {
    run_everywhere(call, kNever);
  }
}

// Of a SCAN nearly always: the cursor lies in a range that is led here, and one page of it is in memory.
bool CommandRouter::scan_at_once(Argv argv, KeyPlace place, uint64_t session, RespWriter& reply) {
  if (!ranges_known(place.keyspace) || forwarding_.unrouted(session)) return false;
  uint64_t cursor = 0;
  (void)parse_scan_cursor(argv[1], cursor);
  place.slot = static_cast<uint16_t>(std::min(cursor, kScanCursorEnd - 1) >> 32);
  Replica* replica = shard_.ranges_.at(place);
  const CommandCall call{&kScanAtOnceCommand,
                         argv,
                         place,
                         static_cast<uint8_t>(reply.proto()),
                         {ReplyTarget::Kind::kSession, {}, session, 0}};
  if (replica == nullptr || !replica->leads() || replica->convergent() || asks_for_share(call)) return false;
  return replica->read_at_once(call, reply);
}

// Each page is its own turn of the loop. They need no place among the commands of the connection: it sends nothing more
// before it has the reply.
void CommandRouter::ask_range(Argv argv, KeyPlace place, Consistency level,
                              std::function<void(std::string_view)> done) {
  ReplyTarget target;
  if (!consensus::is_convergent(place.keyspace)) target.consistency = level;  // there one replica answers a page
  auto command = std::make_shared<OwnedCommand>(CommandCall{find_any_command(argv[0]), argv, place, 2, target});
  run_later([this, command, done = std::move(done)]() mutable {
    std::vector<std::string_view> argv;
    const CommandCall call = command->call(argv);
    const RangeId range = range_at(call);
    ask(call, range.value != 0 ? range : kAnyRange, std::move(done));
  });
}

bool CommandRouter::asks_for_share(const CommandCall& call) const {
  if (whole() || !is_default(call.place.keyspace) || (call.spec->flags & kWrite) != 0 ||
      call.spec->form == CommandForm::kClusterScan)
    return false;
  const Session* session = call.target.kind == ReplyTarget::Kind::kSession ? hub_.find(call.target.id) : nullptr;
  return session != nullptr && session->of_cluster_client();
}

KeyspaceWalk::Slots CommandRouter::advertised_slots() const {
  KeyspaceWalk::Slots slots;
  for (const auto& [id, range] : node_.directory.ranges()) {
    if (is_default(range.keyspace_id) && node_.directory.owner(id) == node_.identity.node)
      slots.emplace_back(range.first_slot, range.last_slot);
  }
  std::sort(slots.begin(), slots.end());
  return slots;
}

void CommandRouter::tell_cluster_client(std::string_view host, std::string_view library) {
  for (const auto& [id, record] : node_.directory.nodes()) {
    if (id != node_.identity.node && node_.peer(id).reachable)
      shard_.send_data(id, ClusterClientFrame{host, library, hub_.cluster_clients.map()}.encode(), false);
  }
}

void CommandRouter::run_walk(const CommandCall& call, uint64_t id, KeyspaceWalk::Done done) {
  if (is_ordered(call.place.keyspace))
    return OrderedWalk::start({*this, *this, shard_.ranges_.map()}, id, call, std::move(done));
  KeyspaceWalk::Slots slots{{0, sharding::kSlots - 1}};
  if (asks_for_share(call)) slots = advertised_slots();
  KeyspaceWalk::start(*this, id, call.place, std::move(slots), *call.spec, call.argv, call.proto, std::move(done),
                      call.target.consistency);
}

void CommandRouter::walk(KeyPlace place, Argv argv, KeyspaceWalk::Done done) {
  run_walk({find_command(argv[0]), argv, place, 2, {ReplyTarget::Kind::kCallback, {}, 0, 0}}, 0, std::move(done));
}

// DBSIZE, FLUSHALL or FLUSHDB. Each round asks the ranges of one keyspace as they are known then.
struct CommandRouter::Everywhere {
  OwnedCommand command;
  std::vector<KeyspaceId> keyspaces;  // the last one is being asked
  bool share = false;
  Instant deadline = 0;
  size_t left = 0;  // answers of this round
  int64_t sum = 0;
  std::string error;
  FlushedRows flushed;
  bool counts() const { return command.spec()->evaluate == nullptr; }
};

void CommandRouter::run_everywhere(const CommandCall& call, Instant deadline) {
  if (call.spec->place == CommandPlace::kWalk)
    return run_walk(call, call.target.id,
                    [this, target = call.target](std::string_view reply) { deliver(target, reply); });
  const auto all = std::make_shared<Everywhere>();
  all->command = OwnedCommand(call);
  all->keyspaces = {call.place.keyspace};
  if (call.spec->form == CommandForm::kAllKeyspaces) {
    for (const auto& [number, keyspace] : hub_.keyspaces.by_number) all->keyspaces.push_back(keyspace);
  }
  all->share = asks_for_share(call);
  all->deadline = std::min(deadline, now() + node_.options.wait_for_leader);
  ask_all_ranges(all);
}

void CommandRouter::ask_all_ranges(const std::shared_ptr<Everywhere>& all) {
  const KeyspaceId keyspace = all->keyspaces.back();
  std::vector<sharding::RangeMap::Span> spans;
  all->sum = 0;
  all->error = deleted(keyspace) ? kKeyspaceDeleted : ranges_known(keyspace) ? "" : kReshaped;
  for (const sharding::RangeMap::Span& span : shard_.ranges_.map().spans(keyspace)) {
    const KeyPlace first{{}, static_cast<uint16_t>(span.first_slot)};
    if (all->share && node_.directory.owner(node_.directory.range_map().find(first)) != node_.identity.node) continue;
    const FlushedRows::Share flushed = all->flushed.share_of(keyspace, span);
    if (flushed == FlushedRows::Share::kNone) spans.push_back(span);
    if (flushed == FlushedRows::Share::kPart) all->error = kFlushedInPart;
  }
  all->left = spans.size() + 1;
  std::vector<std::string_view> words;
  CommandCall call = all->command.call(words);
  call.place.keyspace = keyspace;
  const bool databases = is_default(keyspace) && has_databases(*this);
  for (const sharding::RangeMap::Span& span : spans) {
    CommandCall part = call;
    const std::string generation = std::to_string(span.generation);
    if (span.generation > 1) part.spec = all->counts() ? &kCountGenerationCommand : &kFlushGenerationCommand;
    if (span.generation <= 1 && all->counts()) part.spec = databases ? &kCountDatabaseCommand : &kCountKeysCommand;
    const std::array<std::string_view, 2> argv{part.spec->name, generation};
    part.argv = Argv(argv).first(span.generation > 1 ? 2 : 1);
    part.target = call.target.through_callback(add_callback([this, all, keyspace, span](std::string_view reply) {
      if (reply.starts_with('+')) all->flushed.add(keyspace, span);
      range_answered(all, reply);
    }));
    // The other keyspaces of a FLUSHALL may not know the level.
    if (call.target.consistency == Consistency::kSession ||
        !consistency_refusal(consensus::protocol_of(keyspace), call.target.consistency).empty())
      part.target.consistency = Consistency::kDefault;
    std::string bytes;
    RespWriter reply(bytes, call.proto);
    if (dispatch(call.target.id, span.range, part, reply, all->deadline)) deliver(part.target, bytes);
  }
  run_later([this, all] { range_answered(all, {}); });  // never inside this call: the session expects the reply later
}

void CommandRouter::range_answered(const std::shared_ptr<Everywhere>& all, std::string_view reply) {
  if (reply.starts_with(':')) all->sum += std::strtoll(std::string(reply.substr(1)).c_str(), nullptr, 10);
  if (reply.starts_with('-') && (all->error.empty() || outcome_of(all->error) == Outcome::kRangeChanged))
    all->error = reply;
  if (--all->left > 0) return;
  const ReplyTarget& target = all->command.target();
  if (!all->error.empty() && deleted(all->keyspaces.back())) all->error = kKeyspaceDeleted;  // nothing is left in doubt
  if (outcome_of(all->error) == Outcome::kRangeChanged) {
    if (now() < all->deadline && wanted(target.id))
      return shard_.run_after(kReshapePause, [this, all] { ask_all_ranges(all); });
    all->error = all->flushed.empty() ? kReshaped : kFlushedInPart;
  }
  if (all->keyspaces.size() > 1 && (all->error.empty() || all->error == kKeyspaceDeleted)) {
    all->keyspaces.pop_back();
    all->deadline = now() + node_.options.wait_for_leader;
    return ask_all_ranges(all);
  }
  if (!all->error.empty()) return deliver(target, all->error);
  deliver(target, all->counts() ? ":" + std::to_string(all->sum) + "\r\n" : "+OK\r\n");
}

// ---- what the node itself asks ----

void CommandRouter::ask_leader(const CommandSpec& spec, RangeId range, std::function<void(std::string_view)> done,
                               std::string_view argument) {
  const std::string_view argv[] = {spec.name, argument};
  ask({&spec, Argv(argv).first(argument.empty() ? 1 : 2), {}, 2, {}}, range, std::move(done));
}

// Every one has a stream of its own: none waits for another.
void CommandRouter::ask(CommandCall call, RangeId range, std::function<void(std::string_view)> done) {
  const uint64_t callback = add_callback(std::move(done));
  call.target = call.target.through_callback(callback);
  std::string bytes;
  RespWriter reply(bytes, call.proto);
  if (dispatch(kSystemSessions | callback, range, call, reply)) deliver(call.target, bytes);
}

void CommandRouter::confirmed_status(RangeId range, std::function<void(std::optional<RangeStatus>)> done) {
  ask_leader(kRangeStatusCommand, range, [done = std::move(done)](std::string_view reply) {
    std::optional<RangeStatus> status;
    ReplyHead head;
    if (read_reply_head(reply, head) == ReplyState::kComplete && head.type == '$') {
      status = RangeStatus::decode(head.text);
    }
    done(std::move(status));
  });
}

void CommandRouter::request(const Request& request, Done done) {
  if (level() < kOrdersLevel) {
    return run_later([done = std::move(done)] {
      done("-ERR the cluster is being upgraded; try again when its level has risen\r\n");
    });
  }
  shard_.request_of_group0(request, [this, done = std::move(done)](std::string_view reply) {
    const bool refused = reply.starts_with(kNoSuchThing) || reply.starts_with(kCannotBe);
    std::string text(reply.starts_with('+') ? "+OK\r\n" : reply);
    if (refused) text.replace(1, text.find(' ') - 1, "ERR");
    run_later([done, text] { done(text); });
  });
}

void CommandRouter::decommission(NodeId node, Done done) {
  request({.kind = Request::Kind::kDecommission, .node = node}, std::move(done));
}

// From the node that leads most.
void CommandRouter::lead_one_more(Done done) {
  const NodeId self = node_.identity.node;
  std::map<NodeId, size_t> led;
  for (const auto& [id, row] : node_.directory.ranges()) ++led[row.preferred];
  const sharding::RangeDescriptor* best = nullptr;
  for (const auto& [id, row] : node_.directory.ranges()) {
    if (row.preferred == self || row.replica_on(self).value == 0 || node_.directory.ordered().contains(id)) continue;
    if (best == nullptr || led[row.preferred] > led[best->preferred]) best = &row;
  }
  if (best != nullptr)
    return request({.kind = Request::Kind::kTransfer, .range = best->id, .node = self}, std::move(done));
  run_later([done = std::move(done)] { done("-ERR this node leads every range that it has a copy of\r\n"); });
}

void CommandRouter::ask_read_index(RangeId range, std::function<void(std::string_view)> done) {
  ask_leader(kReadIndexCommand, range, std::move(done));
}

}  // namespace cairn::server
