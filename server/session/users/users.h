// The users as one node knows them, and what it notes of them.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "base/metrics.h"
#include "base/result.h"
#include "server/call/peers.h"
#include "server/commands/acl/access_change.h"
#include "server/session/users/denial_log.h"

namespace cairn::server {
namespace acl {
struct User;
}  // namespace acl

// One line of the audit log. It never has a value or a secret. Its views are valid only during the call that gets it.
struct AuditEvent {
  std::string_view action;  // "login", "denial" and so on
  std::string_view user, address;
  std::string_view object;  // What the action was about. It may be empty.
  std::string_view result;  // "ok", or the reason for a refusal.
};

// A node's access to the table of users that the system range stores. Thread safety: on the range loop.
class UserStore {
 public:
  // How current this node's table of users is.
  enum class Standing : uint8_t {
    kCurrent,  // The table has every change that was acknowledged.
    // The node is asking the system range. SessionHub::resume_postponed() is called when that is over.
    kAsking,
    kStale,  // The system range does not answer, and the node continues with its table.
    // The system range does not answer, and the table must not be used: it is not loaded, another node has a newer
    // one, or acl.max_staleness is over. Commands wait as with kAsking, for up to cluster.wait_for_leader.
    kOverdue,
    kOutdated,  // That wait is over too, so commands are refused.
  };
  // An Edit changes the present table, and may be called several times. The message of its error is the client's reply.
  using Edit = std::function<Result<void>(acl::UserTable&)>;

  virtual ~UserStore() = default;
  virtual Standing user_table_freshness() = 0;
  // The same, but never kStale. It is for a change that outlasts the command, which a deleted user must not make.
  virtual Standing freshness_for_change() = 0;
  // Whether the table is known to be current. Unlike user_table_freshness(), this never asks the system range.
  virtual bool has_lease() const = 0;
  // Whether nothing but acl.max_staleness speaks against the table.
  virtual bool is_only_too_old() const = 0;
  // Applies all of the edit or nothing. `done` gets an error, or +OK once no node begins a command under the earlier
  // table. The edited table must pass acl::check_access_change().
  virtual void edit_user_table(Edit edit, ReplyDone done, const acl::Intent& intent = {}) = 0;
};

// This node's copy of the table of users, with its log and counters of denials. A change replaces the whole table, so
// another thread may keep one that it has got. Thread safety: on the range loop.
class Users {
 public:
  using Table = std::shared_ptr<const acl::UserTable>;

  Users();
  const Table& table() const { return table_; }
  uint64_t generation() const { return generation_; }  // Counts the tables that this node has had, from 1.
  void adopt(Table table);
  // Another node has users, and this one has none. Its table counts as not loaded until the next adopt().
  void mark_first_users_missed();

  // acl.max_staleness applies only if there is a login to revoke: a stored user, or this node's `requirepass`, which
  // `locks` must have before this call. The limit 0 means none.
  void set_staleness_limit(Duration limit) {
    staleness_limit_ = limit;
    has_node_password_ = !locks.requirepass.empty();
  }
  bool has_staleness_limit() const {
    return (stored() || has_node_password_.load(std::memory_order_relaxed)) &&
           staleness_limit_.load(std::memory_order_relaxed) != 0;
  }
  void note_confirmed(Instant now) { confirmed_at_.store(now, std::memory_order_relaxed); }
  // A table that was not confirmed since the node started may be of any age. Thread safety: any thread.
  bool exceeds_staleness_limit(Instant now) const;

  // Whether commands must ask the UserStore first. It is false if the cluster was known to have no logins.
  bool in_doubt() const { return stored() || starts || missed_ || has_node_password_.load(std::memory_order_relaxed); }
  bool stored() const { return stored_.load(std::memory_order_relaxed); }
  // False: the table is only the built-in one, which lets everybody in, and the cluster may have users. A node that
  // starts adopts a table only from its own file, or once the system range has confirmed it.
  bool loaded() const { return (generation_ > 1 || !starts) && !missed_; }
  // The node has started, and the system range has not told it yet whether there are users.
  bool starts = false;

  acl::NodeLocks locks;                          // These follow from this node's present configuration.
  UserStore* store = nullptr;                    // Null while the node loads its data.
  std::function<void(const Table&)> changed;     // If set, it gets each new table, or null for an unknown one.
  std::function<void(const AuditEvent&)> audit;  // If set, this writes a line of the audit log.
  DenialLog log;
  Counter denials, failed_logins;

 private:
  Table table_;
  uint64_t generation_ = 1;
  bool missed_ = false;
  std::atomic<bool> stored_ = false, has_node_password_ = false;
  std::atomic<Duration> staleness_limit_ = 0;
  std::atomic<Instant> confirmed_at_ = 0;  // When the table was last known to be current. 0: never.
};

}  // namespace cairn::server
