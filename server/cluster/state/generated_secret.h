// The peer secret of nodes that have no `peer.secret`. Every cluster agrees on one while it is still open, so that all
// members have it when a password closes the peer port, even those that are down then. It travels in the health
// reports, and not in the system range, which backups copy. Pure.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"
#include "server/cluster/wire/node_facts.h"

namespace cairn::server {

struct SecretView {
  NodeId self;                                 // 0: the node has not joined.
  std::set<NodeId> members = {};               // Without those that were declared lost.
  std::map<NodeId, SecretFacts> reports = {};  // What other members have last reported.
  bool is_level_high_enough = false;           // False: some member may run a release that knows no such secret.
  std::optional<bool> is_protected = {};       // Clients need a login here. None: the users are not known.
  bool may_generate = false;                   // The node has no peer.secret.
  std::string fresh = {};                      // The secret to use if this node is the one that generates it.
};

// Invariant: a node stops admitting peers without a secret only when every member has stored the secret, or if it has
// never admitted them. So a password locks no member out.
class GeneratedSecret {
 public:
  // For a new data directory.
  static GeneratedSecret of_new_node(bool has_password);
  // The first line of the text is the secret, so it can serve as another node's secret file. If the text is missing or
  // damaged, the node admits no peer without a secret until it knows that it may.
  static GeneratedSecret decode(std::string_view text);
  std::string encode() const;

  // The caller must store the result durably before it reports facts().
  void follow(const SecretView& view);
  void admit_previous_release() { is_required_ = false; }
  SecretFacts facts(const std::set<NodeId>& members) const;
  bool is_required() const { return is_required_; }
  bool has_secret() const { return !secret_.empty(); }
  // What peers may prove, in the order in which this node tries it. The empty text admits everybody. A new node has no
  // secret yet, so one of `passwords` lets it in. Pass only those that give a client all rights.
  std::vector<std::string> accepted(const std::vector<std::string>& passwords) const;

 private:
  void adopt_from(const SecretView& view);

  std::string secret_;
  std::set<NodeId> holders_;
  bool is_required_ = false;
};

}  // namespace cairn::server
