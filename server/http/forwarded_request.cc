#include "server/http/forwarded_request.h"

#include <algorithm>
#include <array>

#include "base/assert.h"
#include "base/codec.h"
#include "server/http/arguments.h"
#include "server/net/peer_wire.h"

namespace cairn::server {
namespace {

using HeaderList = std::vector<std::pair<std::string, std::string>>;

constexpr auto kForwardedHeaders =
    std::to_array<std::string_view>({"accept", "content-type", "content-encoding", "if-match", "if-none-match"});
constexpr unsigned kByTls = 1, kFromLoopback = 2, kLoggedIn = 4, kOfSession = 8, kHasRole = 16;
constexpr unsigned kRoleShift = 5, kRoleMask = 3;  // Older releases ignore the bits that they do not know.
static_assert(static_cast<unsigned>(Access::kAdmin) == kRoleMask);

void encode_http_headers(std::string& out, const HeaderList& headers) {
  put_varint(out, headers.size());
  for (const auto& [name, value] : headers) {
    put_bytes(out, name);
    put_bytes(out, value);
  }
}

HeaderList decode_http_headers(Decoder& in) {
  HeaderList headers;
  for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
    const std::string_view name = in.bytes();
    headers.emplace_back(name, in.bytes());
  }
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

std::string ForwardedRequest::encode() const {
  CAIRN_ASSERT(request.login.has_value());
  const HashedLogin& login = *request.login;
  std::string out(1, kAdminCallKind);
  put_bytes(out, cluster);
  put_varint(out, from.value);
  const unsigned role = verified_role ? kHasRole | (static_cast<unsigned>(*verified_role) << kRoleShift) : 0;
  put_varint(out, role | (request.tls ? kByTls : 0) | (request.from_loopback ? kFromLoopback : 0) |
                      (logged_in ? kLoggedIn : 0) | (login.of_session ? kOfSession : 0));
  put_u8(out, static_cast<uint8_t>(login.kind));
  for (const std::string* text : {&login.user, &login.hash, &request.certificate_name, &request.peer_host,
                                  &request.method, &request.target, &request.body}) {
    put_bytes(out, *text);
  }
  HeaderList headers = request.headers;
  std::erase_if(headers, [](const auto& header) { return std::ranges::count(kForwardedHeaders, header.first) == 0; });
  encode_http_headers(out, headers);
  return out;
}

std::optional<ForwardedRequest> ForwardedRequest::decode(std::string_view bytes) {
  if (!bytes.starts_with(kAdminCallKind)) return std::nullopt;
  Decoder in(bytes.substr(1));
  ForwardedRequest forwarded;
  AdminRequest& request = forwarded.request;
  HashedLogin& login = request.login.emplace();
  forwarded.cluster = in.bytes();
  forwarded.from = in.number<NodeIdTag>();
  const uint64_t flags = in.varint();
  request.tls = (flags & kByTls) != 0;
  request.from_loopback = (flags & kFromLoopback) != 0;
  forwarded.logged_in = (flags & kLoggedIn) != 0;
  login.of_session = (flags & kOfSession) != 0;
  if ((flags & kHasRole) != 0) forwarded.verified_role = static_cast<Access>((flags >> kRoleShift) & kRoleMask);
  login.kind = static_cast<HashedLogin::Kind>(in.u8());
  for (std::string* text : {&login.user, &login.hash, &request.certificate_name, &request.peer_host, &request.method,
                            &request.target, &request.body}) {
    *text = in.bytes();
  }
  request.headers = decode_http_headers(in);
  if (!in.ok() || !in.at_end() || login.kind > HashedLogin::Kind::kToken) return std::nullopt;
  return forwarded;
}

std::string encode_forwarded_reply(const AdminReply& reply) {
  std::string out;
  put_varint(out, reply.status);
  put_bytes(out, reply.type);
  put_bytes(out, reply.body);
  encode_http_headers(out, reply.headers);
  return out;
}

std::optional<AdminReply> decode_forwarded_reply(std::string_view bytes) {
  Decoder in(bytes);
  AdminReply reply;
  const uint64_t status = in.varint();
  reply.status = static_cast<unsigned>(status);
  reply.type = in.bytes();
  reply.body = in.bytes();
  reply.headers = decode_http_headers(in);
  if (!in.ok() || !in.at_end() || status < 200 || status > 599) return std::nullopt;
  return reply;
}

}  // namespace cairn::server
