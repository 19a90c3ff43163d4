// Sends requests of the admin API to other nodes over the peer port, and takes those that other nodes send.
#pragma once

#include <atomic>
#include <functional>
#include <memory>

#include "server/cluster/wire/transport.h"
#include "server/http/forwarded_request.h"
#include "server/http/route.h"

namespace cairn::server {

struct AdminSources;
struct NodeRecord;
class AdminLogins;

// Both nodes check the login and the role of a request, each by its own admin.token and its own users.
// Invariant: a forwarded request has no higher role than the forwarding node has verified.
// Invariant: a forwarded request goes straight to `serve`, so it takes one hop and cannot loop.
// Thread safety: forward() on any thread. Its state lives on the range loop, as the directory and the transport do.
class AdminForwarder {
 public:
  // A forwarded request ends this much before the HTTP server's limit, so that the answer can name the silent node.
  static constexpr Duration kAnswerMargin = 300 * kMillisecond;
  // Limits of concurrent forwarded requests. Those that wait for a job have a lower limit, so that they cannot occupy
  // all HTTP connections.
  static constexpr size_t kSentMax = 512, kSentWaitsMax = 16, kServedMax = 64;
  // The limit for unauthenticated callers, so that they cannot occupy the connections that health probes need.
  static constexpr size_t kStrangersMax = 8;
  static constexpr size_t kAllAnswersBytesMax = size_t{64} << 20;

  // Authenticates a request and runs it on this node. It is called on the admin thread.
  using Serve = std::function<void(AdminRequest, AdminDone)>;
  AdminForwarder(const AdminSources& sources, const AdminLogins& logins, Serve serve);

  struct IncomingRequest {
    AdminRequest request;  // A caller without a role has asked for an open route, and learns no names or addresses.
    const Route* route = nullptr;
    AdminDestination destination;
    Instant arrived = 0;  // The HTTP server's time limit counts from here.
    bool is_stranger() const { return request.caller.role == Access::kOpen; }
  };
  void forward(IncomingRequest incoming, AdminDone done);  // `done` is called once, on any thread.
  // For a handler that needs the answer of another node.
  void forward_to(NodeId node, AdminRequest request, AdminDone done);

 private:
  using IncomingRequestPointer = std::shared_ptr<const IncomingRequest>;
  void forward_to_named_node(const IncomingRequestPointer& incoming, const AdminDone& done);
  void forward_to_all_nodes(const IncomingRequestPointer& incoming, const AdminDone& done);
  void send_when_node_has_users(NodeId node, const IncomingRequestPointer& incoming, const AdminDone& done);
  void send_to_node(const NodeRecord& node, const IncomingRequestPointer& incoming, const AdminDone& done);
  bool would_expose_secret(const NodeRecord& node, const IncomingRequest& incoming) const;
  void serve_forwarded_request(std::string_view bytes, Transport::CallDone done);
  std::optional<Problem> problem_with_forwarded_request(const std::optional<ForwardedRequest>& forwarded) const;

  const AdminSources& sources_;
  const AdminLogins& logins_;
  const Serve serve_;
  std::map<uint64_t, AdminDone> sent_;
  size_t sent_waits_ = 0;
  const std::shared_ptr<std::atomic<size_t>> strangers_ = std::make_shared<std::atomic<size_t>>(0);
  uint64_t last_call_ = 0;
  // The incoming calls in progress. Their callbacks own sockets, which must stay on the range loop.
  std::map<uint64_t, Transport::CallDone> served_;
};

}  // namespace cairn::server
