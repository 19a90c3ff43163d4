#include "server/session/cluster_clients.h"

#include <algorithm>

#include "server/session/hub.h"
#include "server/session/parts/client_state.h"

namespace cairn::server {

bool ClusterClients::asked(std::string_view host, std::string_view library, Instant now, uint64_t map) {
  if (library.empty()) return false;
  const auto [found, is_new] = clients_.try_emplace({std::string(host), std::string(library)});
  found->second.asked = now;
  const bool tell = std::exchange(found->second.map, map) != map || is_new || now >= found->second.told + kTellPause;
  if (tell) found->second.told = now;
  if (clients_.size() > kMax) {
    clients_.erase(std::ranges::min_element(clients_, {}, [](const auto& client) { return client.second.asked; }));
  }
  return tell;
}

const ClusterClients::Client* ClusterClients::find(std::string_view host, std::string_view library) const {
  if (clients_.empty() || library.empty()) return nullptr;
  const auto found = clients_.find({std::string(host), std::string(library)});
  return found == clients_.end() ? nullptr : &found->second;
}

bool ClusterClients::knows(std::string_view host, std::string_view library, Instant now) const {
  const Client* client = find(host, library);
  return client != nullptr && now < client->asked + kRemembered;
}

uint64_t ClusterClients::map_of(std::string_view host, std::string_view library) const {
  const Client* client = find(host, library);
  return client != nullptr ? client->map : map_;
}

// ---- what a session makes of it ----

void note_map_asked(ClientState& client, SessionHub& hub, Instant now) {
  client.cluster_client = client.asked_for_map = true;
  ClusterClients& clients = hub.cluster_clients;
  if (clients.asked(client.host(), client.library_name, now, clients.map()) && hub.cluster_client_met) {
    hub.cluster_client_met(client.host(), client.library_name);
  }
}

bool is_cluster_client(const ClientState& client, const SessionHub& hub, Instant now) {
  return client.asked_for_map ||
         (!client.plain_client && hub.cluster_clients.knows(client.host(), client.library_name, now));
}

// Whoever has the map of this node sends nothing to the wrong node: this connection does not go by the map.
bool follows_old_map(ClientState& client, const SessionHub& hub, Instant now) {
  if (!is_cluster_client(client, hub, now)) return false;
  const uint64_t map = hub.cluster_clients.map_of(client.host(), client.library_name);
  client.plain_client = client.plain_client || map == hub.cluster_clients.map();
  return !client.plain_client && map < hub.cluster_clients.map();
}

}  // namespace cairn::server
