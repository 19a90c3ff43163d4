#include "server/replica/waiting/command_queues.h"

#include <algorithm>
#include <ranges>
#include <set>
#include <utility>

#include "base/assert.h"

namespace cairn::server {

void CommandQueues::adjust_queued_bytes(uint64_t before, uint64_t after) {
  CAIRN_ASSERT(before <= bytes_ && bytes_ <= node_bytes_);
  bytes_ = bytes_ - before + after;
  node_bytes_ = node_bytes_ - before + after;
}

WaitingCommand* CommandQueues::add(const CommandCall& call) {
  OwnedCommand command(call);
  if (bytes_ + command.size() > bytes_max_ || node_bytes_ + command.size() > node_bytes_max_) return nullptr;
  WaitingCommand& waiting = commands_[next_id_];
  waiting.id = next_id_++;
  waiting.command_bytes = command.size();
  waiting.command = std::move(command);
  adjust_queued_bytes(0, waiting.command_bytes);
  keys_.add(waiting.id, call);
  return &waiting;
}

CommandQueues::Claim CommandQueues::claim_additional_keys(const WaitingCommand& waiting, const KeyNames& keys) {
  std::vector<uint64_t> overtaken;
  const bool first = keys_.claim_additional_keys(waiting.id, keys, overtaken);
  for (const uint64_t id : overtaken) commands_.at(id).data_epoch = 0;
  if (!first) return Claim::kBehind;
  return overtaken.empty() ? Claim::kFree : Claim::kOvertook;
}

const WaitingCommand* CommandQueues::find_preceding_command(const WaitingCommand* waiting,
                                                            const ReplyAddress* connection) const {
  if (connection != nullptr && connection->session() == 0) return nullptr;
  for (auto at = waiting != nullptr ? commands_.find(waiting->id) : commands_.end(); at != commands_.begin();) {
    const ReplyTarget& target = (--at)->second.command.target();
    if (connection == nullptr || (target.node == connection->node && target.session() == connection->session()))
      return &at->second;
  }
  return nullptr;
}

void CommandQueues::move_behind_other_connections(WaitingCommand& waiting) {
  const ReplyTarget& first = waiting.command.target();
  if (first.session() == 0) return;
  std::vector<uint64_t> own, unblocked;
  for (const auto& [id, one] : std::ranges::subrange(commands_.find(waiting.id), commands_.end())) {
    if (one.command.target().node != first.node || one.command.target().session() != first.session()) continue;
    const bool has_begun = &one != &waiting && (one.waits_for != WaitsFor::kNothing || one.proposed);
    if (has_begun || is_internal(one.command.spec()->name) || !one.partners.empty()) return;
    own.push_back(id);
  }
  for (const uint64_t id : own) keys_.remove_and_collect_unblocked(id, unblocked);
  ready_.insert(ready_.end(), unblocked.begin(), unblocked.end());
  std::vector<std::string_view> argv;
  for (const uint64_t id : own) {
    auto moved = commands_.extract(id);
    moved.key() = moved.mapped().id = next_id_++;
    moved.mapped().data_epoch = 0;
    keys_.add(moved.key(), moved.mapped().command.call(argv));
    commands_.insert(std::move(moved));
  }
}

void CommandQueues::wait_behind(WaitingCommand& waiting, const WaitingCommand& earlier) {
  waiting.waits_for = WaitsFor::kNothing;
  keys_.wait_behind(waiting.id, earlier.id);
}

bool CommandQueues::has_started_command_on_key(std::string_view key) const {
  return !keys_.is_key_free(key) && std::ranges::any_of(commands_, [&](const auto& one) {
    const WaitsFor reason = one.second.waits_for;
    return reason != WaitsFor::kLock && reason != WaitsFor::kNothing && keys_.is_queued_on_key(one.first, key);
  });
}

WaitingCommand* CommandQueues::find(uint64_t id) {
  const auto found = commands_.find(id);
  return found == commands_.end() ? nullptr : &found->second;
}

void CommandQueues::set_chunked_bytes(WaitingCommand& waiting, uint64_t bytes) {
  adjust_queued_bytes(std::exchange(waiting.chunked_bytes, bytes), bytes);
}

void CommandQueues::remove(WaitingCommand& waiting) {
  const uint64_t id = waiting.id;
  adjust_queued_bytes(waiting.command_bytes + waiting.chunked_bytes, 0);
  std::vector<uint64_t> next;
  keys_.remove_and_collect_unblocked(id, next);
  ready_.insert(ready_.end(), next.begin(), next.end());
  commands_.erase(id);
  moved_ = true;
}

CommandQueues::Commands CommandQueues::take_all() {
  adjust_queued_bytes(bytes_, 0);
  ready_.clear();
  for_admission_.clear();
  for_log_.clear();
  for_lock_.clear();
  return std::exchange(commands_, {});
}

WaitingCommand* CommandQueues::pop_ready_command() {
  WaitingCommand* waiting = find(ready_.front());
  ready_.pop_front();
  const bool runs =
      waiting != nullptr && waiting->waits_for == WaitsFor::kNothing && keys_.is_first_in_all_queues(waiting->id);
  return runs ? waiting : nullptr;
}

void CommandQueues::hold(WaitingCommand& waiting, WaitsFor reason) {
  CAIRN_ASSERT(waiting.waits_for == WaitsFor::kNothing);
  waiting.waits_for = reason;
  line(reason).push_back(waiting.id);
}

WaitingCommand* CommandQueues::pop_held_command(WaitsFor reason) {
  WaitingCommand* waiting = find(line(reason).front());
  line(reason).pop_front();
  CAIRN_ASSERT(waiting == nullptr || waiting->waits_for == reason);
  if (waiting != nullptr) waiting->waits_for = WaitsFor::kNothing;
  return waiting;
}

void CommandQueues::rotate_admission_queue(size_t count) {
  if (count < for_admission_.size())
    std::ranges::rotate(for_admission_, for_admission_.begin() + static_cast<ptrdiff_t>(count));
}

std::vector<ReplyTarget> CommandQueues::keepalive_targets(Instant arrived_by, bool is_paced) {
  bool moves = std::exchange(moved_, false) || is_paced;
  std::set<std::pair<NodeId, uint64_t>> connections;
  std::vector<ReplyTarget> targets;
  for (const auto& [id, waiting] : commands_) {
    moves = moves || waiting.detached || waiting.waits_for == WaitsFor::kMemoryBudget ||
            waiting.waits_for == WaitsFor::kScriptThread || waiting.waits_for == WaitsFor::kLock;
    const ReplyTarget& target = waiting.command.target();
    if (target.kind == ReplyTarget::Kind::kPeer && waiting.arrived <= arrived_by &&
        connections.emplace(target.node, target.session()).second)
      targets.push_back(target);
  }
  if (!moves) targets.clear();
  return targets;
}

std::vector<uint64_t> CommandQueues::commands_of_closed_clients(const ClosedClients& clients) const {
  const bool any_gone = std::ranges::any_of(clients, [](const auto& client) { return client.second; });
  if (for_admission_.empty() && !any_gone) return {};
  std::vector<uint64_t> ids;
  std::set<std::string_view> held_keys;  // The keys of throttled commands, and of the commands behind them.
  std::set<std::pair<NodeId, uint64_t>> held_connections;
  for (const auto& [id, waiting] : commands_) {
    const std::vector<std::string>& keys = keys_.keys(id);
    const ReplyTarget& target = waiting.command.target();
    const std::pair connection{target.node, target.session()};
    const bool held = waiting.waits_for == WaitsFor::kAdmission ||
                      ((waiting.command.spec()->flags & kReadOnly) == 0 && held_connections.contains(connection)) ||
                      (waiting.waits_for == WaitsFor::kLog && !for_admission_.empty()) ||
                      std::ranges::any_of(keys, [&](const std::string& key) { return held_keys.contains(key); });
    if (held) held_keys.insert(keys.begin(), keys.end());
    if (held && connection.second != 0) held_connections.insert(connection);
    const bool has_written = waiting.waits_for == WaitsFor::kChunks || waiting.proposed;
    if (has_written || target.kind == ReplyTarget::Kind::kCallback) continue;
    const auto client = clients.find(connection);
    if (client != clients.end() && (held || client->second)) ids.push_back(id);
  }
  return ids;
}

void CommandQueues::prune_removed_command_ids() {
  const auto removed = [&](uint64_t id) { return !commands_.contains(id); };
  erase_if(for_admission_, removed);
  erase_if(for_log_, removed);
}

}  // namespace cairn::server
