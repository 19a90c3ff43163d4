// Where clients with TLS come in. Their handshakes run on a thread of their own, so that no loop that serves commands
// waits for one; that loop takes the connections when they are ready.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/result.h"
#include "base/types.h"
#include "server/tls/node_tls.h"
#include "server/tls/tls_stream.h"

namespace cairn::server {

// Where a client has connected. kClients stands for both the plain port and that for TLS.
enum class PortKind : uint8_t { kClients, kCluster, kSentinel, kInternal, kInternalCluster };

// A connection that is ready for commands. Its holder must close `fd`.
struct AcceptedConnection {
  int fd = -1;
  std::unique_ptr<TlsStream> tls;  // Null for a plain connection to a port that takes both kinds.
  std::string certificate_name = {};
  PortKind port = PortKind::kClients;
};

// Thread safety: any thread.
class TlsAcceptor {
 public:
  static constexpr Duration kLimit = 5 * kSecond;  // A handshake must end so long after its connection was made.

  TlsAcceptor(const NodeTls& tls, NodeTls::Log log);
  ~TlsAcceptor();

  // Call this once, before all else. Fails with kInUse if the address is taken.
  Result<void> listen(const std::string& address);
  void stop_accepting();
  // Takes a connection that has come to another port. With `may_be_plain` it counts as plain if its first byte is
  // not that of TLS, or if none comes in time.
  void add(int fd, PortKind port, bool may_be_plain);

  // Says how many more connections the node can have. A connection beyond that number replaces the one that has been in
  // its handshake longest, so silent connections lock nobody out.
  void set_room(size_t free_slots);
  // Returns the number of connections that are in a handshake or wait for take().
  size_t waiting() const { return waiting_.load(std::memory_order_relaxed); }

  // `wake` is called, on any thread, when take() has something. It is never called after the next on_accepted(), and
  // may be empty.
  void on_accepted(std::function<void()> wake);
  std::vector<AcceptedConnection> take();

 private:
  class Inside;
  std::atomic<size_t> room_ = 0, waiting_ = 0;
  const std::unique_ptr<Inside> inside_;
};

}  // namespace cairn::server
