// The admin HTTP server: Beast on a loop and thread of its own, so that a busy data path does not blind the operator.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/memory_budget.h"
#include "base/metrics.h"
#include "base/result.h"
#include "server/http/admin_message.h"

namespace cairn::server {

class EventLoop;
class NodeTls;

struct HttpMetrics {
  Counter accepted, evicted, requests, bad_requests, timeouts;
  Counter open;  // connections now
};

// Thread safety: on `loop`'s thread; metrics from any.
//
// Limits: header 16 KiB, body 1 MiB, 5 s for a request from its first byte (or from accepting), 60 s for a connection
// that is kept alive, handle_limit_of() for the handler, 30 s for sending the reply, 64 connections. When all are
// taken, a new one replaces the one that this server has been waiting for longest: for its request or for it to take
// its reply. So neither silent nor slow connections lock others out. If every one is inside the handler, the new one
// waits for the first that comes out of it.
//
// An upload has 15 MiB and 5 minutes for its body, in which it may be silent for 30 s. Up to 64 uploads have places of
// their own and are never replaced, because a sender with many connections would otherwise cut off its own requests.
class HttpServer {
 public:
  // `handle` gets a request and must call `done` once, on any thread.
  using Handle = std::function<void(AdminRequest, AdminDone)>;
  // `tls` decides whether the port takes HTTPS, beside HTTP or alone; null: it does not.
  HttpServer(EventLoop& loop, Handle handle, const NodeTls* tls = nullptr,
             std::function<void(const std::string&)> warn = {});
  ~HttpServer();
  // `admit` gets the header of each upload, and answers with a refusal or with the status kContinue. Without this call,
  // uploads are requests like any other.
  void accept_uploads(MemoryBudget& budget, Handle admit);
  static constexpr unsigned kContinue = 100;
  Result<void> listen(const std::string& address);  // kInUse
  uint16_t port() const;                            // that it listens on
  void close();
  const HttpMetrics& metrics() const;

  struct Impl;

 private:
  std::shared_ptr<Impl> impl_;
};

}  // namespace cairn::server
