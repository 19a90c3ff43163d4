#include "server/session/cluster_client_detector.h"

#include <algorithm>
#include <array>
#include <charconv>

#include "server/call/command_sink.h"
#include "server/session/connection/client_state.h"
#include "server/session/hub.h"

namespace cairn::server {
namespace {

std::array<int, 2> parse_major_minor_version(std::string_view version) {
  std::array<int, 2> numbers{};  // A part that is no number stays 0.
  const char* end = version.data() + version.size();
  const char* dot = std::from_chars(version.data(), end, numbers[0]).ptr;
  if (dot != end) std::from_chars(dot + 1, end, numbers[1]);
  return numbers;
}

}  // namespace

bool ClusterClientDetector::asked(std::string_view host, std::string_view library, Instant now, uint64_t map_version) {
  if (library.empty()) return false;
  const auto [found, is_new] = clients_.try_emplace({std::string(host), std::string(library)});
  found->second.asked = now;
  const bool tell =
      std::exchange(found->second.map, map_version) != map_version || is_new || now >= found->second.told + kTellPause;
  if (tell) found->second.told = now;
  if (clients_.size() > kMax) {
    clients_.erase(std::ranges::min_element(clients_, {}, [](const auto& client) { return client.second.asked; }));
  }
  return tell;
}

const ClusterClientDetector::Client* ClusterClientDetector::find(std::string_view host,
                                                                 std::string_view library) const {
  if (empty() || library.empty()) return nullptr;
  const auto found = clients_.find({std::string(host), std::string(library)});
  return found == clients_.end() ? nullptr : &found->second;
}

bool ClusterClientDetector::recently_requested_slot_map(std::string_view host, std::string_view library,
                                                        Instant now) const {
  const Client* client = find(host, library);
  return client != nullptr && now < client->asked + kRemembered;
}

uint64_t ClusterClientDetector::slot_map_version_of(std::string_view host, std::string_view library) const {
  const Client* client = find(host, library);
  return client != nullptr ? client->map : map_;
}

// ---- classifying a connection ----

bool sees_standalone(const ClientState& client, CommandSink& sink) {
  return sink.whole() || (!client.cluster_port && sink.hub().settings.mode == config::ClientMode::kStandalone);
}

// Older versions of StackExchange.Redis send no CLIENT SETINFO, but their default connection name has the library's.
void suggest_standalone_mode(const ClientState& client, CommandSink& sink) {
  static constexpr auto kLibraries = std::to_array<std::pair<std::string_view, std::string_view>>(
      {{"SE.Redis", "StackExchange.Redis"}, {"rueidis", "rueidis"}});
  auto& suggest = sink.hub().cluster_clients.log_hint;
  if (!suggest || client.cluster_port || client.sentinel_port || sees_standalone(client, sink)) return;
  if (client.library_name == "valkey") return std::exchange(suggest, {})("valkey-go");
  for (const auto& [mark, library] : kLibraries) {
    if (client.library_name.starts_with(mark) || client.name.contains(mark)) return std::exchange(suggest, {})(library);
  }
}

// Every node can deliver every channel, and most libraries silently lose a subscription that the server ends. But these
// two tie a subscription to the slot's owner: node-redis could no longer unsubscribe, and ioredis would subscribe a
// second time and get each message twice. Each gets the signal that makes it move to the new owner. Older versions
// of node-redis ignore theirs.
MovedChannel moved_channel_handling(const ClientState& client) {
  if (client.library_name.starts_with("node-redis") &&
      parse_major_minor_version(client.library_version) >= std::array{6, 3})
    return MovedChannel::kUnsubscribe;
  return client.library_name.starts_with("ioredis") ? MovedChannel::kDisconnect : MovedChannel::kKeep;
}

void note_map_asked(ClientState& client, CommandSink& sink) {
  client.cluster_client = client.asked_for_map = true;
  SessionHub& hub = sink.hub();
  hub.scan_share.note_map_sent();
  ClusterClientDetector& clients = hub.cluster_clients;
  if (clients.asked(client.host(), client.library_name, sink.now(), clients.map()) && hub.cluster_client_met) {
    hub.cluster_client_met(client.host(), client.library_name);
  }
}

bool is_cluster_client(const ClientState& client, CommandSink& sink) {
  if (client.of_node || sees_standalone(client, sink)) return false;
  if (client.cluster_port || client.asked_for_map || sink.redirect_mode() == RedirectMode::kAlways) return true;
  return !client.plain_client &&
         sink.hub().cluster_clients.recently_requested_slot_map(client.host(), client.library_name, sink.now());
}

bool should_redirect_with_moved(ClientState& client, CommandSink& sink) {
  if (client.of_node || sees_standalone(client, sink)) return false;
  if (client.cluster_port || client.cluster_client || sink.redirect_mode() == RedirectMode::kAlways) return true;
  if (!is_cluster_client(client, sink)) return false;
  // A client with this node's current slot map would not pick the wrong node, so this connection does not use the map.
  const ClusterClientDetector& guess = sink.hub().cluster_clients;
  const uint64_t map = guess.slot_map_version_of(client.host(), client.library_name);
  client.plain_client = map == guess.map();
  return map < guess.map();
}

}  // namespace cairn::server
