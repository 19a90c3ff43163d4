// The TLS of one node as it is now: a context for each kind of connection, and the settings that go with them.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/metrics.h"
#include "base/result.h"
#include "config/settings/tls.h"
#include "server/call/log_level.h"

namespace cairn::server {

class TlsContext;

enum class TlsUse : uint8_t { kClient, kPeer, kAdmin };
inline constexpr std::array<TlsUse, 3> kTlsUses = {TlsUse::kClient, TlsUse::kPeer, TlsUse::kAdmin};
std::string_view name_of(TlsUse use);  // The name of the configuration section for this kind of connection.

// Returns the TLS files for one kind of connection. Its own configuration keys take precedence, then those under `tls`,
// then the files in tls.dir.
config::TlsFiles tls_files_of(const config::TlsSettings& settings, TlsUse use);

struct TlsExpiry {
  TlsUse use = TlsUse::kClient;
  bool authority = false;  // True for a certificate authority, false for the node's own certificate.
  std::string path;
  int64_t ends = 0;    // The expiry time, in seconds since 1970.
  int64_t left_s = 0;  // The seconds until expiry; negative if it has passed.

  static constexpr int64_t kSoon = int64_t{14} * 24 * 3600;
  bool is_soon() const { return left_s < kSoon; }
};

// Returns a warning for each file whose certificate expires soon.
std::vector<std::string> near_ends(const std::vector<TlsExpiry>& expiries);

// For people: why the certificates in use will fail with the next connection.
struct TlsFindings {
  std::vector<std::string> of_peers = {}, of_clients = {};
  std::vector<std::string> of_expired_peers = {};  // These refusals are the fault of the peer alone.
};

struct TlsMetrics {
  Counter reloads, failed_reloads;
  // The handshakes that this node has answered, by TlsUse.
  std::array<Counter, kTlsUses.size()> handshakes, failed_handshakes;

  void count(TlsUse use, bool good) { (good ? handshakes : failed_handshakes)[static_cast<size_t>(use)].add(); }
};

// Thread safety: any thread.
class NodeTls {
 public:
  using Log = std::function<void(LogLevel, std::string_view)>;
  explicit NodeTls(const Clock& clock) : clock_(clock) {}

  // Loads the certificate files for each kind of connection whose settings have changed. An error changes nothing.
  Result<void> configure(const config::TlsSettings& settings, bool serves_clients);
  // Reloads the certificate files whose content has changed. If the new files are bad, the old ones stay in use, and
  // that is logged once.
  void reload_changed_files(const Log& log);

  std::shared_ptr<const TlsContext> context(TlsUse use) const;  // Null: TLS is off for this kind of connection.
  std::shared_ptr<const TlsContext> dialling_context() const;   // null: peers are dialled plain
  config::TlsSettings settings() const;
  std::vector<TlsExpiry> expiries() const;
  // Whether the node's own certificate for this kind of connection has expired.
  bool has_own_certificate_expired(TlsUse use) const;
  std::vector<std::string> faults() const;  // Returns the errors of changed certificate files that could not be loaded.
  TlsMetrics& metrics() const { return metrics_; }

 private:
  struct Slot {
    std::shared_ptr<const TlsContext> context;
    std::string fault = {};
  };
  int64_t now() const { return static_cast<int64_t>(clock_.wall_ms() / 1000); }
  void reload_if_changed(TlsUse use, const Log& log);

  const Clock& clock_;
  mutable std::mutex mutex_;
  config::TlsSettings settings_;             // guarded by mutex_
  std::array<Slot, kTlsUses.size()> slots_;  // guarded by mutex_
  mutable TlsMetrics metrics_;
};

}  // namespace cairn::server
