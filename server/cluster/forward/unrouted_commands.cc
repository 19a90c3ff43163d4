#include "server/cluster/forward/unrouted_commands.h"

namespace cairn::server {

void UnroutedCommands::add(uint64_t session, const CommandCall& call, Instant deadline) {
  queues_[session].push_back({OwnedCommand(call), deadline});
  ++size_;
}

void UnroutedCommands::offer(const std::function<bool(uint64_t session)>& is_held,
                             const std::function<bool(const CommandCall&, Instant deadline)>& resume) {
  std::vector<uint64_t> sessions;
  sessions.reserve(queues_.size());
  for (const auto& [session, queue] : queues_) sessions.push_back(session);
  std::vector<std::string_view> argv;
  for (const uint64_t session : sessions) {
    for (auto found = queues_.find(session); found != queues_.end(); found = queues_.find(session)) {
      if (found->second.empty()) {
        queues_.erase(found);
        break;
      }
      if (is_held(session)) break;
      Command next = std::move(found->second.front());
      found->second.pop_front();
      --size_;
      if (resume(next.command.call(argv), next.deadline)) continue;
      ++size_;
      found->second.push_front(std::move(next));
      break;
    }
  }
}

std::vector<ReplyTarget> UnroutedCommands::take_expired(Instant now) {
  std::vector<ReplyTarget> expired;
  for (auto at = queues_.begin(); at != queues_.end();) {
    std::deque<Command>& queue = at->second;
    for (; !queue.empty() && now >= queue.front().deadline; queue.pop_front())
      expired.push_back(queue.front().command.target());
    at = queue.empty() ? queues_.erase(at) : std::next(at);
  }
  size_ -= expired.size();
  return expired;
}

std::vector<ReplyTarget> UnroutedCommands::take(uint64_t session) {
  std::vector<ReplyTarget> taken;
  if (const auto queue = queues_.extract(session)) {
    for (const Command& waiting : queue.mapped()) taken.push_back(waiting.command.target());
  }
  size_ -= taken.size();
  return taken;
}

}  // namespace cairn::server
