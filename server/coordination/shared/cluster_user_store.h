// The users of the cluster as a shared row, and what this node does while it cannot tell that its copy is current.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "server/cluster/wire/node_facts.h"
#include "server/coordination/shared/system_row_store.h"
#include "server/session/users/users.h"

namespace cairn::server {

struct OpenNodes;

// Checking permissions needs the lease of SystemRowStore, which a node renews while it has clients. Commands must not
// stop when the system range is down, so after a second without an answer the node continues with its stale table.
// Thread safety: on the range loop.
class ClusterUserStore final : DataPlanePart, public UserStore {
 public:
  ClusterUserStore(const DataPlanePart& part, SystemRowStore& shared, SessionHub& hub);

  Standing user_table_freshness() override;
  Standing freshness_for_change() override;
  bool has_lease() const override { return shared_.has_lease(); }
  bool is_only_too_old() const override;
  void edit_user_table(Edit edit, ReplyDone done, const acl::Intent& intent) override;

  UsersFacts version_and_staleness() const;
  void note_version_of_peer(uint64_t version);
  // Whether the node refuses its clients, because a peer has newer users and the system range does not answer.
  bool has_missed_a_change() const { return stale_ && has_peer_with_newer_users(); }

 private:
  void reload_users_from_directory();
  void revoke_deleted_database_rules();
  Result<acl::UserTable> edited_user_table(const acl::UserTable& before, const Edit& edit,
                                           const acl::Intent& intent) const;
  OpenNodes open_nodes() const;  // Omits the nodes that are no members any more.
  void record_all_nodes_as_open(uint64_t users_version, ReplyDone done);
  void record_confirmations(std::set<NodeId> confirmed, uint64_t users_version, ReplyDone done);
  void doubt_logins_if_late();
  void confirm_own_users();
  void reply_when_nodes_require_login(OpenNodes open, Instant deadline, ReplyDone done);
  bool try_renew_lease();  // True: this node holds a lease which guarantees that its copy of the cluster's metadata is
                           // current.
  void renew_lease_or_mark_stale();
  bool may_have_newest_users() const;
  bool has_peer_with_newer_users() const;

  SystemRowStore& shared_;
  SessionHub& hub_;
  uint64_t row_hash_ = 0;                     // The hash of the row from which the user table was made.
  std::map<uint32_t, KeyspaceId> by_number_;  // The keyspaces for which the user table was made.
  bool behind_ = false;  // The node has started with a newer user table than its copy of the cluster's metadata has.
  bool knows_directory_ = false, mending_ = false, ticking_ = false, stale_ = false;
  bool change_waits_ = false;  // A change of users or settings needs the lease, even in a cluster without logins.
  // For how long the system range has not answered. It grows by ticks, so a pause of the process does not count.
  Duration unanswered_ = 0;
  Instant used_at_ = 0;
  uint64_t late_for_version_ = 0;  // The last closing change that this node has learned of too late.
  bool confirming_ = false;        // This node is removing itself from the OpenNodes.
};

}  // namespace cairn::server
