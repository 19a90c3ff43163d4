// A cluster client goes by the slot map, and adds up what the nodes say. These rules tell its connections from those
// of plain clients (docs/design/commands.md#the-cluster-port).
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "base/types.h"

namespace cairn::server {

class CommandSink;
struct ClientState;

// Whether the node presents itself to this connection as a single Redis server.
bool sees_standalone(const ClientState& client, CommandSink& sink);
// Logs one hint per process if the client's library turns into a cluster client without being asked to.
void suggest_standalone_mode(const ClientState& client, CommandSink& sink);

// What a cluster client's subscription needs when the slot of its shard channel moves to another node.
enum class MovedChannel : uint8_t { kKeep, kUnsubscribe, kDisconnect };
MovedChannel moved_channel_handling(const ClientState& client);

// Notes that the client has asked for the slot map, which marks it as a cluster client.
void note_map_asked(ClientState& client, CommandSink& sink);
// Whether the connection is to see only this node's share of keys, events and counts.
bool is_cluster_client(const ClientState& client, CommandSink& sink);
// Whether a connection that has sent a key of another node is told MOVED. Otherwise this node forwards the command.
bool should_redirect_with_moved(ClientState& client, CommandSink& sink);

// Remembers which client libraries on which hosts have asked for the slot map. A library asks on one connection and
// sends its commands on others, so an equal host and library name (CLIENT SETINFO) suggest a cluster client. Only a
// node without a cluster port guesses in this way.
// Thread safety: one thread. Pure: the time comes with each call.
class ClusterClientDetector {
 public:
  // A client is forgotten so long after it last asked for the map.
  static constexpr Duration kRemembered = 3600 * kSecond;
  static constexpr Duration kTellPause = kSecond;
  static constexpr size_t kMax = 10'000;  // Above this many clients, the one that asked longest ago is forgotten.

  // Notes that a library has asked some node for the map, and got version `map_version`. Returns whether the other
  // nodes are to be told. A library without a name is not remembered.
  bool asked(std::string_view host, std::string_view library, Instant now, uint64_t map_version);
  // Sets the version of the map that this node advertises. Nodes learn of a new version at different times.
  void set_map(uint64_t version) { map_ = version; }
  uint64_t map() const { return map_; }
  void set_guessing(bool guessing) { guessing_ = guessing; }
  bool empty() const { return !guessing_ || clients_.empty(); }
  bool recently_requested_slot_map(std::string_view host, std::string_view library, Instant now) const;
  // Returns the version of the map that the client got last, or map() if the client is unknown.
  uint64_t slot_map_version_of(std::string_view host, std::string_view library) const;

  std::function<void(std::string_view library)> log_hint;  // suggest_standalone_mode() calls it at most once.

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
