#include "server/commands/acl/user_table.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/fields.h"

namespace cairn::server::acl {
namespace {
constexpr uint8_t kRowFormat = 1;

Result<void> check_role_may_edit_user(const UserTable::Pointer& user, Role editor) {
  if (user == nullptr || user->role == Role::kNone || editor == Role::kAdmin) return {};
  return Error{ErrorCode::kUnsupported,
               fmt::format("NOPERM the user '{}' has a role, so only an admin may change it", user->name)};
}
}  // namespace

void fields(auto& io, Token& token) { io(token.name, token.hash, token.expires_ms); }
void fields(auto& io, User& user) {
  io(user.name, user.born, as_bits<uint8_t>(user.enabled, user.no_password, user.node_passwords), as_fixed(user.role));
  io(user.payload_flag, user.encoded_selectors, user.password_hashes, user.tokens);
  if (!io.kReads) return;
  if (user.role > Role::kAdmin) user.role = Role::kNone;
  user.selectors = decode_selectors(user.encoded_selectors);
}

UserTable::UserTable() { put(User::make_initial_default_user()); }

UserTable UserTable::decode(std::string_view row, const UserTable* known) {
  UserTable table;
  if (row.empty()) return table;
  FieldReader reader{Decoder(row)};
  Decoder& in = reader.in;
  const bool readable = in.u8() == kRowFormat;
  table.version_ = std::max<uint64_t>(in.varint(), 1);
  table.put({std::string(kDefaultName)});
  UserTable closed = table;
  for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
    const auto number = static_cast<uint32_t>(in.varint());
    table.keyspaces_[number] = KeyspaceId{in.u32()};
  }
  while (readable && in.ok() && !in.at_end()) {
    // The encoding of a user says where it ends, so equal first bytes mean an equal user.
    const Pointer same = known != nullptr ? known->find(Decoder(in.rest()).bytes()) : nullptr;
    if (same == nullptr || !in.rest().starts_with(same->encoded)) {
      User user;
      reader(user);
      table.put(std::move(user));
      continue;
    }
    in.raw(same->encoded.size());
    table.users_.insert_or_assign(table.users_.end(), same->name, same);
    if (same->name == kDefaultName) table.default_ = same;
  }
  return readable && in.ok() ? std::move(table) : std::move(closed);
}

std::string UserTable::encode() const {
  std::string out;
  put_u8(out, kRowFormat);
  put_varint(out, version_);
  put_varint(out, keyspaces_.size());
  for (const auto& [number, keyspace] : keyspaces_) {
    put_varint(out, number);
    put_u32(out, keyspace.value);
  }
  for (const auto& [name, user] : users_) out += user->encoded;
  return out;
}

UserTable::Pointer UserTable::find(std::string_view name) const {
  const auto found = users_.find(name);
  return found == users_.end() ? nullptr : found->second;
}

void UserTable::put(User user) {
  user.encoded_selectors = encode_selectors(user.selectors);
  user.encoded = to_bytes(user);
  Pointer& place = users_[user.name];
  place = std::make_shared<const User>(std::move(user));
  if (place->name == kDefaultName) default_ = place;
}

Result<void> UserTable::set_user(std::string_view name, Argv rules, Role editor) {
  if (name.find_first_of({" \t\n\v\f\r\0", 7}) != std::string_view::npos)
    return rule_error("ERR Usernames can't contain spaces or null characters");
  if (name.size() > kNameBytesMax)
    return rule_error(fmt::format("ERR a user's name has {} bytes at most", kNameBytesMax));
  size_t bytes = rules.size();
  for (const std::string_view rule : rules) bytes += rule.size();
  if (bytes > kBytesMax) return rule_error(fmt::format("ERR the rules have more than {} bytes", kBytesMax));
  const Pointer before = find(name);
  if (const Result<void> allowed = check_role_may_edit_user(before, editor); !allowed) return allowed;
  User user = before != nullptr ? *before : User{std::string(name), version_};
  if (const Result<void> applied = user.apply_setuser_rules(rules); !applied) return applied;
  if (user.role != Role::kNone && user.no_password) return rule_error("ERR a user with a role cannot be nopass");
  put(std::move(user));
  return {};
}

Result<bool> UserTable::delete_user(std::string_view name, Role editor) {
  if (name == kDefaultName) return rule_error("ERR The 'default' user cannot be removed");
  if (const Result<void> allowed = check_role_may_edit_user(find(name), editor); !allowed) return allowed.error();
  return users_.erase(std::string(name)) != 0;
}

void UserTable::revoke_database_from_all_users(uint32_t number) {
  const auto names_it = [number](const Selector& one) { return one.databases() && one.allows_database(number); };
  for (const auto& [name, before] : users_) {
    if (std::ranges::none_of(before->selectors, names_it)) continue;
    User user = *before;
    for (Selector& selector : user.selectors) selector.remove_allowed_database(number);
    put(std::move(user));
  }
}

bool UserTable::revoke_deleted_databases(const std::map<uint32_t, KeyspaceId>& by_number,
                                         const std::map<KeyspaceId, KeyspaceId>& successors) {
  for (const auto& [number, keyspace] : keyspaces_) {
    const auto now = by_number.find(number);
    const KeyspaceId present = successors.contains(keyspace) ? successors.at(keyspace) : keyspace;
    if (now == by_number.end() || now->second != present) revoke_database_from_all_users(number);
  }
  std::map<uint32_t, KeyspaceId> named;
  for (const auto& [name, user] : users_) {
    for (const Selector& selector : user->selectors) {
      if (!selector.databases()) continue;
      for (const uint32_t number : *selector.databases()) {
        if (const auto found = by_number.find(number); found != by_number.end()) named.insert(*found);
      }
    }
  }
  const bool changed = named != keyspaces_;
  keyspaces_ = std::move(named);
  return changed;
}

}  // namespace cairn::server::acl
