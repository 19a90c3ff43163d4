#include "server/routing/forward/connection_order.h"

#include "base/plant.h"
#include "server/call/command_sink.h"
#include "server/call/outcome.h"
#include "server/call/trace/trace_recorder.h"
#include "server/resp/messages.h"

namespace cairn::server {
namespace {
constexpr Duration kFirstElectionWithin = kSecond;
constexpr std::string_view kNoRange =
    "-CLUSTERDOWN this node knows no range of the key yet; the command was not applied\r\n";
}  // namespace

bool ConnectionOrder::enqueue(uint64_t session, const CommandCall& call) {
  if (is_closed(session) && !may_wait_after_close(session)) {
    host_.deliver(call.target, error_reply(kClientClosed));
    return false;
  }
  if (call.target.trace != 0) loop_.traces().add_wait(call.target.trace, {}, "the range of its key to be known");
  unrouted_.add(session, call, loop_.now() + wait_for_leader_);
  return true;
}

void ConnectionOrder::route_all() {
  std::vector<uint64_t> overdue;
  for (const auto& [session, until] : grace_ends_) {
    if (loop_.now() >= until) overdue.push_back(session);
  }
  for (const uint64_t session : overdue) withdraw(session);
  std::erase_if(outdated_, [this](const SessionRange& key) { return !has_pending_(key.first, key.second); });
  const auto is_held = [this](uint64_t session) {
    return has_pending_script(session) ||
           (has_pending_in_outdated_range(session) && !CAIRN_PLANTED("reroute-without-drain"));
  };
  unrouted_.resume_in_order(is_held,
                            [this](const CommandCall& call, Instant deadline) { return host_.resume(call, deadline); });
}

void ConnectionOrder::expire() {
  const auto is_behind_others = [this](uint64_t session) {
    return has_pending_script(session) || has_pending_in_outdated_range(session);
  };
  for (const ReplyTarget& target : unrouted_.take_expired(loop_.now(), is_behind_others)) {
    metrics_.expired.add_owned();
    host_.deliver(target, kNoRange);
  }
}

void ConnectionOrder::note_new_ranges() { new_ranges_until_ = loop_.now() + kFirstElectionWithin; }

bool ConnectionOrder::has_pending_in_outdated_range(uint64_t session) const {
  for (auto at = outdated_.lower_bound({session, RangeId{0}}); at != outdated_.end() && at->first == session; ++at) {
    if (has_pending_(session, at->second)) return true;
  }
  return false;
}

bool ConnectionOrder::has_pending_script(uint64_t session) const {
  const auto script = scripts_.lower_bound({session, 0});
  return script != scripts_.end() && script->first == session;
}

bool ConnectionOrder::has_earlier_pending_script(const ReplyTarget& target) const {
  if (target.kind != ReplyTarget::Kind::kSession) return false;
  const auto script = scripts_.lower_bound({target.id, 0});
  return script != scripts_.end() && script->first == target.id && script->second < target.sequence;
}

void ConnectionOrder::client_closed(uint64_t session) {
  closed_.insert(session);
  if (unrouted_.has(session) && !may_wait_after_close(session)) withdraw(session);
}

// The first call for a connection while ranges are new starts its grace period.
bool ConnectionOrder::may_wait_after_close(uint64_t session) {
  const Instant now = loop_.now();
  return has_new_ranges(now) && now < grace_ends_.try_emplace(session, now + kClosedClientGrace).first->second;
}

void ConnectionOrder::withdraw(uint64_t session) {
  grace_ends_.erase(session);
  for (const ReplyTarget& target : unrouted_.take_all_of_session(session)) {
    metrics_.withdrawn.add_owned();
    host_.deliver(target, error_reply(kClientClosed));
  }
}

std::vector<ReplyTarget> ConnectionOrder::forget(uint64_t session) {
  closed_.erase(session);
  grace_ends_.erase(session);
  scripts_.erase(scripts_.lower_bound({session, 0}), scripts_.lower_bound({session + 1, 0}));
  return unrouted_.take_all_of_session(session);
}

}  // namespace cairn::server
