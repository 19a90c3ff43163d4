#include "server/session/users/access_guard.h"

#include <algorithm>
#include <ranges>

#include "consensus/protocol.h"
#include "server/commands/acl/secrets.h"
#include "server/commands/acl/user_table.h"
#include "server/commands/keys.h"
#include "server/commands/search/definition.h"
#include "server/commands/trace.h"

namespace cairn::server {
namespace {

// Whether the node's table may lack a change that a client was told of.
bool may_be_outdated(const Users& users) {
  return users.store == nullptr || users.starts || (users.in_doubt() && !users.store->has_lease());
}

class ConnectionContext final : public acl::AccessContext {
 public:
  ConnectionContext(const KeyspaceChoices& keyspaces, const Selection& selection)
      : AccessContext(selection.number), keyspaces_(keyspaces), selection_(selection) {}

  uint32_t database_of(std::string_view key) const override {
    const KeyspaceId holder = keyspaces_.keyspace_of(selection_, key);
    return holder == selection_.keyspace ? selection_.number : keyspaces_.number_of(holder, UINT32_MAX);
  }

  bool is_also_in_database_zero(std::string_view key) const override {
    const DatabaseZero::Route* route = selection_.number == 0 ? keyspaces_.database_zero->route_of(key) : nullptr;
    return route != nullptr && route->is_confirmed;
  }

  std::vector<uint32_t> databases_of_rules() const override {
    std::vector<uint32_t> numbers;
    for (const KeyspaceChoices::Rule& rule : keyspaces_.rules) {
      if (!consensus::is_convergent(rule.to) && !is_also_in_database_zero(rule.prefix))
        numbers.push_back(database_of(rule.prefix));
    }
    for (const KeyspaceChoices::Rule& rule : keyspaces_.pending_rules) {
      const bool stays_in_database = selection_.number == 0 && rule.is_confirmed;
      if (keyspaces_.concerns(rule, selection_) && !consensus::is_convergent(rule.to) && !stays_in_database)
        numbers.push_back(keyspaces_.number_of(rule.to, UINT32_MAX));
    }
    return numbers;
  }

  acl::Words prefixes_of_rules() const override {
    return keyspaces_.rules | std::views::transform(&KeyspaceChoices::Rule::prefix) | std::ranges::to<acl::Words>();
  }

  bool knows_index(std::string_view name) const override {
    return keyspaces_.index_prefixes.contains({selection_.keyspace, std::string(name)});
  }

  acl::Words index_prefixes(const Invocation& command) const override {
    const std::string_view name = command.spec->name;
    acl::Words prefixes;
    const auto add = [&prefixes](const acl::Words& more) {
      if (more.empty()) prefixes.emplace_back();
      prefixes.insert(prefixes.end(), more.begin(), more.end());
    };
    const auto add_those_of = [&](std::string_view index) {
      const auto known = keyspaces_.index_prefixes.find({selection_.keyspace, std::string(index)});
      add(known != keyspaces_.index_prefixes.end() ? known->second : acl::Words());
    };
    if (name != "FT.CREATE") {
      add_those_of(acl::search_index_name_argument(name, command.argv));
    } else if (const auto index = search::parse_definition(command.argv)) {
      add(index->prefixes);
    }
    // FT.ALIASUPDATE takes the alias away from the index that has it.
    if (name == "FT.ALIASUPDATE" && knows_index(command.argv[1])) add_those_of(command.argv[1]);
    return prefixes;
  }

 private:
  const KeyspaceChoices& keyspaces_;
  const Selection& selection_;
};

}  // namespace

std::optional<acl::Denial> find_denial_in_keyspaces(const KeyspaceChoices& keyspaces,
                                                    std::span<const acl::Selector> selectors, const Invocation& command,
                                                    const Selection& selected) {
  return acl::find_command_acl_denial(selectors, command, ConnectionContext(keyspaces, selected));
}

void AccessGuard::switch_user(std::shared_ptr<const acl::User> user, bool authenticated) {
  Login& login = client_.login;
  login.user = std::move(user);
  login.generation = users_.generation();
  login.restricted = !login.user->unrestricted();
  client_.authenticated = authenticated;
}

void AccessGuard::begin() {
  Login& login = client_.login;
  const auto named = login.certificate_name.empty() ? nullptr : users_.table()->find(login.certificate_name);
  const auto& usual = users_.table()->default_user();
  named != nullptr && named->enabled ? switch_user(named, true)
                                     : switch_user(usual, usual->enabled && usual->accepts_any_password(passwords_));
  login.password_hash.clear();
  login.provisional = may_be_outdated(users_);
}

bool AccessGuard::log_in(std::string_view name, std::string_view password) {
  if (!log_in_with_hash(name, acl::sha256_hex_of_secret(password))) return false;
  client_.login.provisional = may_be_outdated(users_);
  return true;
}

bool AccessGuard::log_in_with_hash(std::string_view name, const std::string& password_hash) {
  const auto user = users_.table()->find(name);
  // An unknown user takes as long as `default`, so that the time does not tell which ones exist.
  if (!(user != nullptr ? user : users_.table()->default_user())->accepts_password_hash(password_hash, passwords_) ||
      user == nullptr)
    return false;
  switch_user(user, true);
  client_.login.password_hash = password_hash;
  return true;
}

bool AccessGuard::refresh_user_from_table() {
  const Login& login = client_.login;
  auto user = client_.of_node ? login.user : users_.table()->find(login.user->name);
  if (user == nullptr || user->born != login.user->born) return false;
  switch_user(std::move(user), client_.authenticated);
  return true;
}

void AccessGuard::recheck_provisional_login() {
  Login& login = client_.login;
  // Without stored users the passwords are the node's own, and were current.
  if (users_.stored() || login.user->name != acl::kDefaultName) {
    const std::string name = login.user->name, hash = login.password_hash;
    if (hash.empty() || !log_in_with_hash(name, hash)) begin();
  }
  login.provisional = may_be_outdated(users_);
}

std::optional<acl::Denial> AccessGuard::find_denial(const acl::User& user, const Invocation& command,
                                                    const Selection& selected) const {
  return find_denial_in_keyspaces(keyspaces_, user.selectors, command, selected);
}

std::optional<acl::Denial> AccessGuard::find_denial(const Invocation& command) const {
  const acl::User& user = *client_.login.user;
  const Transaction& transaction = client_.transaction;
  std::optional<acl::Denial> denial = find_denial(user, command, transaction.selected().value_or(client_.selected));
  if (denial || !transaction.open()) return denial;
  const Invocation inner = without_prefixes(command);
  if (inner.spec == nullptr || inner.spec->session != SessionCommand::kExec) return std::nullopt;
  std::vector<std::string_view> words;
  for (const QueuedCommand& queued : transaction.commands()) {
    if (!denial && read_words(queued.words, words))
      denial = find_denial(user, {queued.spec, queued.subcommand, words}, queued.selected);
  }
  return denial;
}

}  // namespace cairn::server
