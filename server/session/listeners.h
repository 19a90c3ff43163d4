// The connections of a node that get more than replies: subscribers, monitors and those with a cache.
#pragma once

#include <bitset>
#include <deque>
#include <set>
#include <string_view>
#include <variant>

#include "server/commands/command.h"
#include "server/session/parts/subscriptions.h"
#include "server/session/tracking.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace acl {
struct User;
}
struct ClientState;

// Thread safety: on the range loop.
class Listeners {
 public:
  explicit Listeners(SessionHub& hub) : tracking(hub), hub_(hub) {}

  // These tell the other nodes.
  bool subscribe(uint64_t session, Topic topic, std::string_view name);  // false: a limit is reached
  void unsubscribe(uint64_t session, Topic topic, std::string_view name);
  void monitor(uint64_t session);
  void forget(uint64_t session);                                        // all that it listens to
  bool allows(const ClientState& client, const acl::User& user) const;  // that he listens to all of it

  const Subscriptions& subscriptions() const { return subscriptions_; }
  bool monitored() const { return !monitors_.empty(); }
  // A command for the monitors. `client`: its address, or "lua".
  void show(uint64_t wall_us, uint32_t database, std::string_view client, Argv argv);

  // A notice waits for deliver(), which the node calls between commands: a connection may be writing a reply now.
  // `foreign`: it is about a slot that cluster clients expect on another node.
  void post(Notice notice, bool foreign = false);
  void post(Tracking::Change change);
  void deliver();

  // The slot map gives these slots to this node now. Cluster clients lose the shard channels of those that it had.
  using Slots = std::bitset<sharding::kSlots>;
  void set_slots(const Slots& own);

  Tracking tracking;

 private:
  struct Posted {
    Notice notice;
    bool foreign = false;
  };

  void end_moved_channels();
  void publish(const Notice& message, bool foreign);
  void send_to(const Subscriptions::Sessions& sessions, Argv words, bool foreign);

  SessionHub& hub_;
  Subscriptions subscriptions_;
  std::set<uint64_t> monitors_;
  std::deque<std::variant<Posted, Tracking::Change>> inbox_;
  Slots own_slots_, lost_slots_;  // The channels of the lost ones are being looked for,
  std::string next_channel_;      // from this one on.
  bool looks_later_ = false;
};

}  // namespace cairn::server
