// What the data plane asks of its node. Beside NodeState, this is its only way to the rest of the node.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "server/call/command_sink.h"
#include "server/cluster/wire/peer_frames.h"
#include "server/cluster/wire/transport.h"
#include "storage/io/disk_claim.h"

namespace cairn::server {

struct ReplyTarget;

class DataPlaneHost {
 public:
  virtual ~DataPlaneHost() = default;

  // Hands a Request to the planner, because this node leads the system range.
  virtual void request(std::string_view encoded, const ReplyTarget& target) = 0;
  // The replica of the system range has applied these writes.
  virtual void system_applied(std::string_view operations) = 0;
  // A snapshot has replaced the rows of the system range.
  virtual void system_replaced() = 0;

  virtual uint64_t new_session_id() = 0;

  //  DiskKeeper says what these three do.
  virtual std::optional<TempBytes> claim_disk(uint64_t bytes, storage::DiskUse use) = 0;
  virtual bool make_room() = 0;
  virtual uint64_t room_without(uint64_t freed) const = 0;

  // Takes in the heartbeat reports about peers that were not urgent enough to wake the event loop.
  virtual void hear_links() = 0;
  // A connection to or from the peer was lost, or could not be made.
  virtual void connection_lost(NodeId peer, Channel channel) = 0;
  virtual Topology topology() const = 0;
  virtual InfoSections info_sections(Argv wanted) const = 0;

  // These frames and calls are about the whole node.
  virtual void on_health(const PeerIdentity& from, std::string_view frame) = 0;
  virtual void on_probe(const PeerIdentity& from, std::string_view frame) = 0;
  virtual void on_leaving(const PeerIdentity& from, std::string_view frame) = 0;
  virtual void on_range_facts(const PeerIdentity& from, std::string_view frame) = 0;
  virtual void on_cluster_client(std::string_view frame) = 0;
  virtual void on_call(std::string request, Transport::CallDone done) = 0;
};

}  // namespace cairn::server
