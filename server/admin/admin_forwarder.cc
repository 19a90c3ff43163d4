#include "server/admin/admin_forwarder.h"

#include <fmt/format.h>

#include <algorithm>

#include "config/node_config.h"
#include "server/admin/admin_api.h"
#include "server/admin/node_names.h"
#include "server/commands/acl/user_table.h"
#include "server/net/peer_transport.h"
#include "server/node/node_admin.h"
#include "server/runtime/event_loop.h"
#include "server/session/users/users.h"
#include "server/tls/node_tls.h"

namespace cairn::server {
namespace {

using nlohmann::json;

constexpr std::string_view kAskDirectly = "Ask that node at its own admin address.";
// Nodes report the version of their users every second.
constexpr Duration kUsersReportAwaited = 3 * kSecond, kUsersReportLook = 20 * kMillisecond;

// Whether the request or its reply has a password, a token or a secret of the configuration in its body.
bool has_secret_in_body(const Route* route, const AdminRequest& request) {
  if (route == nullptr || route->method == "GET") return false;
  if (route->id == "createToken" || route->id == "beginSession" || route->id == "importUsers") return true;
  if (route->id == "runCommands") return true;  // AUTH, ACL SETUSER and CONFIG SET may be among them.
  const json body = route->body_type == kJson ? json::parse(request.body, nullptr, false) : json();
  if (!body.is_object()) return false;
  for (const auto& member : body.items()) {
    // The rules of a user add a password with `>`, and remove one with `<`.
    if (member.key() == "rules" && member.value().is_string() &&
        member.value().get_ref<const std::string&>().find_first_of("<>") != std::string::npos)
      return true;
    const config::KeySpec* key = config::find_key(member.key());
    if (member.key() == "password" || (key != nullptr && key->kind == config::KeyKind::kSecret)) return true;
  }
  return false;
}

// The request has run nowhere. `field` tells that apart from the 503 of a node that did not answer in time.
AdminReply not_forwarded_reply(std::string why) {
  return Problem{.status = 503, .detail = std::move(why), .field = "on"}.reply();
}

AdminReply reply_from_forwarding_result(NodeId node, const Result<std::string>& answer, bool is_unauthenticated) {
  if (answer) {
    if (auto reply = decode_forwarded_reply(*answer)) return std::move(*reply);
    return Problem{.status = 502, .detail = fmt::format("the answer of node {} is malformed", node.value)}.reply();
  }
  const std::string cause = is_unauthenticated ? "" : fmt::format(" ({})", answer.error().message);
  if (answer.error().code == ErrorCode::kUnsupported) {
    return Problem{.status = 501,
                   .detail = fmt::format("node {} has refused the forwarded request{}", node.value, cause),
                   .hint = std::string(kAskDirectly)}
        .reply();
  }
  if (answer.error().code == ErrorCode::kOutcomeUnknown) {
    return Problem{.status = 504,
                   .detail = fmt::format("node {} has not answered{}", node.value, cause),
                   .hint = "The request may have been carried out."}
        .reply();
  }
  return not_forwarded_reply(fmt::format("node {} does not answer{}", node.value, cause));
}

// A client that has used the parameter `on` must reach the same node when it asks for the next page.
void add_node_to_link_headers(NodeId node, AdminReply& reply) {
  for (auto& [name, value] : reply.headers) {
    if (name != "Link") continue;
    const size_t end = std::min(value.find('>'), value.size());
    value.insert(end, fmt::format("{}on={}", value.find('?') < end ? '&' : '?', node.value));
  }
}

struct NodeAnswer {
  NodeId node;
  std::string name;
  AdminReply reply = {};
};

AdminReply combine_node_answers(const std::vector<NodeAnswer>& answers) {
  json list = json::array();
  for (const NodeAnswer& answer : answers) {
    const AdminReply& reply = answer.reply;
    json body = reply.type.contains("json") ? json::parse(reply.body, nullptr, false) : json(reply.body);
    if (body.is_discarded() || reply.body.empty()) body = nullptr;
    list.push_back(
        {{"node", answer.node.value}, {"name", answer.name}, {"status", reply.status}, {"body", std::move(body)}});
  }
  return json_reply(list);
}

AdminReply node_down_reply(NodeId node) {
  return not_forwarded_reply(fmt::format("node {} does not answer", node.value));
}

AdminReply answer_too_large_reply() {
  return Problem{.status = 502,
                 .detail = "the request was carried out, but its answer is too large to be forwarded",
                 .hint = std::string(kAskDirectly)}
      .reply();
}

}  // namespace

AdminForwarder::AdminForwarder(const AdminSources& sources, const AdminLogins& logins, Serve serve)
    : sources_(sources), logins_(logins), serve_(std::move(serve)) {
  if (sources_.data_net == nullptr) return;
  sources_.data_net->serve_admin_calls(
      [this](std::string_view bytes, Transport::CallDone done) { serve_forwarded_request(bytes, std::move(done)); });
}

void AdminForwarder::forward(IncomingRequest incoming, AdminDone done) {
  if (incoming.is_stranger()) {
    if (*strangers_ >= kStrangersMax)
      return done(not_forwarded_reply("this node is forwarding too many requests without a login"));
    ++*strangers_;
    done = [strangers = strangers_, reply_to = std::move(done)](AdminReply reply) {
      --*strangers;
      reply_to(std::move(reply));
    };
  }
  sources_.range_executor->post(
      [this, incoming = std::make_shared<const IncomingRequest>(std::move(incoming)), done = std::move(done)] {
        incoming->destination.is_all() ? forward_to_all_nodes(incoming, done) : forward_to_named_node(incoming, done);
      });
}

void AdminForwarder::forward_to(NodeId node, AdminRequest request, AdminDone done) {
  forward({std::move(request), nullptr, {std::to_string(node.value)}, RealClock().now()}, std::move(done));
}

void AdminForwarder::forward_to_named_node(const IncomingRequestPointer& incoming, const AdminDone& done) {
  const Directory& directory = sources_.node->directory();
  auto node = node_named(directory, incoming->destination.node, incoming->destination.field());
  if (!node) {
    if (incoming->is_stranger()) node.error().detail = "no single node has that number or name";
    return done(node.error().reply());
  }
  const auto is_down = [&](const PeerView& peer) { return peer.record.id == *node && !peer.reachable; };
  if (*node != sources_.node->identity().node && std::ranges::any_of(sources_.node->peers(), is_down))
    return done(node_down_reply(*node));
  send_when_node_has_users(*node, incoming, [id = *node, incoming, done](AdminReply reply) {
    if (incoming->destination.in_query) add_node_to_link_headers(id, reply);
    reply.headers.emplace_back("Cairn-Node", std::to_string(id.value));
    done(std::move(reply));
  });
}

void AdminForwarder::forward_to_all_nodes(const IncomingRequestPointer& incoming, const AdminDone& done) {
  struct Gathering {
    std::vector<NodeAnswer> answers;
    size_t missing = 0, bytes = 0;
  };
  std::vector<PeerView> members = sources_.node->peers();
  std::erase_if(members, [](const PeerView& peer) { return peer.record.membership >= Membership::kLost; });
  if (members.empty()) return done(Problem{.status = 503, .detail = "this node has not joined a cluster yet"}.reply());
  const auto all = std::make_shared<Gathering>();
  all->missing = members.size();
  for (const PeerView& peer : members)
    all->answers.push_back({peer.record.id, incoming->is_stranger() ? "" : peer.record.name});
  for (size_t i = 0; i < members.size(); ++i) {
    // The answers are gathered on the admin thread, so that the range loop never parses them.
    const AdminDone gather = [admin = sources_.admin_executor, all, i, done](AdminReply reply) {
      admin->post([all, i, done, reply = std::move(reply)]() mutable {
        if (all->bytes + reply.body.size() > kAllAnswersBytesMax) reply = answer_too_large_reply();
        all->bytes += reply.body.size();
        all->answers[i].reply = std::move(reply);
        if (--all->missing == 0) done(combine_node_answers(all->answers));
      });
    };
    // A node that is known to be down must not delay the answers of the others.
    const NodeId id = members[i].record.id;
    if (members[i].reachable || id == sources_.node->identity().node) {
      send_when_node_has_users(id, incoming, gather);
    } else {
      gather(node_down_reply(id));
    }
  }
}

// A caller who has used TLS expects that nobody on the network reads the secret.
bool AdminForwarder::would_expose_secret(const NodeRecord& node, const IncomingRequest& incoming) const {
  return incoming.request.tls && sources_.tls->dialling_context() == nullptr &&
         !config::is_loopback(node.addresses.peer) && has_secret_in_body(incoming.route, incoming.request);
}

// The target judges the request by its own users, which may lag. So this node checks the role too, and sends nothing to
// a node whose users are older than its own.
void AdminForwarder::send_when_node_has_users(NodeId node, const IncomingRequestPointer& incoming,
                                              const AdminDone& done) {
  const AdminRequest& request = incoming->request;
  const Route* route = incoming->route;
  if (route != nullptr) {
    if (const auto missing = problem_if_role_is_missing(sources_, request, request.caller, route, route->access.least))
      return done(missing->reply());
  }
  const auto& members = sources_.node->directory().nodes();
  if (!members.contains(node)) return done(node_down_reply(node));
  const bool needs_users = node != sources_.node->identity().node &&
                           request.caller.proof != Caller::Proof::kAdminToken &&
                           (route == nullptr || route->access.least != Access::kOpen) && !incoming->is_stranger();
  const std::optional<NodeFacts> facts = sources_.node->report_of(node).facts;
  if (!needs_users || (facts ? facts->users.version : 0) >= sources_.node->users().table()->version())
    return send_to_node(members.at(node), incoming, done);
  if (RealClock().now() >= incoming->arrived + kUsersReportAwaited)
    return done(not_forwarded_reply(fmt::format("node {} has not loaded the current users", node.value)));
  sources_.range_executor->run_after(kUsersReportLook,
                                     [this, node, incoming, done] { send_when_node_has_users(node, incoming, done); });
}

void AdminForwarder::send_to_node(const NodeRecord& node, const IncomingRequestPointer& incoming,
                                  const AdminDone& done) {
  // The HTTP server may have given up on the request, and its caller may have repeated it.
  const Duration limit = handle_limit_of(incoming->request), spent = RealClock().now() - incoming->arrived;
  if (spent + 2 * kAnswerMargin >= limit)
    return done(not_forwarded_reply("this node was too busy to forward the request in time"));
  const Identity& self = sources_.node->identity();
  if (node.id == self.node)
    return sources_.admin_executor->post([this, incoming, done] { serve_(incoming->request, done); });
  const size_t waits = limit > kHandleLimit ? 1 : 0;
  if (sources_.data_net == nullptr || sent_.size() >= kSentMax || sent_waits_ + waits > kSentWaitsMax)
    return done(not_forwarded_reply("this node is forwarding too many requests"));
  if (would_expose_secret(node, *incoming)) {
    return done(Problem{
        .status = 501,
        .detail = fmt::format("a secret that came with TLS is not sent on to node {} without TLS", node.id.value),
        .hint = "Switch peer.tls on, or ask that node at its own admin address."}
                    .reply());
  }
  ForwardedRequest forwarded{self.cluster, self.node, incoming->request.caller.proof != Caller::Proof::kNone,
                             incoming->request, incoming->request.caller.role};
  forwarded.request.login = logins_.login_to_forward(incoming->request);
  const uint64_t call = ++last_call_;
  sent_.emplace(call, done);
  sent_waits_ += waits;
  sources_.data_net->call_admin(
      node.id, node.addresses.peer, forwarded.encode(), limit - spent - kAnswerMargin,
      [this, id = node.id, call, waits, incoming](const Result<std::string>& answer) {
        sent_waits_ -= waits;
        sent_.extract(call).mapped()(reply_from_forwarding_result(id, answer, incoming->is_stranger()));
      });
}

// Makes the checks that this node's admin port would have made before authentication, had the request come directly.
std::optional<Problem> AdminForwarder::problem_with_forwarded_request(
    const std::optional<ForwardedRequest>& forwarded) const {
  if (!forwarded)
    return Problem{.status = 501, .detail = "the node cannot read the request", .hint = std::string(kAskDirectly)};
  if (forwarded->cluster != sources_.node->identity().cluster || sources_.node->identity().node.value == 0)
    return Problem{.status = 503, .detail = "a node of another cluster answers at that node's address"};
  if (served_.size() >= kServedMax)
    return Problem{.status = 503, .detail = "that node is serving too many forwarded requests"};
  const AdminRequest& request = forwarded->request;
  if (!request.tls && sources_.tls->settings().admin_mode == config::AdminTls::kRequire && !is_probe(request.target)) {
    return Problem{.status = 403,
                   .detail = "that node takes requests only with TLS (admin.tls: require)",
                   .hint = "Use https://, also when another node forwards the request."};
  }
  if (!logins_.needs_login() && config::is_loopback(sources_.config->admin_listen) && !request.from_loopback &&
      !forwarded->logged_in) {
    return Problem{.status = 403,
                   .detail = "that node needs no login, so it serves only callers on loopback",
                   .hint = "Give all nodes the same admin.token."};
  }
  // A login without a verified role may be that of a viewer, whom this node would take for an admin.
  if (!logins_.needs_login() && forwarded->logged_in && !forwarded->verified_role && !is_probe(request.target))
    return login_not_shared_problem();
  return std::nullopt;
}

void AdminForwarder::serve_forwarded_request(std::string_view bytes, Transport::CallDone done) {
  auto forwarded = ForwardedRequest::decode(bytes);
  if (const auto refused = problem_with_forwarded_request(forwarded))
    return done(encode_forwarded_reply(refused->reply()));
  const uint64_t call = ++last_call_;
  served_.emplace(call, std::move(done));
  // Free the request's slot after a timeout, in case its handler never answers.
  const TimerId limit =
      sources_.range_executor->run_after(handle_limit_of(forwarded->request), [this, call] { served_.erase(call); });
  const AdminDone answer = [this, call, limit](const AdminReply& reply) {
    std::string encoded = encode_forwarded_reply(reply);
    if (encoded.size() >= frame_bytes_max(kCallChannel)) encoded = encode_forwarded_reply(answer_too_large_reply());
    sources_.range_executor->post([this, call, limit, encoded = std::move(encoded)]() mutable {
      auto waiting = served_.extract(call);
      if (!waiting) return;
      sources_.range_executor->cancel(limit);
      waiting.mapped()(std::move(encoded));
    });
  };
  forwarded->request.role_limit = forwarded->verified_role.value_or(Access::kAdmin);
  forwarded->request.peer_host += fmt::format(" via node {}", forwarded->from.value);
  sources_.admin_executor->post(
      [this, request = std::move(forwarded->request), answer]() mutable { serve_(std::move(request), answer); });
}

}  // namespace cairn::server
