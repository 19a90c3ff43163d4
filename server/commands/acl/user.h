// A user: its logins and its rights (docs/operating/security.md#users-and-acls). Pure.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/commands/acl/selector.h"

namespace cairn::server::acl {

inline constexpr std::string_view kDefaultName = "default";

// The roles of the admin API. Each may do what the ones before it may.
enum class Role : uint8_t { kNone, kViewer, kOperator, kAdmin };
std::string_view to_string(Role role);
std::optional<Role> parse_role(std::string_view name);

// `requirepass` and `requirepass_second` of one node. Empty: there is none.
struct NodePasswords {
  std::string_view first = {}, second = {};
};

// A bearer token of the admin API.
struct Token {
  std::string name, hash;   // `hash` is sha256_hex_of_secret() of the token.
  uint64_t expires_ms = 0;  // The Unix time at which the token expires. 0: never.
};

using Selectors = std::span<const Selector>;
// Encodes a user's permissions, which a script carries to the leader of its range. Selectors that cannot be decoded
// there allow nothing.
std::string encode_selectors(Selectors selectors);
std::vector<Selector> decode_selectors(std::string_view bytes);

struct User {
  static constexpr size_t kPasswordsMax = 1000, kSelectorsMax = 1000;

  std::string name;
  // The version of the table that created the user. It tells the user from a later one of the same name.
  uint64_t born = 0;
  bool enabled = false;
  bool no_password = false;
  bool node_passwords = false;  // The user is `default`, and accepts the `requirepass` passwords of each node.
  Words password_hashes = {};
  // Redis' flag about checking RESTORE payloads. It is only kept, because Cairn checks every payload.
  std::string payload_flag = {};
  std::vector<Selector> selectors = {Selector()};  // The root selector comes first.
  Role role = Role::kNone;                         // No ACL rule changes `role` or `tokens`.
  std::vector<Token> tokens = {};
  std::string encoded_selectors = {};  // The result of encode_selectors(). UserTable::put() sets it.
  std::string encoded = {};            // The user's part of the table's row. UserTable::put() sets it.

  static User make_initial_default_user();

  // The rules of ACL SETUSER. The message of an error is the text of its reply; some rules may have been applied.
  Result<void> apply_setuser_rules(Argv rules);

  bool accepts_any_password(NodePasswords node) const;  // Whether any password logs the user in.
  bool accepts_password_hash(std::string_view password_hash, NodePasswords node) const;
  bool unrestricted() const { return selectors.front().allows_all(); }
  bool may_read(std::string_view key, bool in_all_databases) const;
  bool may_subscribe_to(std::string_view channel, bool is_pattern) const;

  Words acl_flag_names(NodePasswords node) const;
  Words all_password_hashes(NodePasswords node) const;
  Words to_rule_strings(NodePasswords node) const;  // The rules that turn a new user into this one.

 private:
  Result<void> apply_single_rule(std::string_view rule);
  Result<void> add_or_remove_password(std::string_view rule);
  Result<void> add_selector(std::string_view rules);
};

}  // namespace cairn::server::acl
