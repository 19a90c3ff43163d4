// The addresses that a node advertises.
#pragma once

#include <string>

namespace cairn {

struct NodeAddresses {
  std::string peer, client, admin;  // "host:port" to advertise; `client` is empty if clients need TLS
  std::string tls = {};             // The address for TLS clients, or empty.
  const std::string& any_client() const { return client.empty() ? tls : client; }  // for people
  friend bool operator==(const NodeAddresses&, const NodeAddresses&) = default;
};
// Where clients in the network of the nodes reach a node's client port and cluster port. Both take the kinds of
// connection, with or without TLS, that the node's other ports take. Both are empty if it has no such ports.
struct InternalAddresses {
  std::string client = {}, cluster = {};
  friend bool operator==(const InternalAddresses&, const InternalAddresses&) = default;
};

}  // namespace cairn
