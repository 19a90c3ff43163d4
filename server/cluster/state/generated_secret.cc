#include "server/cluster/state/generated_secret.h"

#include <algorithm>
#include <sstream>

#include "server/commands/acl/secrets.h"

namespace cairn::server {
namespace {

constexpr std::string_view kSecretRequired = "required", kSecretOptional = "optional";

std::string id_of_secret(std::string_view secret) {
  constexpr size_t kDigits = 16;
  return secret.empty() ? "" : acl::sha256_hex_of_secret(secret).substr(0, kDigits);
}

}  // namespace

GeneratedSecret GeneratedSecret::of_new_node(bool has_password) {
  GeneratedSecret state;
  state.is_required_ = has_password;
  return state;
}

GeneratedSecret GeneratedSecret::decode(std::string_view text) {
  GeneratedSecret state;
  std::istringstream lines{std::string(text)};
  std::string word;
  std::getline(lines, state.secret_);
  lines >> word;
  state.is_required_ = word != kSecretOptional;
  for (uint64_t holder = 0; lines >> holder;) state.holders_.insert(NodeId{holder});
  return state;
}

std::string GeneratedSecret::encode() const {
  std::string text = secret_ + "\n";
  text += is_required_ ? kSecretRequired : kSecretOptional;
  for (const NodeId holder : holders_) text += " " + std::to_string(holder.value);
  return text + "\n";
}

// Only the first member generates a secret, and only when it knows that no other one has any. If it is removed just
// then, there can still be two, and all nodes take the lower one.
void GeneratedSecret::adopt_from(const SecretView& view) {
  for (const auto& [node, report] : view.reports) {
    if (report.secret.empty() || (!secret_.empty() && report.secret >= secret_)) continue;
    secret_ = report.secret;
    holders_.clear();
  }
  const auto has_none = [&](NodeId member) {
    const auto report = view.reports.find(member);
    return member == view.self || (report != view.reports.end() && report->second.id.empty());
  };
  if (secret_.empty() && view.may_generate && view.self == *view.members.begin() &&
      std::ranges::all_of(view.members, has_none))
    secret_ = view.fresh;
}

void GeneratedSecret::follow(const SecretView& view) {
  if (view.self.value != 0 && !view.is_level_high_enough) return admit_previous_release();
  if (view.is_protected == false) is_required_ = false;
  if (!view.members.contains(view.self)) return;
  adopt_from(view);
  if (!secret_.empty()) {
    const std::string id = id_of_secret(secret_);
    for (const auto& [node, report] : view.reports) {
      if (report.id == id) holders_.insert(report.holders.begin(), report.holders.end());
    }
    holders_.insert(view.self);
    // A member that has lost its file needs the secret again.
    std::erase_if(holders_, [&](NodeId holder) {
      const auto report = view.reports.find(holder);
      return !view.members.contains(holder) || (report != view.reports.end() && report->second.id != id);
    });
  }
  if (view.is_protected == true && holders_ == view.members) is_required_ = true;
}

SecretFacts GeneratedSecret::facts(const std::set<NodeId>& members) const {
  return {id_of_secret(secret_), {holders_.begin(), holders_.end()}, holders_ == members ? "" : secret_};
}

std::vector<std::string> GeneratedSecret::accepted(const std::vector<std::string>& passwords) const {
  std::vector<std::string> all;
  if (!is_required_) all.emplace_back();
  // The prefix keeps a password from being mistaken for a configured peer.secret.
  for (const std::string& password : passwords) all.push_back("requirepass " + password);
  if (!secret_.empty()) all.push_back(secret_);
  return all;
}

}  // namespace cairn::server
