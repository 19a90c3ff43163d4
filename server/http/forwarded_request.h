// A request to the admin API that is meant for another node: how a client asks for that, and the bytes in which the
// request and its reply cross a peer connection (docs/internals/formats/peer.md). Pure.
#pragma once

#include <expected>
#include <optional>
#include <string>
#include <string_view>

#include "base/types.h"
#include "server/http/admin_message.h"

namespace cairn::server {

struct AdminDestination {
  std::string node;       // A number, a name or "all". Empty: the request is for the node that has received it.
  bool in_query = false;  // It was named by the parameter `on`, and not by the header Cairn-Node.
  bool is_all() const { return node == "all"; }
  std::string_view field() const { return in_query ? "on" : "cairn-node"; }
};
// Also removes the parameter `on` from the request's target.
std::expected<AdminDestination, Problem> take_destination(AdminRequest& request);

struct ForwardedRequest {
  std::string cluster;
  NodeId from;
  bool logged_in = false;  // The forwarding node has accepted a login. False: it needs none, or the route is open.
  // It must have its `login`. Of the headers only those that handlers read are sent, so no secret is.
  AdminRequest request;
  // The role that the forwarding node has verified. None: it runs an older release, which does not send the role.
  std::optional<Access> verified_role = std::nullopt;

  std::string encode() const;
  static std::optional<ForwardedRequest> decode(std::string_view bytes);
};

std::string encode_forwarded_reply(const AdminReply& reply);
std::optional<AdminReply> decode_forwarded_reply(std::string_view bytes);

}  // namespace cairn::server
