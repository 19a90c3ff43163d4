// The membership of this node: how it joins a cluster, comes back after a restart, and tells the others its addresses.
// It also answers the nodes that do the same.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/result.h"
#include "server/cluster/state/identity.h"
#include "server/cluster/wire/peer_frames.h"
#include "server/cluster/wire/transport.h"
#include "server/node/duties/node_part.h"

namespace cairn::server {

class BootstrapCheck;
class LinkDriver;
class PlannerDriver;
struct AdviceFacts;
struct NodeRecord;

std::string removed_text(NodeId node);  // The message of a node that was removed from its cluster.

class ClusterJoin : NodePart {
 public:
  // `adopt_identity` runs once, when the node begins to act as a member of its cluster. It must create `links`.
  ClusterJoin(const NodePart& part, BootstrapCheck& bootstrap_check, PlannerDriver& planner,
              const std::unique_ptr<LinkDriver>& links, std::function<Result<void>()> adopt_identity)
      : NodePart(part),
        bootstrap_check_(bootstrap_check),
        planner_(planner),
        links_(links),
        adopt_identity_(std::move(adopt_identity)) {}

  // Loads the peers that this node knew before its restart. kInvalidArgument: the data directory was found to be an
  // outdated copy, and must never run again.
  Result<void> load();
  Result<void> bootstrap_new_cluster();  // Creates a cluster, with this node as its first member.
  // Asks the addresses of --join in turn to admit this node, until one has accepted or refused it.
  void ask(size_t attempt);
  // Rejoins the cluster after a restart. The node first makes sure that no other process runs as this node, and that
  // its data directory is not an outdated copy. Only then does it act as a member.
  Result<void> come_back();
  void announce();      // Tells the other nodes what they have to know about this one. Call it in every tick.
  void update_peers();  // Gives the present addresses of the peers to the links and the transport.
  void serve(std::string_view request, Transport::CallDone done);
  // query_identity_at() asks which node listens at an address. It gives nullopt if nobody answers in time.
  static constexpr Duration kAnswerLimit = kSecond;  // The usual time to wait for that answer.
  void query_identity_at(const std::string& address, std::function<void(std::optional<LifeReplyFrame>)> done,
                         Duration timeout = kAnswerLimit);
  void add_peer_address_problems(AdviceFacts& facts) const;
  // Whether the fatal error of this node is a member's answer that the node was removed from the cluster.
  bool refused_as_removed() const { return refused_as_removed_; }

 private:
  struct ReturnCheck;
  enum class NamedBy : uint8_t { kItself, kOthers };  // Who has named the address of a peer.
  // Where a member says that it is, while its record has another address or none.
  struct Announced {
    std::string recorded;  // The recorded address. The announcement is void once the record has another one.
    NodeAddresses addresses;
  };

  // cluster_join.cc
  void on_join_reply(Result<std::string> reply, size_t attempt);
  void warn_of_wrong_address(const Error& answer);
  enum class Arrival : uint8_t { kNewMember, kRestart };
  Result<void> start_as_member(Arrival arrival);
  std::string name_to_announce() const;
  void announce_addresses();
  bool leads_or_reaches_all_members() const;
  void add_update_or_replace_member(NodeRecord record, Transport::CallDone done);
  std::string acceptance_reply(NodeId node) const;
  void persist_level();
  void finalize_restored_cluster_name();
  void record_unanswered_address(const std::string& address);
  // In a cluster that was restored from copied data directories, the leader of the system range calls this to record
  // the new cluster id and addresses.
  void record_restored_cluster();
  void validate_and_answer_join(const JoinFrame& frame, Transport::CallDone done);
  void serve_address_change(const JoinFrame& frame, const NodeRecord& known, Transport::CallDone done);
  void accept_or_redirect_join(const JoinFrame& frame, Transport::CallDone done, bool is_address_verified = false);
  void verify_joiner_address(const JoinFrame& frame, Transport::CallDone done);
  // The answer to a joining node if another node, `there`, has answered at the address that it names.
  Result<std::string> address_conflict_reply(const JoinFrame& frame, const LifeReplyFrame& there) const;
  std::string redirect_to_system_leader_reply() const;

  // cluster_join_addresses.cc
  void learn_peer_addresses(const JoinReplyFrame& answer);
  void probe_changed_peer_addresses();  // Checks each recorded peer address that differs from the one in use.
  void probe_and_switch_peer_address(NodeId node, const std::string& address, NamedBy named_by);
  void switch_peer_address(NodeId node, const std::string& address);  // From now on the node is called at this address.
  bool has_recorded_address(NodeId node) const;  // Whether the system range has a peer address for the node.
  void save_and_apply_peer_hints();
  void save_peers_file();
  PeerHint& find_or_add_peer_hint(NodeId node);

  // cluster_join_lives.cc
  LifeFrame own_incarnation_frame(bool is_active_member) const;
  // Whether the reply is from another process that claims to be this node.
  bool is_duplicate_of_this_node(const LifeReplyFrame& reply) const;
  void ask_peers_before_rejoin(const std::set<std::string>& addresses);
  void rejoin_unless_stale_or_duplicate(const ReturnCheck& check);
  void save_identity_and_fail_fatally(const Error& why, Incarnation newer_incarnation_seen);
  void serve_incarnation_query(const LifeFrame& frame, Transport::CallDone done);
  bool record_incarnation(const LifeFrame& frame);
  void announce_incarnation();
  void record_heartbeat_incarnations();

  BootstrapCheck& bootstrap_check_;
  PlannerDriver& planner_;
  const std::unique_ptr<LinkDriver>& links_;
  const std::function<Result<void>()> adopt_identity_;
  uint64_t life_ = 0;            // A random number that tells this process from every other one.
  std::vector<PeerHint> peers_;  // The contents of the file PEERS, sorted by node. Peers are called at these addresses.
  bool move_unsaved_ = false;    // The file PEERS still has the former address of a peer.
  // The peers that probe_and_switch_peer_address() is checking, each with the address that it tries.
  std::set<std::pair<NodeId, std::string>> looking_;
  Instant check_addresses_at_ = 0;
  std::map<NodeId, Announced> announced_;
  Instant announce_at_ = 0;     // The addresses are not announced again before this time.
  uint64_t announcements_ = 0;  // This counter chooses the member that gets the next announcement.
  // The addresses that were logged already, so that each is logged once.
  std::set<std::string> announced_to_, strangers_;
  std::string wrong_address_;  // The last logged complaint about this node's own peer address.
  bool refused_as_removed_ = false;
  bool addresses_accepted_ = false;  // A member has answered that this node's addresses are recorded.
  std::string announce_to_;          // The address to which the last answer has referred this node, or empty.
  std::set<NodeId> told_;            // The peers that have been told of this run of the process and of its address.
  Instant tell_at_ = 0;
  bool names_cluster_port_ = false;                // The cluster has asked for this node's port for cluster clients.
  std::map<size_t, Instant> log_join_failure_at_;  // For each address of --join, when it may be logged again.
  Instant takes_name_until_ = 0;                   // See name_to_announce().
  Instant record_level_at_ = 0;
  bool taking_part_ = false;
  bool copy_settled_ = false;
  // The addresses of new nodes that did not answer, and when each was last called.
  std::map<std::string, Instant> unanswered_;
};

}  // namespace cairn::server
