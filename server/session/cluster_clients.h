// A cluster client goes by the slot map, and adds up what the nodes say. These rules tell its connections from those
// of plain clients (docs/internals/decisions/cluster-port.md).
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "base/types.h"

namespace cairn::server {

class CommandSink;
struct ClientState;

// The client has asked for the slot map.
void note_map_asked(ClientState& client, CommandSink& sink);
// The connection sees only this node's share of keys, events and counts.
bool is_cluster_client(const ClientState& client, CommandSink& sink);
// The connection has sent a key of another node, and is told MOVED.
bool takes_moved(ClientState& client, CommandSink& sink);

// Only a node without a cluster port guesses. A library asks for the map on one connection and sends its commands on
// others; its name (CLIENT SETINFO) and its host suggest that they belong together.
// Thread safety: one thread. Pure: the time comes with each call.
class ClusterClients {
 public:
  static constexpr Duration kRemembered = 3600 * kSecond;  // since it asked last
  static constexpr Duration kTellPause = kSecond;
  static constexpr size_t kMax = 10'000;  // the one that asked longest ago goes first

  // It has asked a node for the map, and got that version. True: the other nodes are to be told. A library without a
  // name is not remembered.
  bool asked(std::string_view host, std::string_view library, Instant now, uint64_t map);
  // The version that this node advertises. Nodes learn of a new one at different times.
  void set_map(uint64_t version) { map_ = version; }
  uint64_t map() const { return map_; }
  void set_guessing(bool guessing) { guessing_ = guessing; }
  bool empty() const { return !guessing_ || clients_.empty(); }
  bool knows(std::string_view host, std::string_view library, Instant now) const;
  uint64_t map_of(std::string_view host, std::string_view library) const;  // that it got last; map() if it is unknown

 private:
  struct Client {
    Instant asked = 0;
    Instant told = 0;
    uint64_t map = 0;
  };
  using Key = std::pair<std::string, std::string>;
  const Client* find(std::string_view host, std::string_view library) const;

  std::map<Key, Client> clients_;
  uint64_t map_ = 0;
  bool guessing_ = true;
};

}  // namespace cairn::server
