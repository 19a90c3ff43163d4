// How a node becomes a member, how it comes back, how it tells the others where it is reached, and what it answers to
// those that ask for any of it.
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
#include "server/cluster/duties/node_part.h"
#include "server/cluster/state/identity.h"
#include "server/cluster/wire/peer_frames.h"
#include "server/cluster/wire/transport.h"

namespace cairn::server {

class BootstrapCheck;
class LinkDriver;
class PlannerDriver;
struct AdviceFacts;
struct NodeRecord;

std::string removed_text(NodeId node);  // what a node says that is a member no more

class Joining : NodePart {
 public:
  // `adopt_identity` runs once, when the node begins to take part. It makes `links`.
  Joining(const NodePart& part, BootstrapCheck& founding, PlannerDriver& planner,
          const std::unique_ptr<LinkDriver>& links, std::function<Result<void>()> adopt_identity)
      : NodePart(part),
        founding_(founding),
        planner_(planner),
        links_(links),
        adopt_identity_(std::move(adopt_identity)) {}

  Result<void> load();       // what the last life knew; kInvalidArgument: the directory was refused for good
  Result<void> bootstrap();  // this node begins a cluster
  void ask(size_t attempt);  // of options.join, one after the other, until one has answered
  // A member was started again. It takes part once it is clear that no other process is this node, and that the
  // directory is no older copy: nobody is told anything before.
  Result<void> come_back();
  void announce();      // every turn of the clock: what the others have to know of this node
  void update_peers();  // what the links and the transport know of addresses
  void serve(std::string_view request, Transport::CallDone done);
  // Who answers at an address? nullopt: nobody in time, or nobody who understands the question.
  static constexpr Duration kAnswerLimit = kSecond;  // This is the patience where silence is no hindrance.
  void who_is_at(const std::string& address, std::function<void(std::optional<LifeReplyFrame>)> done,
                 Duration patience = kAnswerLimit);
  void add_address_facts(AdviceFacts& facts) const;

 private:
  struct InDoubtQuery;
  enum class NamedBy : uint8_t { kItself, kOthers };  // who has named the address of a peer
  // Where a member says that it is, while its record has another address or none.
  struct Announced {
    std::string recorded;  // void once the record is another one
    NodeAddresses addresses;
  };

  // joining.cc
  void answered(Result<std::string> reply, size_t attempt);
  void tell_of_wrong_address(const Error& answer);
  Result<void> take_part();
  NodeAddresses own_addresses() const;  // those that the level of the cluster can record
  void announce_addresses();
  bool hears_the_cluster() const;
  void admit(NodeRecord record, Transport::CallDone done);
  std::string acceptance(NodeId node) const;
  void record_level();
  void settle_copy();
  void note_unanswered(const std::string& address);
  void claim_copy();  // as the leader of group 0 of a restored copy: its rows get the new cluster and addresses
  void serve_join(const JoinFrame& frame, Transport::CallDone done);
  void serve_move(const JoinFrame& frame, const NodeRecord& known, Transport::CallDone done);
  void answer_join(const JoinFrame& frame, Transport::CallDone done, bool called_back = false);
  void call_back(const JoinFrame& frame, Transport::CallDone done);
  // The answer to a node at whose address `there`, another one, has answered.
  Result<std::string> address_taken(const JoinFrame& frame, const LifeReplyFrame& there) const;
  std::string ask_other() const;

  // joining_addresses.cc
  void learn(const JoinReplyFrame& answer);
  void check_addresses();  // It looks at each recorded address that is not the one in use.
  void look_for(NodeId node, const std::string& address, NamedBy named_by);
  void follow(NodeId node, const std::string& address);  // the node is called there from now on
  bool recorded(NodeId node) const;                      // there is an address of it in the system range
  void found_peers();
  void save_hints();
  PeerHint& hint(NodeId node);

  // joining_lives.cc
  LifeFrame own_life(bool takes_part) const;
  bool is_this_node(const LifeReplyFrame& reply) const;  // another process that is this node, too
  void inquire(const std::string& address, const std::shared_ptr<InDoubtQuery>& inquiry);
  void decide(const InDoubtQuery& inquiry);
  void refuse_start(const Error& why, Incarnation outlived);
  void serve_life(const LifeFrame& frame, Transport::CallDone done);
  bool note_life(const LifeFrame& frame);
  void tell_life();
  void note_lives();

  BootstrapCheck& founding_;
  PlannerDriver& planner_;
  const std::unique_ptr<LinkDriver>& links_;
  const std::function<Result<void>()> adopt_identity_;
  uint64_t life_ = 0;                                 // of this process
  std::vector<PeerHint> peers_;                       // as PEERS has them, by node; their addresses are those in use
  bool move_unsaved_ = false;                         // PEERS still has the former address of a peer
  std::set<std::pair<NodeId, std::string>> looking_;  // peers, and where they are asked for just now
  Instant check_addresses_at_ = 0;
  std::map<NodeId, Announced> announced_;
  Instant announce_at_ = 0;                         // not again before
  uint64_t announcements_ = 0;                      // chooses whom to tell
  std::set<std::string> announced_to_, strangers_;  // addresses that the log has named
  std::string wrong_address_;                       // what the log has said of the own address
  bool addresses_accepted_ = false;                 // a member has answered that they are recorded
  std::string announce_to_;                         // whom the last answer named; empty: none
  std::set<NodeId> told_;                           // know this life and its address
  Instant tell_at_ = 0;
  bool names_level_ = false, names_cluster_port_ = false;  // in requests to join
  bool names_tls_port_ = true;                             // until an older build has not understood that
  Instant record_level_at_ = 0;
  bool taking_part_ = false;
  bool copy_settled_ = false;
  std::map<std::string, Instant> unanswered_;  // addresses of new nodes, and when each was last called in vain
};

}  // namespace cairn::server
