// TLS settings.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

namespace cairn::config {

// The stages of enabling TLS between nodes without downtime. Two nodes can communicate if they are at most one stage
// apart.
enum class PeerTls : uint8_t {
  kOff,
  kAccept,   // Accepts plaintext and TLS, and connects in plaintext.
  kDial,     // Accepts plaintext and TLS, and connects with TLS.
  kRequire,  // only TLS
};
inline constexpr std::array<std::string_view, 4> kPeerTlsNames = {"off", "accept", "dial", "require"};
inline std::string_view name_of(PeerTls step) { return kPeerTlsNames[static_cast<size_t>(step)]; }

enum class AdminTls : uint8_t { kOff, kAccept, kRequire };
enum class TlsAuth : uint8_t { kNo, kOptional, kRequired };  // whether the other side shows a certificate

struct TlsFiles {
  std::string cert, key, ca;  // File paths, which are empty if not configured.
  friend bool operator==(const TlsFiles&, const TlsFiles&) = default;
};

struct TlsSettings {
  std::string dir;
  TlsFiles all;                  // Overrides the files in `dir`.
  TlsFiles client, peer, admin;  // Each overrides `all` for one kind of port.
  TlsAuth client_auth = TlsAuth::kNo;
  bool client_user_is_cn = false;
  PeerTls peer_step = PeerTls::kOff;
  std::string peer_names;
  AdminTls admin_mode = AdminTls::kOff;
  bool admin_user_is_cn = true;
};

}  // namespace cairn::config
