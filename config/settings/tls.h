// What the configuration decides about TLS.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

namespace cairn::config {

// The steps by which a running cluster changes over. Two nodes understand each other if they are one step apart at
// most.
enum class PeerTls : uint8_t {
  kOff,
  kAccept,   // takes both kinds, dials plain
  kDial,     // takes both kinds, dials TLS
  kRequire,  // only TLS
};
inline constexpr std::array<std::string_view, 4> kPeerTlsNames = {"off", "accept", "dial", "require"};
inline std::string_view name_of(PeerTls step) { return kPeerTlsNames[static_cast<size_t>(step)]; }

enum class AdminTls : uint8_t { kOff, kAccept, kRequire };
enum class TlsAuth : uint8_t { kNo, kOptional, kRequired };  // whether the other side shows a certificate

struct TlsFiles {
  std::string cert, key, ca;  // empty: not named
  friend bool operator==(const TlsFiles&, const TlsFiles&) = default;
};

struct TlsSettings {
  std::string dir;
  TlsFiles all;                  // before those of `dir`
  TlsFiles client, peer, admin;  // before those of `all`
  TlsAuth client_auth = TlsAuth::kNo;
  bool client_user_is_cn = false;
  PeerTls peer_step = PeerTls::kOff;
  std::string peer_names;
  AdminTls admin_mode = AdminTls::kOff;
  bool admin_user_is_cn = true;
};

}  // namespace cairn::config
