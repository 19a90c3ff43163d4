#include "server/coordination/shared/cluster_user_store.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "base/plant.h"
#include "server/call/outcome.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/acl/user_table.h"
#include "server/commands/key_access.h"
#include "server/coordination/shared/open_nodes.h"
#include "server/resp/error_texts.h"
#include "server/resp/messages.h"
#include "server/session/hub.h"
#include "server/session/session.h"

namespace cairn::server {
namespace {
constexpr Duration kLeaseTick = 100 * kMillisecond;
constexpr Duration kStaleAfter = kSecond;
constexpr Duration kLoginConfirmedWithin = 2 * kSecond;
// The node that has made the closing change first waits twice for the lease of each dead node.
constexpr Duration kConfirmationsRecordedWithin = 6 * kSecond;
constexpr Duration kLeaseKeptFor = 60 * kSecond;  // The lease is renewed for this long after the last command.

// A node that the operator has declared lost is left out, because it will never confirm anything.
std::vector<NodeId> members_that_may_run(const Directory& directory) {
  std::vector<NodeId> members;
  for (const auto& [id, record] : directory.nodes()) {
    if (record.membership != Membership::kLost) members.push_back(id);
  }
  return members;
}

// A password or token in this node's file does not protect the others. One that has not reported any may have none.
acl::NodeLocks weakest_locks_of_members(const NodeState& node, acl::NodeLocks locks) {
  for (const NodeId id : members_that_may_run(node.directory)) {
    if (id == node.identity.node) continue;
    const auto reported = node.peer_locks.find(id);
    const NodeState::PeerLocks peer = reported != node.peer_locks.end() ? reported->second : NodeState::PeerLocks();
    if (!peer.clients_need_login) locks.requirepass.clear();
    locks.admin_token = locks.admin_token && peer.has_admin_token;
  }
  return locks;
}

// After an error, a client sends the change that closes the cluster again, perhaps with another password. That must not
// get a better reply.
bool may_repeat_closing_change(const acl::UserTable& before, const acl::UserTable& after) {
  const auto has_role_and_new_password = [&](const auto& entry) {
    const acl::UserTable::Pointer old = before.find(entry.first);
    return old != nullptr && old->role != acl::Role::kNone && old->password_hashes != entry.second->password_hashes;
  };
  if (std::ranges::any_of(after.users(), has_role_and_new_password)) return true;
  if (acl::lets_anybody_do_everything(after, /*node_has_password=*/false))
    return after.version() == before.version() && acl::has_user_with_admin_api_role(after);
  return after.version() == before.version() || after.default_user() != before.default_user();
}
}  // namespace

ClusterUserStore::ClusterUserStore(const DataPlanePart& part, SystemRowStore& shared, SessionHub& hub)
    : DataPlanePart(part), shared_(shared), hub_(hub) {
  hub.users.store = this;
  hub.users.set_staleness_limit(hub.settings.users_staleness_max);
  hub.users.starts = node_.options.asks_for_users;
  shared.add_follower([this] {
    reload_users_from_directory();
    doubt_logins_if_late();
    confirm_own_users();
  });
}

void ClusterUserStore::reload_users_from_directory() {
  if (!std::exchange(knows_directory_, true)) {
    stale_ = false;
    unanswered_ = 0;
    // The node loads its users without waiting for a client, so that it has them if it is cut off later.
    if (!hub_.users.loaded() || hub_.users.has_staleness_limit()) loop_.run_later([this] { user_table_freshness(); });
  }
  // The directory of a node that joins or replays its log may be of a time before the users were created.
  if (!hub_.users.loaded() && !has_lease()) return;
  const Directory::Shared& row = node_.directory.shared(static_cast<char>(ClusterWideValues::Name::kUsers));
  const bool same = row.hash == row_hash_ && (row.bytes.empty() || by_number_ == hub_.keyspaces.by_number);
  behind_ = behind_ || (row.bytes.empty() && hub_.users.stored());
  if (same && hub_.users.loaded() && !(behind_ && has_lease())) return;
  row_hash_ = row.hash;
  by_number_ = hub_.keyspaces.by_number;
  acl::UserTable table = acl::UserTable::decode(row.bytes, hub_.users.table().get());
  behind_ = table.version() < hub_.users.table()->version() && !has_lease();
  if (behind_) return;
  if (table.revoke_deleted_databases(by_number_, hub_.keyspaces.successors)) revoke_deleted_database_rules();
  hub_.users.adopt(std::make_shared<const acl::UserTable>(std::move(table)));
  loop_.run_later([this] {
    hub_.follow_users();
    if (hub_.users.has_staleness_limit()) user_table_freshness();  // The first users begin the lease.
  });
}

// Every node attempts this update, and only one of them changes the row.
void ClusterUserStore::revoke_deleted_database_rules() {
  if (std::exchange(mending_, true)) return;
  const auto done = [this](std::string_view reply) {
    loop_.run_after(reply.starts_with('-') ? kStaleAfter : 0, [this] {
      mending_ = false;
      if (acl::UserTable::decode(shared_.value(ClusterWideValues::Name::kUsers))
              .revoke_deleted_databases(by_number_, hub_.keyspaces.successors))
        revoke_deleted_database_rules();
    });
  };
  loop_.run_later([this, done] { edit_user_table([](acl::UserTable&) { return Result<void>(); }, done, {}); });
}

// If the edit changes nothing, the result keeps the version of `before`.
Result<acl::UserTable> ClusterUserStore::edited_user_table(const acl::UserTable& before, const Edit& edit,
                                                           const acl::Intent& intent) const {
  acl::UserTable table = before;
  table.next_version();
  const std::string unchanged = table.encode();
  table.revoke_deleted_databases(hub_.keyspaces.by_number, hub_.keyspaces.successors);
  CAIRN_TRY_VOID(edit(table));
  table.revoke_deleted_databases(hub_.keyspaces.by_number, hub_.keyspaces.successors);
  const acl::NodeLocks& locks = hub_.users.locks;
  if (const auto judged = acl::check_access_change({before, locks}, {table, locks}, intent); !judged)
    return Error{judged.error().code, "ERR " + judged.error().message};
  const std::string next = table.encode();
  if (next.size() > std::max(acl::UserTable::kBytesMax, unchanged.size())) {
    return Error{
        ErrorCode::kInvalidArgument,
        fmt::format("ERR all users together may have {} bytes; nothing was changed", acl::UserTable::kBytesMax)};
  }
  return next == unchanged ? before : table;
}

void ClusterUserStore::edit_user_table(Edit edit, ReplyDone done, const acl::Intent& intent) {
  if (!node_.is_member()) return done(error_reply(kNotMemberYet));
  struct Attempt {
    OpenNodes open;  // The nodes that have to confirm before the reply may be OK.
    bool must_record_first = false;
  };
  const auto attempt = std::make_shared<Attempt>();
  const auto change = [this, edit, intent, attempt](std::string_view present) -> Result<std::string> {
    const acl::UserTable before = acl::UserTable::decode(present, hub_.users.table().get());
    CAIRN_TRY(const acl::UserTable table, edited_user_table(before, edit, intent));
    const OpenNodes recorded = open_nodes();
    const acl::NodeLocks weakest = weakest_locks_of_members(node_, hub_.users.locks);
    if (acl::begins_to_require_login({before, weakest}, {table, weakest})) {
      attempt->open = {table.version(), members_that_may_run(node_.directory)};
      attempt->must_record_first = recorded != attempt->open;
      if (attempt->must_record_first) return Error{ErrorCode::kUnavailable, "ERR the open nodes are not recorded"};
    } else if (!recorded.nodes.empty() && recorded.users_version <= before.version() &&
               may_repeat_closing_change(before, table)) {
      attempt->open = recorded;
    }
    return table.version() == before.version() ? std::string(present) : table.encode();
  };
  shared_.change(ClusterWideValues::Name::kUsers, change, [=, this](std::string_view reply) {
    if (attempt->must_record_first) {
      return record_all_nodes_as_open(attempt->open.users_version, [=, this](std::string_view recorded) {
        recorded.starts_with('-') ? done(recorded) : edit_user_table(edit, done, intent);
      });
    }
    if (attempt->open.nodes.empty() || reply.starts_with('-')) return done(reply);
    reply_when_nodes_require_login(attempt->open, loop_.now() + kLoginConfirmedWithin, done);
  });
}

OpenNodes ClusterUserStore::open_nodes() const {
  OpenNodes open = OpenNodes::decode(shared_.value(ClusterWideValues::Name::kOpenNodes));
  if (open.nodes.empty()) return open;
  const std::vector<NodeId> members = members_that_may_run(node_.directory);
  std::erase_if(open.nodes, [&](NodeId node) { return !std::ranges::binary_search(members, node); });
  return open;
}

void ClusterUserStore::record_all_nodes_as_open(uint64_t users_version, ReplyDone done) {
  const auto change = [this, users_version](std::string_view present) -> Result<std::string> {
    if (OpenNodes::decode(present).users_version > users_version) return std::string(present);
    return OpenNodes{users_version, members_that_may_run(node_.directory)}.encode();
  };
  shared_.change(ClusterWideValues::Name::kOpenNodes, change, std::move(done));
}

void ClusterUserStore::record_confirmations(std::set<NodeId> confirmed, uint64_t users_version, ReplyDone done) {
  const auto change = [confirmed = std::move(confirmed), users_version](std::string_view row) -> Result<std::string> {
    OpenNodes open = OpenNodes::decode(row);
    open.confirm(confirmed, users_version);
    return row.empty() ? std::string() : open.encode();
  };
  shared_.change(ClusterWideValues::Name::kOpenNodes, change, std::move(done));
}

// A node without logins holds no lease, so it cannot tell when it has missed the closing change. But it is late if
// others have confirmed that change before it. Strangers may have connected meanwhile, and would stay logged in.
void ClusterUserStore::doubt_logins_if_late() {
  const OpenNodes open = open_nodes();
  if (!open.contains(node_.identity.node) || hub_.users.table()->version() < open.users_version) return;
  if (open.nodes == members_that_may_run(node_.directory) || late_for_version_ == open.users_version) return;
  late_for_version_ = open.users_version;
  for (Session* session : hub_.in_order()) session->login().doubt_login();
  loop_.run_later([this] { hub_.follow_users(); });
}

// A node that was away during the closing change confirms it by itself. It first leaves time for the node that made the
// change, which records all other confirmations in one write. If a healthy node got ahead of that write, the other
// healthy ones would take themselves for late.
void ClusterUserStore::confirm_own_users() {
  const auto is_due = [this] {
    const OpenNodes open = open_nodes();
    return open.contains(node_.identity.node) && hub_.users.table()->version() >= open.users_version;
  };
  if (confirming_ || !is_due()) return;
  confirming_ = true;
  const bool is_late = late_for_version_ == open_nodes().users_version;
  loop_.run_after(is_late ? kLoginConfirmedWithin : kConfirmationsRecordedWithin, [this, is_due] {
    confirming_ = is_due();
    if (!confirming_) return;
    record_confirmations({node_.identity.node}, hub_.users.table()->version(), [this](std::string_view /*reply*/) {
      confirming_ = false;
      confirm_own_users();
    });
  });
}

// An isolated node keeps serving by the rules that it knows, and cannot learn that the cluster now requires a login. So
// OK would promise a protection that does not exist. The change stays, because it protects the other nodes.
void ClusterUserStore::reply_when_nodes_require_login(OpenNodes open, Instant deadline, ReplyDone done) {
  shared_.collect_confirmations([=, this](const std::vector<NodeId>& nodes) mutable {
    std::set<NodeId> confirmed(nodes.begin(), nodes.end());
    if (hub_.users.table()->version() >= open.users_version) confirmed.insert(node_.identity.node);
    open.confirm(confirmed, open.users_version);
    record_confirmations(confirmed, open.users_version, [=, this](std::string_view /*reply*/) {
      if (open.nodes.empty()) return done("+OK\r\n");
      if (loop_.now() < deadline) return reply_when_nodes_require_login(open, deadline, done);
      std::vector<uint64_t> ids;
      std::ranges::transform(open.nodes, std::back_inserter(ids), &NodeId::value);
      done(error_reply(fmt::format(
          "{}, but node {} has not confirmed it. If such a node is running, it may still admit everybody: restore its "
          "link, or stop it and remove it from the cluster",
          kLoginUnconfirmed, fmt::join(ids, ", "))));
    });
  });
}

bool ClusterUserStore::try_renew_lease() {
  if (shared_.check_freshness_and_renew_lease() != ClusterWideValues::Currency::kCurrent) return false;
  if (behind_ || !hub_.users.loaded()) shared_.reload_settings_from_directory();
  if (!hub_.users.loaded()) return false;
  hub_.users.note_confirmed(loop_.now());
  if (stale_) loop_.run_later([this] { hub_.follow_users(); });  // This confirms the logins of the outage.
  unanswered_ = 0;
  stale_ = change_waits_ = hub_.users.starts = false;
  return true;
}

UserStore::Standing ClusterUserStore::user_table_freshness() {
  if (CAIRN_PLANTED("users-without-lease")) return Standing::kCurrent;
  try_renew_lease();
  used_at_ = loop_.now();
  if (!std::exchange(ticking_, true)) loop_.run_after(kLeaseTick, [this] { renew_lease_or_mark_stale(); });
  if (has_lease() && hub_.users.loaded()) return Standing::kCurrent;
  if (!stale_) return Standing::kAsking;
  if (may_have_newest_users() && !is_only_too_old()) return Standing::kStale;
  return unanswered_ < node_.options.wait_for_leader ? Standing::kOverdue : Standing::kOutdated;
}

UserStore::Standing ClusterUserStore::freshness_for_change() {
  const Standing standing = user_table_freshness();
  change_waits_ = standing != Standing::kCurrent;
  if (standing != Standing::kStale) return standing;
  return unanswered_ < node_.options.wait_for_leader ? Standing::kOverdue : Standing::kOutdated;
}

// A node that has never had the directory waits as long as a command waits for a leader. Under acl.max_staleness even
// an idle node renews its lease, or the limit would count from its last command.
void ClusterUserStore::renew_lease_or_mark_stale() {
  ticking_ = hub_.users.has_staleness_limit() || change_waits_ ||
             (hub_.users.in_doubt() && (stale_ || loop_.now() < used_at_ + kLeaseKeptFor));
  if (!ticking_) return;
  loop_.run_after(kLeaseTick, [this] { renew_lease_or_mark_stale(); });
  if (try_renew_lease() || (stale_ && unanswered_ >= node_.options.wait_for_leader)) return;
  unanswered_ += kLeaseTick;
  stale_ = unanswered_ >= (knows_directory_ ? kStaleAfter : node_.options.wait_for_leader);
  if (stale_) hub_.resume_postponed();
}

// A node without logins asks for no lease. If it is cut off from the system range's
// leader, only the reports of its peers can tell it that the first users were created.
void ClusterUserStore::note_version_of_peer(uint64_t version) {
  if (version == 0 || hub_.users.stored() || !hub_.users.loaded()) return;
  hub_.users.mark_first_users_missed();
  loop_.run_later([this] { user_table_freshness(); });
}

bool ClusterUserStore::has_peer_with_newer_users() const {
  return std::ranges::any_of(node_.users_versions, [&](const auto& peer) {
    return peer.second > hub_.users.table()->version() && node_.directory.nodes().contains(peer.first);
  });
}

bool ClusterUserStore::may_have_newest_users() const {
  return knows_directory_ && hub_.users.loaded() && !has_peer_with_newer_users();
}

bool ClusterUserStore::is_only_too_old() const {
  return may_have_newest_users() && hub_.users.exceeds_staleness_limit(loop_.now());
}

UsersFacts ClusterUserStore::version_and_staleness() const {
  return {hub_.users.table()->version(), stale_ && hub_.users.stored()};
}

}  // namespace cairn::server
