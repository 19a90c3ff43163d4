#include "server/daemon/node_secrets.h"

#include <openssl/rand.h>

#include <algorithm>
#include <array>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "base/text.h"
#include "server/commands/acl/user_table.h"
#include "server/commands/rows/level.h"
#include "server/http/http_guard.h"
#include "server/node/node_admin.h"
#include "server/observe/logging.h"
#include "server/session/users/users.h"

namespace cairn::server {
namespace {

constexpr size_t kSecretBytes = 32;

std::string read_secret_file(PrivateFile& file, const std::string& data_dir) {
  std::string text = file.read();
  if (text.empty() && has_identity_file(data_dir))
    log_line(LogLevel::kInfo, file.path() + " is missing or empty, and will be written anew");
  return text;
}

}  // namespace

std::string random_secret() {
  std::array<unsigned char, kSecretBytes> bytes{};
  const bool is_random = RAND_bytes(bytes.data(), bytes.size()) == 1;
  CAIRN_ASSERT_MSG(is_random, "the system gives random bytes");
  return to_hex(bytes);
}

std::string token_file_text(const std::string& token, const std::string& listen_address) {
  return token + "\nport " + listen_address.substr(listen_address.rfind(':') + 1) + "\n";
}

NodeSecrets::NodeSecrets(const config::NodeConfig& config)
    : config_(config),
      token_file_(config.data_dir, kGeneratedTokenFile),
      secret_file_(config.data_dir, "peer-secret"),
      fresh_secret_(random_secret()),
      secret_(GeneratedSecret::decode(read_secret_file(secret_file_, config.data_dir))) {
  if (!has_identity_file(config.data_dir)) secret_ = GeneratedSecret::of_new_node(!config.node.requirepass.empty());
  if (!config.admin_token.empty()) return;
  const std::string text = read_secret_file(token_file_, config.data_dir);
  admin_token_ = text.find('\n') == 2 * kSecretBytes ? text.substr(0, 2 * kSecretBytes) : random_secret();
}

void NodeSecrets::follow(const NodeAdmin& node, const PeerSecrets& peer_secrets) {
  if (!admin_token_.empty()) token_file_.keep(token_file_text(admin_token_, config_.admin_listen));

  SecretView view{.self = node.identity().node,
                  .is_level_high_enough = node.cluster_level() >= kGeneratedSecretLevel,
                  .may_generate = config_.peer_secret.empty(),
                  .fresh = fresh_secret_};
  for (const auto& [id, record] : node.directory().nodes()) {
    if (record.membership != Membership::kLost) view.members.insert(id);
  }
  for (auto& [id, facts] : reported_configs(node)) {
    if (id != view.self) view.reports.emplace(id, std::move(facts.generated));
  }
  if (const Users& users = node.users(); users.loaded() || !config_.node.requirepass.empty())
    view.is_protected = !acl::lets_anybody_do_everything(*users.table(), !config_.node.requirepass.empty());
  if (view.self.value == 0 && peer_secrets.generated().has_met_previous_release) secret_.admit_previous_release();
  secret_.follow(view);
  const bool is_locked_out = view.self.value != 0 && config_.peer_secret.empty() && config_.node.requirepass.empty() &&
                             secret_.is_required() && !secret_.has_secret();
  if (is_locked_out && !std::exchange(has_told_of_lost_file_, true)) {
    log_line(LogLevel::kError,
             secret_file_.path() +
                 " has no secret, so the other nodes may refuse this one. Copy that file from a member, and restart");
  }
  // A node that cannot write the file still follows the others, but they must not count on it after a restart.
  SecretFacts facts = secret_file_.keep(secret_.encode()) ? secret_.facts(view.members) : facts_;
  quiet_rounds_ = facts == facts_ ? std::min(quiet_rounds_ + 1, kQuietRounds) : 0;
  facts_ = std::move(facts);
}

void NodeSecrets::give_to(PeerSecrets& peer_secrets, const Users& users) const {
  peer_secrets.generated().is_in_use = config_.peer_secret.empty();
  peer_secrets.generated().asks_previous_release = config_.peer_secret.empty() && secret_.is_required();
  if (!config_.peer_secret.empty()) return peer_secrets.set(config_.peer_secret, config_.peer_secret_second);
  // A peer has all rights. So a password admits one only if it gives a client all rights too, or nothing else can yet.
  const acl::User& usual = *users.table()->default_user();
  std::vector<std::string> passwords;
  if ((users.loaded() && usual.enabled && usual.node_passwords && usual.unrestricted()) || !secret_.has_secret()) {
    for (const std::string& password : {config_.node.requirepass, config_.sessions.second_password}) {
      if (!password.empty()) passwords.push_back(password);
    }
  }
  std::vector<std::string> accepted = secret_.accepted(passwords);
  if (accepted.empty()) accepted.push_back(fresh_secret_);  // No other node knows it.
  peer_secrets.set_all(std::move(accepted));
}

void NodeSecrets::add_to(ConfigFacts& facts) const {
  facts.peers_need_secret = secret_.is_required() || !config_.peer_secret.empty();
  facts.generated = facts_;
}

}  // namespace cairn::server
