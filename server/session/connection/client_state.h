// What a connection knows of its client: who it is, and what it has chosen.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/listener_kind.h"
#include "base/types.h"
#include "server/commands/consistency.h"
#include "server/session/connection/transaction.h"

namespace cairn::server {
namespace acl {
struct User;
}

namespace rdb {
struct Dialect;
}

// What REPLCONF has chosen for SYNC.
struct ExportOptions {
  bool only_file = false, takes_end_mark = false, lossy = false;
  bool only_functions = false;
  // The RDB dialect that `cairnd export` has asked for, or null. With a dialect the file is sent in frames.
  const rdb::Dialect* dialect = nullptr;
};

// Who the client is. AccessGuard keeps this current.
struct Login {
  std::shared_ptr<const acl::User> user;  // This is the user `default` until the client has authenticated.
  uint64_t generation = 0;                // The Users::generation() of the table from which `user` is taken.
  bool restricted = false;                // The user lacks some rights, so each command must be checked.
  // The login was made under a table of users that may have been outdated, and must be confirmed.
  bool provisional = false;
  std::string password_hash;     // Empty if the client has given no password.
  std::string certificate_name;  // Empty if the client has no certificate that logs it in.
};

// Thread safety: none; part of its session.
struct ClientState {
  uint64_t id = 0;
  std::string peer_address;   // "host:port" of the client
  std::string local_address;  // "host:port" that it connected to
  bool tls = false;
  bool sentinel_port = false;  // The client has connected to the port where the node is only a sentinel.
  bool internal_port = false;  // The client has connected to one of the ports `client.internal_*`.

  int proto = 2;
  Selection selected;
  uint64_t known_switches = 0;  // KeyspaceChoices::switches as of the connection's last command.
  Login login;
  bool authenticated = false;
  bool of_node = false;  // The session does the node's own work. Its user is in no table, and it is never redirected.
  // KEYS, SCAN, RANDOMKEY, DBSIZE and FLUSHDB cover the selected keyspace alone, without following its prefix rules.
  // Restores and the admin API need that, because they deal with each keyspace by itself.
  bool sees_one_keyspace = false;
  // If this is not 0, the session belongs to this import or restore, and its writes run only while their keyspace is
  // still assigned to it.
  uint64_t import = 0;
  bool closing = false;  // The connection ends after the replies so far. Nothing more is read.
  bool killed = false;   // The connection ends now, whatever is unsent.
  std::string name;
  std::string library_name, library_version;
  bool read_only = false;  // After READONLY, followers may answer the client's reads.
  Consistency reads = Consistency::kDefault, writes = Consistency::kDefault;  // CAIRN.CONSISTENCY sets these.
  bool orders_only_keys = false;                                              // CAIRN.CONSISTENCY ORDER KEY
  bool no_evict = false, no_touch = false;
  bool replies_off = false;  // CLIENT REPLY OFF
  bool skip_next = false;    // CLIENT REPLY SKIP was the last command
  bool subscribed = false, monitor = false;
  ExportOptions file;
  Transaction transaction;

  // What is known about whether this is a cluster client. cluster_client_detector.h has the rules.
  bool cluster_port = false;    // The client has connected to the cluster port.
  bool cluster_client = false;  // The client may be told MOVED.
  bool asked_for_map = false;
  // The client names a library that has asked for the slot map, but does not go by the map itself.
  bool plain_client = false;

  ListenerKind listener_kind() const { return {.tls = tls, .internal = internal_port}; }
  bool listens() const { return subscribed || monitor; }
  std::string_view host() const { return std::string_view(peer_address).substr(0, peer_address.rfind(':')); }
};

}  // namespace cairn::server
