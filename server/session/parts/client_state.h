// What a connection knows of its client: who it is, and what it has chosen.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/types.h"
#include "server/commands/consistency.h"
#include "server/session/parts/transaction.h"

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
  const rdb::Dialect* dialect = nullptr;  // `cairnd export` names one, and gets the file in frames
};

// See users/guard.h.
struct Login {
  std::shared_ptr<const acl::User> user;  // `default` until the client has authenticated
  uint64_t generation = 0;                // of the table that has him
  bool restricted = false;                // he may not do everything
  bool provisional = false;               // the table may have been old
  std::string password_hash;              // empty: none was given
  std::string certificate_name;           // empty: the client has no certificate that logs it in
};

// Thread safety: none; part of its session.
struct ClientState {
  uint64_t id = 0;
  std::string peer_address;   // "host:port" of the client
  std::string local_address;  // "host:port" that it connected to
  bool tls = false;

  int proto = 2;
  Selection selected;
  Login login;
  bool authenticated = false;
  bool of_node = false;  // the node's own work: its user is in no table, and it is never redirected
  uint64_t import = 0;   // With `of_node`: its writes run only while their keyspace follows this import. 0: none
  bool closing = false;  // the connection ends behind the replies so far; nothing more is read
  bool killed = false;   // it ends now
  std::string name;
  std::string library_name, library_version;
  bool read_only = false;  // READONLY: followers may answer its reads
  Consistency reads = Consistency::kDefault, writes = Consistency::kDefault;  // CAIRN.CONSISTENCY
  bool no_evict = false, no_touch = false;
  bool replies_off = false;  // CLIENT REPLY OFF
  bool skip_next = false;    // CLIENT REPLY SKIP was the last command
  bool subscribed = false, monitor = false;
  ExportOptions file;
  Transaction transaction;

  // See cluster_clients.h.
  bool cluster_port = false;    // it has connected there
  bool cluster_client = false;  // may be told MOVED
  bool asked_for_map = false;
  bool plain_client = false;  // named a library that asked for the map, and does not go by it

  bool listens() const { return subscribed || monitor; }
  std::string_view host() const { return std::string_view(peer_address).substr(0, peer_address.rfind(':')); }
};

}  // namespace cairn::server
