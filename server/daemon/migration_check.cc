#include "server/daemon/migration_check.h"

#include <future>
#include <memory>
#include <vector>

#include "server/net/peer_transport.h"
#include "server/node/migration/migration.h"

namespace cairn::server {

Result<void> ask_peers_before_migration(const Identity& identity, const std::set<std::string>& addresses,
                                        EventLoop& loop, PeerTransport& transport) {
  std::vector<std::future<PeerSighting>> awaited;
  awaited.reserve(addresses.size());
  for (const std::string& address : addresses) {
    const auto seen = std::make_shared<std::promise<PeerSighting>>();
    awaited.push_back(seen->get_future());
    loop.post([&transport, address, seen, question = migration_question(identity)] {
      transport.call_any_build(address, question, [address, seen](PeerBuild build, Result<std::string> answer) {
        seen->set_value({address, build, std::move(answer)});
      });
    });
  }
  std::vector<PeerSighting> peers;
  peers.reserve(awaited.size());
  for (std::future<PeerSighting>& peer : awaited) peers.push_back(peer.get());
  return check_peers_before_migration(identity, peers);
}

}  // namespace cairn::server
