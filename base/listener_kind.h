// The kind of listener through which a client has come. It decides which addresses of the nodes the client is told.
#pragma once

#include <array>

namespace cairn {

struct ListenerKind {
  bool tls = false;
  bool internal = false;  // One of the ports `client.internal_*`, for clients in the network of the nodes.
  friend bool operator==(const ListenerKind&, const ListenerKind&) = default;
};

inline constexpr std::array<ListenerKind, 4> kListenerKinds{
    {{false, false}, {true, false}, {false, true}, {true, true}}};

}  // namespace cairn
