// All users of a cluster: the row `u` of the system range (docs/internals/formats/system-range.md). Pure.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "base/types.h"
#include "server/commands/acl/user.h"

namespace cairn::server::acl {

// Users are immutable, and copies of a table share them. The message of an error is the text of its reply.
class UserTable {
 public:
  static constexpr size_t kBytesMax = 1U << 20;  // The limit on the row that stores the whole table.
  static constexpr size_t kNameBytesMax = 1024;
  using Pointer = std::shared_ptr<const User>;
  using Users = std::map<std::string, Pointer, std::less<>>;

  UserTable();  // A new table has only the user `default`, and the version 0.
  // An empty row is a new table. What cannot be read allows nothing.
  // Users whose bytes are the same in `known` are shared with it, so only changed users are parsed.
  static UserTable decode(std::string_view row, const UserTable* known = nullptr);
  std::string encode() const;

  uint64_t version() const { return version_; }
  const Users& users() const { return users_; }
  Pointer find(std::string_view name) const;  // Null: there is no such user.
  const Pointer& default_user() const { return default_; }

  // To change the row, call next_version(), then any of the functions that change users, and then encode().
  void next_version() { ++version_; }
  // `editor` is the role of the caller: only an admin may change a user who has a role. After an error nothing has
  // changed.
  Result<void> set_user(std::string_view name, Argv rules, Role editor);
  Result<bool> delete_user(std::string_view name, Role editor);  // False: there was no such user.
  void put(User user);

  // Keeps the `db=` rules tied to keyspaces, whose database numbers can be reused. The table notes which keyspace has
  // each named number, and removes the numbers of deleted keyspaces from all rules. Returns false if nothing has
  // changed.
  // A keyspace that was converted lives on in its entry of `successors`.
  bool revoke_deleted_databases(const std::map<uint32_t, KeyspaceId>& by_number,
                                const std::map<KeyspaceId, KeyspaceId>& successors = {});

 private:
  void revoke_database_from_all_users(uint32_t number);

  uint64_t version_ = 0;
  Users users_;
  Pointer default_;
  std::map<uint32_t, KeyspaceId> keyspaces_;
};

}  // namespace cairn::server::acl
