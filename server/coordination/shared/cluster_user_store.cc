#include "server/coordination/shared/cluster_user_store.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "base/plant.h"
#include "server/call/outcome.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/acl/user_table.h"
#include "server/commands/key_access.h"
#include "server/resp/messages.h"
#include "server/session/hub.h"

namespace cairn::server {
namespace {
constexpr Duration kLeaseTick = 100 * kMillisecond;
constexpr Duration kStaleAfter = kSecond;
constexpr Duration kLoginConfirmedWithin = 2 * kSecond;
constexpr Duration kLeaseKeptFor = 60 * kSecond;  // The lease is renewed for this long after the last command.
}  // namespace

ClusterUserStore::ClusterUserStore(const DataPlanePart& part, SystemRowStore& shared, SessionHub& hub)
    : DataPlanePart(part), shared_(shared), hub_(hub) {
  hub.users.store = this;
  hub.users.starts = node_.options.asks_for_users;
  shared.followed = [this] { reload_users_from_directory(); };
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
  if (table.revoke_deleted_databases(by_number_)) revoke_deleted_database_rules();
  if (hub_.users.loaded()) note_if_cluster_closes(table);
  hub_.users.adopt(std::make_shared<const acl::UserTable>(std::move(table)));
  loop_.run_later([this] { hub_.follow_users(); });
}

void ClusterUserStore::note_if_cluster_closes(const acl::UserTable& next) {
  const acl::AccessSettings before{*hub_.users.table(), hub_.users.locks}, after{next, hub_.users.locks};
  if (acl::begins_to_require_login(after, before)) closing_ = {};
  if (!acl::begins_to_require_login(before, after)) return;
  closing_ = {.version = next.version(), .peers = {}};
  for (const auto& [id, record] : node_.directory.nodes()) {
    if (id != node_.identity.node) closing_.peers.push_back(id);
  }
}

bool ClusterUserStore::may_have_open_peer() const {
  return std::ranges::any_of(closing_.peers, [this](NodeId peer) {
    const auto reported = node_.users_versions.find(peer);
    return node_.directory.nodes().contains(peer) &&
           (reported == node_.users_versions.end() || reported->second < closing_.version);
  });
}

// Every node attempts this update, and only one of them changes the row.
void ClusterUserStore::revoke_deleted_database_rules() {
  if (std::exchange(mending_, true)) return;
  const auto done = [this](std::string_view reply) {
    loop_.run_after(reply.starts_with('-') ? kStaleAfter : 0, [this] {
      mending_ = false;
      if (acl::UserTable::decode(shared_.value(ClusterWideValues::Name::kUsers)).revoke_deleted_databases(by_number_))
        revoke_deleted_database_rules();
    });
  };
  loop_.run_later([this, done] { edit_user_table([](acl::UserTable&) { return Result<void>(); }, done, {}); });
}

void ClusterUserStore::edit_user_table(Edit edit, ReplyDone done, const acl::Intent& intent) {
  if (node_.level() == 0) return done("-CLUSTERDOWN this node is not a member of its cluster yet\r\n");
  if (node_.level() < kUsersLevel) return done(error_reply(needs_level("a change of users", kUsersLevel)));
  const auto closes = std::make_shared<bool>(false);
  const auto change = [this, edit = std::move(edit), intent, closes](std::string_view present) -> Result<std::string> {
    const acl::UserTable before = acl::UserTable::decode(present, hub_.users.table().get());
    acl::UserTable table = before;
    table.next_version();
    const std::string unchanged = table.encode();
    table.revoke_deleted_databases(hub_.keyspaces.by_number);
    if (const Result<void> edited = edit(table); !edited) return edited.error();
    table.revoke_deleted_databases(hub_.keyspaces.by_number);
    const acl::NodeLocks& locks = hub_.users.locks;
    if (const auto judged = acl::check_access_change({before, locks}, {table, locks}, intent); !judged)
      return Error{judged.error().code, "ERR " + judged.error().message};
    std::string next = table.encode();
    // A client repeats the closing change after an error. That changes nothing, and must not get a better reply.
    *closes = *closes || acl::begins_to_require_login({before, locks}, {table, locks}) ||
              (next == unchanged && may_have_open_peer());
    if (next.size() > std::max(acl::UserTable::kBytesMax, present.size())) {
      return Error{ErrorCode::kInvalidArgument, "ERR all users together may have " +
                                                    std::to_string(acl::UserTable::kBytesMax) +
                                                    " bytes; nothing was changed"};
    }
    return next == unchanged ? std::string(present) : std::move(next);
  };
  shared_.change(ClusterWideValues::Name::kUsers, change,
                 [this, closes, done = std::move(done)](std::string_view reply) {
                   if (!*closes || reply.starts_with('-')) return done(reply);
                   reply_when_all_nodes_require_login({node_.identity.node}, loop_.now() + kLoginConfirmedWithin, done);
                 });
}

// An isolated node keeps serving by the rules that it knows, and cannot learn that the cluster now requires a login. So
// OK would promise a protection that does not exist. The change stays, because it protects the other nodes.
void ClusterUserStore::reply_when_all_nodes_require_login(std::set<NodeId> confirmed, Instant deadline,
                                                          ReplyDone done) {
  shared_.collect_confirmations([=, this](const std::vector<NodeId>& nodes) mutable {
    confirmed.insert(nodes.begin(), nodes.end());
    std::vector<uint64_t> open;
    for (const auto& [id, record] : node_.directory.nodes()) {
      if (!confirmed.contains(id) && record.membership != Membership::kLost) open.push_back(id.value);
    }
    std::erase_if(closing_.peers, [&](NodeId peer) { return confirmed.contains(peer); });
    if (open.empty()) return done("+OK\r\n");
    if (loop_.now() < deadline) return reply_when_all_nodes_require_login(confirmed, deadline, done);
    done(error_reply(fmt::format(
        "{}, but node {} has not confirmed it. If such a node is running, it still admits everybody: restore its link, "
        "or stop it",
        kLoginUnconfirmed, fmt::join(open, ", "))));
  });
}

bool ClusterUserStore::try_renew_lease() {
  if (shared_.check_freshness_and_renew_lease() != ClusterWideValues::Currency::kCurrent) return false;
  if (behind_ || !hub_.users.loaded()) shared_.reload_settings_from_directory();
  if (!hub_.users.loaded()) return false;
  hub_.users.note_confirmed(loop_.now());
  unanswered_ = 0;
  stale_ = hub_.users.starts = false;
  return true;
}

UserStore::Standing ClusterUserStore::user_table_freshness() {
  if (CAIRN_PLANTED("users-without-lease")) return Standing::kCurrent;
  try_renew_lease();
  used_at_ = loop_.now();
  if (!std::exchange(ticking_, true)) loop_.run_after(kLeaseTick, [this] { renew_lease_or_mark_stale(); });
  if (has_lease() && hub_.users.loaded()) return Standing::kCurrent;
  if (!stale_) return Standing::kAsking;
  if (!is_user_table_outdated()) return Standing::kStale;
  return unanswered_ < node_.options.wait_for_leader ? Standing::kOverdue : Standing::kOutdated;
}

// A node that has never had the directory waits as long as a command waits for a leader. Under acl.max_staleness even
// an idle node renews its lease, or the limit would count from its last command.
void ClusterUserStore::renew_lease_or_mark_stale() {
  ticking_ =
      hub_.users.has_staleness_limit() || (hub_.users.in_doubt() && (stale_ || loop_.now() < used_at_ + kLeaseKeptFor));
  if (!ticking_) return;
  loop_.run_after(kLeaseTick, [this] { renew_lease_or_mark_stale(); });
  if (try_renew_lease() || (stale_ && unanswered_ >= node_.options.wait_for_leader)) return;
  unanswered_ += kLeaseTick;
  stale_ = unanswered_ >= (knows_directory_ ? kStaleAfter : node_.options.wait_for_leader);
  if (stale_) hub_.resume_postponed();
}

// A node without users and without acl.max_staleness asks for no lease. If it is cut off from the system range's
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

bool ClusterUserStore::is_user_table_outdated() const {
  return !knows_directory_ || !hub_.users.loaded() || has_peer_with_newer_users() ||
         hub_.users.exceeds_staleness_limit(loop_.now());
}

UsersFacts ClusterUserStore::version_and_staleness() const {
  return {hub_.users.table()->version(), stale_ && hub_.users.stored()};
}

}  // namespace cairn::server
