// The secrets that a node generates if its configuration has none, so that a password for clients closes its other
// ports too: the files DATA/admin-token and DATA/peer-secret (docs/internals/formats/users.md).
#pragma once

#include <string>

#include "config/node_config.h"
#include "server/cluster/state/generated_secret.h"
#include "server/cluster/wire/node_facts.h"
#include "server/daemon/private_file.h"
#include "server/net/peer_secrets.h"

namespace cairn::server {

class NodeAdmin;
class Users;

std::string random_secret();
// The command line sends a token only to the port in the second line of its file, so no other server can ask for it.
std::string token_file_text(const std::string& token, const std::string& listen_address);

// Thread safety: on the range loop.
class NodeSecrets {
 public:
  // Reads the files, and writes nothing. `config` is the node's present configuration, and outlives this.
  explicit NodeSecrets(const config::NodeConfig& config);

  const std::string& admin_token() const { return admin_token_; }  // Empty if admin.token is set.
  std::string admin_token_file() const { return token_file_.path(); }

  // Follows the other nodes and the users, and writes the files. Requires: the node has locked its data directory.
  void follow(const NodeAdmin& node, const PeerSecrets& peer_secrets);
  void admit_previous_release() { secret_.admit_previous_release(); }  // The node's data is from such a release.
  // False: the node has recently started or learned of a member, and the members are about to pass the secret on.
  bool is_settled() const { return quiet_rounds_ >= kQuietRounds; }
  void give_to(PeerSecrets& peer_secrets, const Users& users) const;
  void add_to(ConfigFacts& facts) const;

 private:
  static constexpr int kQuietRounds = 100;

  const config::NodeConfig& config_;
  PrivateFile token_file_, secret_file_;
  std::string admin_token_;
  const std::string fresh_secret_;
  GeneratedSecret secret_;
  SecretFacts facts_;
  bool has_told_of_lost_file_ = false;
  int quiet_rounds_ = 0;  // The calls of follow() since `facts_` has changed.
};

}  // namespace cairn::server
