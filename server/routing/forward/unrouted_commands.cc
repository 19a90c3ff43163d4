#include "server/routing/forward/unrouted_commands.h"

#include "base/assert.h"

namespace cairn::server {

// After a split, a command may return to its session and come here again, while later ones are waiting already.
void UnroutedCommands::add(uint64_t session, const CommandCall& call, Instant deadline) {
  std::deque<Command>& queue = queues_[session].commands;
  const auto is_later = [&](const Command& other) {
    const ReplyTarget& target = other.command.target();
    return target.kind == ReplyTarget::Kind::kSession && target.kind == call.target.kind &&
           target.sequence > call.target.sequence;
  };
  queue.insert(std::find_if_not(queue.rbegin(), queue.rend(), is_later).base(), {OwnedCommand(call), deadline});
  ++size_;
}

void UnroutedCommands::extend_session_deadline(uint64_t session, Instant deadline) {
  if (const auto found = queues_.find(session); found != queues_.end()) found->second.postponed_to = deadline;
}

void UnroutedCommands::resume_in_order(const std::function<bool(uint64_t session)>& is_held,
                                       const std::function<bool(const CommandCall&, Instant deadline)>& resume) {
  std::vector<uint64_t> sessions;
  sessions.reserve(queues_.size());
  for (const auto& [session, queue] : queues_) sessions.push_back(session);
  std::vector<std::string_view> argv;
  for (const uint64_t session : sessions) {
    for (auto found = queues_.find(session); found != queues_.end(); found = queues_.find(session)) {
      Queue& queue = found->second;
      if (queue.commands.empty()) {
        queues_.erase(found);
        break;
      }
      if (is_held(session)) break;
      Command next = std::move(queue.commands.front());
      queue.commands.pop_front();
      --size_;
      if (resume(next.command.call(argv), queue.deadline_of(next))) continue;
      ++size_;
      queue.commands.push_front(std::move(next));
      break;
    }
  }
}

std::vector<ReplyTarget> UnroutedCommands::take_expired(Instant now,
                                                        const std::function<bool(uint64_t session)>& is_exempt) {
  std::vector<ReplyTarget> expired;
  for (auto at = queues_.begin(); at != queues_.end();) {
    std::deque<Command>& queue = at->second.commands;
    const bool spared = is_exempt(at->first);
    for (; !spared && !queue.empty() && now >= at->second.deadline_of(queue.front()); queue.pop_front())
      expired.push_back(queue.front().command.target());
    at = queue.empty() ? queues_.erase(at) : std::next(at);
  }
  CAIRN_ASSERT(size_ >= expired.size());
  size_ -= expired.size();
  return expired;
}

std::vector<ReplyTarget> UnroutedCommands::take_all_of_session(uint64_t session) {
  std::vector<ReplyTarget> taken;
  if (const auto queue = queues_.extract(session)) {
    for (const Command& waiting : queue.mapped().commands) taken.push_back(waiting.command.target());
  }
  CAIRN_ASSERT(size_ >= taken.size());
  size_ -= taken.size();
  return taken;
}

}  // namespace cairn::server
