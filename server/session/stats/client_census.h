// The sessions of a node, and how many of them are blocked, subscribed or watching keys. Client libraries send INFO
// whenever they connect, so a wave of connections would take quadratic time if INFO visited all of them.
#pragma once

#include <array>
#include <bitset>
#include <cstddef>
#include <cstdint>
#include <unordered_map>

namespace cairn::server {

class Session;

// Invariant: count(state) is the number of sessions whose last report has that state. Thread safety: on the range loop.
class ClientCensus {
 public:
  // A session that a pause has postponed is blocked too.
  enum State : uint8_t { kBlocked, kPostponed, kSubscribed, kWatching, kStateCount };
  using States = std::bitset<kStateCount>;

  // The largest buffers that the owner of the sockets found when it last checked the limits of all connections.
  size_t input_bytes_max = 0, output_bytes_max = 0;

  void add(uint64_t id, Session& session) { sessions_.emplace(id, &session); }
  void remove(uint64_t id);
  const std::unordered_map<uint64_t, Session*>& sessions() const { return sessions_; }

  void report(uint64_t id, States states);  // It is ignored unless the session was added, and not removed.
  size_t count(State state) const { return counts_.at(state); }

 private:
  std::unordered_map<uint64_t, Session*> sessions_;
  std::unordered_map<uint64_t, States> reports_;  // Only of the sessions that are in some state.
  std::array<size_t, kStateCount> counts_{};
};

}  // namespace cairn::server
