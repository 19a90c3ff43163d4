#include "server/http/forwarded_request.h"

#include <algorithm>
#include <array>

#include "base/assert.h"
#include "base/fields.h"
#include "server/http/arguments.h"
#include "server/net/peer_wire.h"

namespace cairn::server {
namespace {

using HeaderList = std::vector<std::pair<std::string, std::string>>;

constexpr auto kForwardedHeaders =
    std::to_array<std::string_view>({"accept", "content-type", "content-encoding", "if-match", "if-none-match"});
static_assert(static_cast<unsigned>(Access::kAdmin) == 3, "a role is sent as two bits");

HeaderList only_forwarded_headers(HeaderList headers) {
  std::erase_if(headers, [](const auto& header) { return std::ranges::count(kForwardedHeaders, header.first) == 0; });
  return headers;
}

}  // namespace

std::expected<AdminDestination, Problem> take_destination(AdminRequest& request) {
  AdminDestination destination;
  size_t named = 0;
  if (const std::string* header = request.header("cairn-node")) {
    destination.node = *header;
    ++named;
  }
  bool well_encoded = true;
  if (const size_t mark = request.target.find('?'); mark != std::string::npos) {
    std::string target = request.target.substr(0, mark);
    for (const std::string_view item : split_at(std::string_view(request.target).substr(mark + 1), '&')) {
      if (item == "on" || item.starts_with("on=")) {
        destination = {.node = {}, .in_query = true};
        well_encoded = percent_decode(item.substr(std::min<size_t>(3, item.size())), true, destination.node);
        ++named;
      } else {
        target.append(target.size() == mark ? "?" : "&").append(item);
      }
    }
    request.target = std::move(target);
  }
  if (named == 0 || (named == 1 && well_encoded && !destination.node.empty())) return destination;
  return std::unexpected(Problem{.status = 400,
                                 .detail = "name the node that shall answer once, by its number, its name or `all`",
                                 .hint = "Use either the header Cairn-Node or the parameter `on`.",
                                 .field = std::string(destination.field())});
}

void fields(auto& io, ForwardedRequest& f) {
  AdminRequest& request = f.request;
  if (io.kReads) request.login.emplace();
  CAIRN_ASSERT(request.login.has_value());
  HashedLogin& login = *request.login;
  const auto role = static_cast<unsigned>(f.verified_role.value_or(Access::kOpen));
  bool has_role = f.verified_role.has_value(), role_low = (role & 1) != 0, role_high = (role & 2) != 0;
  io.constant(kAdminCallKind);
  io(f.cluster, f.from);
  // Older releases ignore the bits that they do not know.
  io(as_bits<uint64_t>(request.tls, request.from_loopback, f.logged_in, login.of_session, has_role, role_low,
                       role_high));
  if (io.kReads && has_role) f.verified_role = static_cast<Access>((role_low ? 1 : 0) | (role_high ? 2 : 0));
  io(as_fixed(login.kind), login.user, login.hash, request.certificate_name, request.peer_host);
  io.require(login.kind <= HashedLogin::Kind::kToken);
  io(request.method, request.target, request.body);
  io.kReads ? io(request.headers) : io(only_forwarded_headers(request.headers));
}
std::string ForwardedRequest::encode() const { return to_bytes(*this); }
std::optional<ForwardedRequest> ForwardedRequest::decode(std::string_view bytes) {
  return from_bytes<ForwardedRequest>(bytes);
}

void fields(auto& io, AdminReply& reply) {
  uint64_t status = reply.status;  // It is checked before it is narrowed.
  io(status, reply.type, reply.body, reply.headers);
  io.require(status >= 200 && status <= 599);
  if (io.kReads) reply.status = static_cast<unsigned>(status);
}
std::string encode_forwarded_reply(const AdminReply& reply) { return to_bytes(reply); }
std::optional<AdminReply> decode_forwarded_reply(std::string_view bytes) { return from_bytes<AdminReply>(bytes); }

}  // namespace cairn::server
