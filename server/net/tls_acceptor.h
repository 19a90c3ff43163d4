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

// Whoever has it closes `fd`.
struct AcceptedConnection {
  int fd = -1;
  std::unique_ptr<TlsStream> tls;  // null: it has come to a port of both kinds, and is a plain one
  std::string certificate_name = {};
  bool cluster_port = false;
};

// Thread safety: any thread.
class TlsAcceptor {
 public:
  static constexpr Duration kLimit = 5 * kSecond;  // for a handshake, from the connection on

  TlsAcceptor(const NodeTls& tls, NodeTls::Log log);
  ~TlsAcceptor();

  Result<void> listen(const std::string& address);  // kInUse. Once, before all else
  void stop_accepting();
  // A connection of the cluster port. `may_be_plain`: it is, if its first byte is not that of TLS, or none comes in
  // time.
  void add_from_cluster_port(int fd, bool may_be_plain);

  // How many more connections the node can have. A further one replaces the one that has been here longest, so silent
  // connections lock nobody out.
  void set_room(size_t room);
  size_t waiting() const { return waiting_.load(std::memory_order_relaxed); }  // in a handshake, or for take()

  // `wake` is called, on any thread, when take() has something; never after the next call of this. May be empty.
  void on_accepted(std::function<void()> wake);
  std::vector<AcceptedConnection> take();

 private:
  class Inside;
  std::atomic<size_t> room_ = 0, waiting_ = 0;
  const std::unique_ptr<Inside> inside_;
};

}  // namespace cairn::server
