// Commands on all keys, which many ranges answer together, and those that the node itself sends to leaders.
#include <algorithm>
#include <cstdlib>
#include <memory>

#include "base/assert.h"
#include "server/cluster/command_router.h"
#include "server/cluster/shard.h"
#include "server/commands/generic/scan.h"
#include "server/replica/replica.h"
#include "server/resp/reply_parser.h"
#include "server/session/session.h"
#include "sharding/slot.h"

namespace cairn::server {

void CommandRouter::execute_everywhere(const CommandSpec& spec, Argv argv, ReplySlot where, int proto) {
  const CommandCall call{
      &spec, argv, {}, static_cast<uint8_t>(proto), {ReplyTarget::Kind::kSession, {}, where.session, where.sequence}};
  if (!ranges_known() || forwarding_.unrouted(where.session)) {
    forwarding_.add_unrouted(where.session, call);
  } else {
    run_everywhere(call, kNever);
  }
}

// Of a SCAN nearly always: the cursor lies in a range that is led here, and one page of it is in memory.
bool CommandRouter::scan_at_once(Argv argv, uint64_t session, RespWriter& reply) {
  if (!ranges_known() || forwarding_.unrouted(session)) return false;
  uint64_t cursor = 0;
  (void)parse_scan_cursor(argv[1], cursor);
  const auto slot = static_cast<uint16_t>(std::min(cursor, kScanCursorEnd - 1) >> 32);
  const KeyPlace place{{}, slot};
  Replica* replica = shard_.ranges_.at(place);
  const CommandCall call{&kScanAtOnceCommand,
                         argv,
                         place,
                         static_cast<uint8_t>(reply.proto()),
                         {ReplyTarget::Kind::kSession, {}, session, 0}};
  if (replica == nullptr || !replica->leads() || asks_for_share(call)) return false;
  return replica->read_at_once(call, reply);
}

// Each page is its own turn of the loop. They need no place among the commands of the connection: it sends nothing more
// before it has the reply.
void CommandRouter::ask_range(Argv argv, KeyPlace place, std::function<void(std::string_view)> done) {
  auto command = std::make_shared<OwnedCommand>(CommandCall{&kScanRangeCommand, argv, place, 2, {}});
  run_later([this, command, done = std::move(done)]() mutable {
    std::vector<std::string_view> argv;
    const CommandCall call = command->call(argv);
    const RangeId range = range_at(call.place);
    CAIRN_ASSERT(range.value != 0);  // no walk begins before the ranges are known, and they cover all slots
    ask(call, range, std::move(done));
  });
}

bool CommandRouter::asks_for_share(const CommandCall& call) const {
  if (whole() || (call.spec->flags & kWrite) != 0 || call.spec->name == "CLUSTERSCAN") return false;
  const Session* session = call.target.kind == ReplyTarget::Kind::kSession ? hub_.find(call.target.id) : nullptr;
  return session != nullptr && session->of_cluster_client();
}

KeyspaceWalk::Slots CommandRouter::advertised_slots() const {
  KeyspaceWalk::Slots slots;
  for (const auto& [id, range] : node_.directory.ranges()) {
    if (node_.directory.owner(id) == node_.identity.node) slots.emplace_back(range.first_slot, range.last_slot);
  }
  std::sort(slots.begin(), slots.end());
  return slots;
}

void CommandRouter::tell_cluster_client(std::string_view host, std::string_view library) {
  for (const auto& [id, record] : node_.directory.nodes()) {
    if (id != node_.identity.node && node_.peer(id).reachable)
      shard_.send_data(id, ClusterClientFrame{host, library}.encode(), false);
  }
}

void CommandRouter::run_walk(const CommandCall& call) {
  KeyspaceWalk::Slots slots{{0, sharding::kSlots - 1}};
  if (asks_for_share(call)) slots = advertised_slots();
  KeyspaceWalk::start(*this, call.target.id, std::move(slots), *call.spec, call.argv, call.proto,
                      [this, target = call.target](std::string_view reply) { deliver(target, reply); });
}

void CommandRouter::run_everywhere(const CommandCall& call, Instant deadline) {
  if (call.spec->place == CommandPlace::kWalk) return run_walk(call);
  struct Gather {
    size_t left = 0;
    int64_t sum = 0;
    std::string error;
  };
  auto gather = std::make_shared<Gather>();
  const bool count = call.spec->evaluate == nullptr;
  const std::string_view count_argv[] = {kCountKeysCommand.name};
  const auto finish = [this, gather, target = call.target, count, proto = call.proto] {
    std::string bytes;
    RespWriter reply(bytes, proto);
    if (!gather->error.empty()) {
      reply.raw(gather->error);
    } else if (count) {
      reply.integer(gather->sum);
    } else {
      reply.ok();
    }
    deliver(target, bytes);
  };
  std::vector<RangeId> ranges;
  const bool share = asks_for_share(call);
  for (const auto& [id, range] : node_.directory.ranges()) {
    if (!share || node_.directory.owner(id) == node_.identity.node) ranges.push_back(id);
  }
  gather->left = ranges.size();
  if (ranges.empty()) return run_later(finish);
  for (RangeId range : ranges) {
    const uint64_t callback = add_callback([gather, finish](std::string_view reply) {
      if (reply.starts_with(':')) {
        gather->sum += std::strtoll(std::string(reply.substr(1)).c_str(), nullptr, 10);
      } else if (reply.starts_with('-') && gather->error.empty()) {
        gather->error = reply;
      }
      if (--gather->left == 0) finish();
    });
    CommandCall part = call;
    if (count) {
      part.spec = &kCountKeysCommand;
      part.argv = count_argv;
    }
    part.target = {ReplyTarget::Kind::kCallback, {}, callback, 0};
    std::string bytes;
    RespWriter reply(bytes, call.proto);
    if (dispatch(call.target.id, range, part, reply, deadline)) {
      // Never inside this call: the session expects the reply later.
      shard_.env_.loop->post([this, alive = shard_.alive_, callback, bytes] {
        if (*alive) deliver({ReplyTarget::Kind::kCallback, {}, callback, 0}, bytes);
      });
    }
  }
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
  call.target = {ReplyTarget::Kind::kCallback, {}, callback, 0};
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

void CommandRouter::ask_read_index(RangeId range, std::function<void(std::string_view)> done) {
  ask_leader(kReadIndexCommand, range, std::move(done));
}

}  // namespace cairn::server
