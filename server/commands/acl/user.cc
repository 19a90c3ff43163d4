#include "server/commands/acl/user.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <ranges>

#include "base/ascii.h"
#include "base/codec.h"
#include "server/commands/acl/secrets.h"

namespace cairn::server::acl {
namespace {
constexpr auto kRoleNames = std::to_array<std::string_view>({"none", "viewer", "operator", "admin"});
constexpr size_t kQuotedRuleMax = 1024;

Result<Selector> parse_selector(std::string_view rules, RuleSource source) {
  Selector selector;
  for (const auto part : std::views::split(rules, ' ')) {
    if (part.empty()) continue;
    if (const Result<void> applied = selector.apply_rule({part.begin(), part.end()}, source); !applied)
      return applied.error();
  }
  return selector;
}

std::string_view truncate_rule_for_error(std::string_view rule) {
  return rule.substr(0, std::min(rule.find('\0'), kQuotedRuleMax));
}
}  // namespace

std::string_view to_string(Role role) { return kRoleNames.at(static_cast<size_t>(role)); }

std::optional<Role> parse_role(std::string_view name) {
  const auto* found = std::ranges::find(kRoleNames, name);
  return found == kRoleNames.end() ? std::nullopt : std::optional(static_cast<Role>(found - kRoleNames.begin()));
}

std::string encode_selectors(Selectors selectors) {
  std::string out;
  for (const Selector& selector : selectors) put_bytes(out, join_with_spaces(selector.to_rule_strings()));
  return out;
}

std::vector<Selector> decode_selectors(std::string_view bytes) {
  std::vector<Selector> all;
  for (Decoder in(bytes); in.ok() && !in.at_end();)
    all.push_back(parse_selector(in.bytes(), RuleSource::kStored).value_or(Selector()));
  if (all.empty()) all.emplace_back();
  return all;
}

User User::make_initial_default_user() {
  User user{.name = std::string(kDefaultName), .enabled = true, .no_password = true, .node_passwords = true};
  user.selectors.front() = *parse_selector("~* &* +@all", RuleSource::kClient);
  return user;
}

Result<void> User::apply_setuser_rules(Argv rules) {
  Words whole;  // a selector may come in several words
  std::optional<std::string_view> opening;
  for (const std::string_view rule : rules) {
    opening ? whole.back().append(" ").append(rule) : whole.emplace_back(rule);
    if (!opening && rule.starts_with('(')) opening = rule;
    if (rule.ends_with(')')) opening.reset();
  }
  if (opening)
    return rule_error(
        fmt::format("ERR Unmatched parenthesis in acl selector starting at '{}'.", truncate_rule_for_error(*opening)));
  for (const std::string& rule : whole) {
    if (const Result<void> applied = apply_single_rule(rule); !applied)
      return rule_error(fmt::format("ERR Error in ACL SETUSER modifier '{}': {}", truncate_rule_for_error(rule),
                                    applied.error().message));
  }
  return {};
}

Result<void> User::apply_single_rule(std::string_view rule) {
  if (rule.empty()) return {};
  if (std::string_view("><#!").contains(rule.front())) return add_or_remove_password(rule);
  if (rule.starts_with('(')) return add_selector(rule.substr(1, rule.size() - 2));
  const std::string word = ascii_lower(rule);
  if (word == "on" || word == "off") {
    enabled = word == "on";
  } else if (word == "nopass" || word == "resetpass") {
    no_password = word == "nopass";
    node_passwords = false;
    password_hashes.clear();
  } else if (word == "sanitize-payload" || word == "skip-sanitize-payload") {
    payload_flag = word;
  } else if (word == "clearselectors") {
    selectors.resize(1);
  } else if (word == "reset") {
    *this = {.name = name, .born = born, .payload_flag = "sanitize-payload", .role = role, .tokens = tokens};
  } else {
    return selectors.front().apply_rule(rule, RuleSource::kClient);
  }
  return {};
}

Result<void> User::add_or_remove_password(std::string_view rule) {
  const bool adds = rule.front() == '>' || rule.front() == '#', clear = rule.front() == '>' || rule.front() == '<';
  const std::string hash = clear ? sha256_hex_of_secret(rule.substr(1)) : std::string(rule.substr(1));
  if (hash.size() != 64 || hash.find_first_not_of("0123456789abcdef") != std::string::npos)
    return rule_error(
        "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters");
  if (!adds) {
    if (std::erase(password_hashes, hash) != 0) return {};
    return rule_error(node_passwords ? "The password you are trying to remove from the user does not exist, or is "
                                       "`requirepass`, which resetpass removes"
                                     : "The password you are trying to remove from the user does not exist");
  }
  no_password = false;
  if (std::ranges::count(password_hashes, hash) != 0) return {};
  if (password_hashes.size() == kPasswordsMax) return rule_error(fmt::format("more than {} passwords", kPasswordsMax));
  password_hashes.push_back(hash);
  return {};
}

Result<void> User::add_selector(std::string_view rules) {
  if (selectors.size() > kSelectorsMax) return rule_error(fmt::format("more than {} selectors", kSelectorsMax));
  CAIRN_TRY(Selector selector, parse_selector(rules, RuleSource::kClient));
  selectors.push_back(std::move(selector));
  return {};
}

bool User::accepts_any_password(NodePasswords node) const {
  return no_password && (!node_passwords || node.first.empty());
}

bool User::accepts_password_hash(std::string_view password_hash, NodePasswords node) const {
  bool right = accepts_any_password(node);
  for (const std::string& hash : all_password_hashes(node))
    right = constant_time_hash_equals(hash, password_hash) || right;
  return right && enabled;
}

bool User::may_read(std::string_view key, bool in_all_databases) const {
  return std::ranges::any_of(selectors, [&](const Selector& selector) {
    return (!in_all_databases || !selector.databases()) && selector.allows_key(key, kReads);
  });
}

bool User::may_subscribe_to(std::string_view channel, bool is_pattern) const {
  return std::ranges::any_of(selectors, [&](const Selector& one) { return one.allows_channel(channel, is_pattern); });
}

Words User::acl_flag_names(NodePasswords node) const {
  Words all{enabled ? "on" : "off"};
  if (accepts_any_password(node)) all.emplace_back("nopass");
  if (!payload_flag.empty()) all.push_back(payload_flag);
  return all;
}

Words User::all_password_hashes(NodePasswords node) const {
  Words all;
  for (const std::string_view password : {node.first, node.second}) {
    if (node_passwords && !password.empty()) all.push_back(sha256_hex_of_secret(password));
  }
  for (const std::string& hash : password_hashes) {
    if (!node_passwords || std::ranges::count(all, hash) == 0) all.push_back(hash);
  }
  return all;
}

Words User::to_rule_strings(NodePasswords node) const {
  Words all = acl_flag_names(node);
  for (const std::string& hash : all_password_hashes(node)) all.push_back("#" + hash);
  std::ranges::move(selectors.front().to_rule_strings(), std::back_inserter(all));
  for (const Selector& selector : Selectors(selectors).subspan(1))
    all.push_back("(" + join_with_spaces(selector.to_rule_strings()) + ")");
  return all;
}

}  // namespace cairn::server::acl
