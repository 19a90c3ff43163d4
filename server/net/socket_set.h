// The sockets of a node's clients. They are served by the range loop itself, or by socket threads.
#pragma once

#include <functional>
#include <memory>
#include <unordered_map>
#include <vector>

#include "server/net/client_socket.h"
#include "server/net/readiness.h"
#include "server/runtime/event_loop.h"

namespace cairn::server {

struct SocketReport;

// The owner uses a ClientSocket and gets its events in the same way with and without threads. Only the result of a send
// differs: with threads it comes later, through `on_sent`.
//
// Thread safety: on the loop, where the handlers run too. Lifetime: every ClientSocket is destroyed before stop().
class SocketSet {
 public:
  using SentHandler = std::function<void(uint64_t token, const SendResult&)>;
  struct ThreadLoad {
    size_t connections = 0;
    Duration busy = 0;  // The thread's CPU time since its start.
  };

  SocketSet(EventLoop& loop, Readiness::Handler on_ready, SentHandler on_sent);
  ~SocketSet();

  Result<void> open(size_t threads);  // Call this once, before add().
  void stop();                        // Waits until the threads have done all that was asked, and ends them.

  // Takes over `fd`, and `tls` unless that is null, for the thread with the fewest sockets. The handlers name the
  // socket by `token`, which is never used twice. Returns null, and closes `fd`, if the kernel has no memory.
  std::unique_ptr<ClientSocket> add(uint64_t token, int fd, std::unique_ptr<TlsStream> tls);

  // The owner calls both in every turn of the loop. collect_sent() reports the complete sends that have woken nobody,
  // and returns whether there were any. submit() gives each thread what was asked of its sockets, as one batch.
  bool collect_sent();
  void submit();

  bool has_threads() const { return !workers_.empty(); }
  std::vector<ThreadLoad> thread_loads() const;

 private:
  struct Worker;
  class RemoteSocket;
  void dispatch_worker_reports(Worker& worker);
  void dispatch_reports();
  void dispatch_report(SocketReport& report);

  EventLoop& loop_;
  const Readiness::Handler on_ready_;
  const SentHandler on_sent_;
  Readiness readiness_;  // It is open only if there are no threads.
  std::vector<std::shared_ptr<Worker>> workers_;
  std::unordered_map<uint64_t, RemoteSocket*> remote_sockets_;
  std::vector<SocketReport> reports_;  // It is empty between calls, and keeps its memory.
};

}  // namespace cairn::server
