// The users as one node knows them, and what it notes of them.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "base/metrics.h"
#include "base/result.h"
#include "server/call/peers.h"
#include "server/commands/acl/doors.h"
#include "server/session/users/denial_log.h"

namespace cairn::server {
namespace acl {
struct User;
}  // namespace acl

// It never has a value or a secret. Its texts live for the call.
struct AuditEvent {
  std::string_view action;  // "login", "denial" and so on
  std::string_view user, address;
  std::string_view object;  // what it was about; may be empty
  std::string_view result;  // "ok", or why not
};

// The cluster's side of the users. Thread safety: on the range loop.
class UserStore {
 public:
  enum class Standing : uint8_t {
    kCurrent,   // The table has every change that was acknowledged.
    kAsking,    // SessionHub::resume_postponed() is called when that is over.
    kStale,     // Group 0 does not answer, and the node goes on with its table.
    kOutdated,  // The same, but another node has a newer table, or acl.max_staleness is over.
  };
  // It gets the present table, and may be called several times. The message of an error is the text of the reply.
  using Edit = std::function<Result<void>(acl::UserTable&)>;

  virtual ~UserStore() = default;
  virtual Standing standing() = 0;
  virtual bool has_lease() const = 0;  // It asks nobody.
  // All of the edit or nothing. `done` gets +OK when no node begins a command under the earlier table, or an error.
  // The result of every edit passes acl::judge_change().
  virtual void edit(Edit edit, ReplyDone done, const acl::Intent& intent = {}) = 0;
};

// Thread safety: on the range loop. A table never changes, so other threads may keep one.
class Users {
 public:
  using Table = std::shared_ptr<const acl::UserTable>;

  Users();
  const Table& table() const { return table_; }
  uint64_t generation() const { return generation_; }  // counts the tables of this node, from 1
  void adopt(Table table);

  // False: the cluster has no stored users, and commands need not ask the store.
  bool in_doubt() const { return stored_ || starts; }
  bool stored() const { return stored_; }
  bool starts = false;  // The node has started, and group 0 has not told it yet whether there are users.

  acl::NodeLocks locks;                          // of this node's present configuration
  UserStore* store = nullptr;                    // null: the node loads
  std::function<void(const Table&)> changed;     // may be null
  std::function<void(const AuditEvent&)> audit;  // may be null
  DenialLog log;
  Counter denials, failed_logins;

 private:
  Table table_;
  uint64_t generation_ = 1;
  bool stored_ = false;
};

}  // namespace cairn::server
