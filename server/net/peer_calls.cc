// PeerTransport's calls: one request and one answer over a connection of their own.
#include <boost/asio/connect.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/write.hpp>

#include "base/codec.h"
#include "server/net/peer_transport.h"
#include "server/node/migration/migration.h"
#include "server/tls/node_tls.h"

namespace cairn::server {

namespace asio = boost::asio;
using asio::ip::tcp;
using ErrorCodeT = boost::system::error_code;

struct PeerTransport::Call {
  explicit Call(asio::io_context& context) : socket(tcp::socket(context)), deadline(context) {}
  PeerSocket socket;
  asio::steady_timer deadline;
  Endpoints endpoints;
  size_t attempt = 0;  // The index of `hello` in attempts_of().
  HelloAttempt hello;
  bool asks_any_build = false;  // Set only by call_any_build().
  PeerBuild build = PeerBuild::kNobody;
  std::string address, nonce, request, buffer;
  CallDone done;
  std::shared_ptr<const TlsContext> on_trial;  // Set only by try_tls().
  bool peer_expired = false;                   // See TlsTrial.
  NodeId member;                               // The node that must answer. Set only by call_admin().
  Instant answer_by = 0;                       // The deadline of an admin call.
  bool in_doubt = false;                       // An admin request was sent and has no answer yet, so it may have run.
  bool awaits_greeting = false;                // The connection is open, and the other side has sent nothing yet.
  void finish(Result<std::string> result) {
    if (!result && in_doubt) result = Error{ErrorCode::kOutcomeUnknown, result.error().message};
    deadline.cancel();
    close_socket(socket);
    if (auto callback = std::exchange(done, nullptr)) callback(std::move(result));
  }
  static void limit(const std::shared_ptr<Call>& call, Duration time) {
    call->deadline.expires_after(std::chrono::nanoseconds(time));
    call->deadline.async_wait([call](const ErrorCodeT& error) {
      if (error) return;
      // A peer port speaks first, while client and admin ports wait for a request.
      const char* doubt = call->awaits_greeting && call->member.value == 0
                              ? ", although it accepts connections. Is it a client or admin port? Nodes "
                                "must be named by their peer port (peer.listen, 7379 by default)"
                              : "";
      call->finish(Error{ErrorCode::kUnavailable, call->address + ": no answer in time" + doubt});
    });
  }
  bool failed(const ErrorCodeT& error) {
    if (!error) return false;
    if (on_trial && !socket.failure().empty()) {
      peer_expired = socket.tls()->fault() == TlsFault::kExpired;
      finish(socket.failure());
      return true;
    }
    const bool of_tls = socket.tls() != nullptr && nonce.empty();
    finish(Error{ErrorCode::kUnavailable, address + ": " + (of_tls ? tls_refusal(socket) : error.message())});
    return true;
  }
};

void PeerTransport::call(const std::string& address, std::string request, CallDone done) {
  auto call = std::make_shared<Call>(loop_.context());
  call->address = address;
  call->done = std::move(done);
  call->request = std::move(request);
  begin(call);
}

void PeerTransport::call_admin(NodeId node, const std::string& address, std::string request, Duration limit,
                               CallDone done) {
  auto call = std::make_shared<Call>(loop_.context());
  call->address = address;
  call->done = std::move(done);
  call->request = std::move(request);
  call->member = node;
  call->answer_by = RealClock().now() + limit;
  begin(call);
}

void PeerTransport::try_tls(const std::string& address, std::function<void(const Result<TlsTrial>&)> done) {
  auto call = std::make_shared<Call>(loop_.context());
  call->address = address;
  // Only Call::finish() runs this callback, so the call is still alive then.
  call->done = [trial = call.get(), done = std::move(done)](const Result<std::string>& refusal) {
    if (!refusal) return done(refusal.error());
    done(TlsTrial{*refusal, trial->peer_expired});
  };
  call->on_trial = tls_ != nullptr ? tls_->context(TlsUse::kPeer) : nullptr;
  call->on_trial ? begin(call) : call->finish(Error{ErrorCode::kUnavailable, "peer.tls is off here"});
}

void PeerTransport::call_any_build(const std::string& address, std::string request,
                                   std::function<void(PeerBuild, Result<std::string>)> done) {
  auto call = std::make_shared<Call>(loop_.context());
  call->address = address;
  call->request = std::move(request);
  call->asks_any_build = true;
  // Only Call::finish() runs this callback, so the call is still alive then.
  call->done = [asked = call.get(), done = std::move(done)](Result<std::string> answer) {
    done(asked->build, std::move(answer));
  };
  begin(call);
}

std::vector<HelloAttempt> PeerTransport::attempts_of(const Call& call) const {
  std::vector<HelloAttempt> attempts = hello_attempts(secrets_.all(), call.asks_any_build ? 0 : level_);
  if (level_ == 0 && secrets_.generated().asks_previous_release) attempts.push_back({"", true});
  return attempts;
}

void PeerTransport::begin(const std::shared_ptr<Call>& call) {
  Call::limit(call, kHandshakeLimit);
  names_.find(call->address, [this, call](const Result<Endpoints>& endpoints) {
    if (!call->done) return;  // The call has timed out.
    if (!endpoints) return loop_.post([call, error = endpoints.error()] { call->finish(error); });
    call->endpoints = *endpoints;
    connect(call);
  });
}

void PeerTransport::connect(const std::shared_ptr<Call>& call) {
  const auto attempts = attempts_of(*call);
  call->hello = attempts[std::min(call->attempt, attempts.size() - 1)];
  call->nonce.clear();
  call->socket = PeerSocket(tcp::socket(loop_.context()));
  connect_to_any(call->socket.next(), call->endpoints, kHandshakeLimit, [this, call](const ErrorCodeT& error) {
    if (call->done) converse(call, error);
  });
}

void PeerTransport::hello_refused(const std::shared_ptr<Call>& call) {
  if (!call->done) return;  // The call has timed out.
  if (++call->attempt < attempts_of(*call).size()) return connect(call);
  call->finish(Error{ErrorCode::kUnavailable,
                     call->address + ": hung up: another peer.secret or version? If the cluster has a password and no "
                                     "peer.secret, set CAIRN_PEER__SECRET_FILE to a member's file peer-secret"});
}

void PeerTransport::converse(const std::shared_ptr<Call>& call, const ErrorCodeT& connected) {
  if (call->failed(connected)) return;
  call->buffer.assign(kNonceBytes, '\0');
  call->awaits_greeting = call->socket.tls() == nullptr;
  // A process that stays silent may be a paused node. A proxy without a node behind it hangs up instead.
  const PeerBuild seen = std::exchange(call->build, PeerBuild::kUnknown);
  asio::async_read(call->socket, asio::buffer(call->buffer), [this, call, seen](const ErrorCodeT& error, size_t) {
    call->awaits_greeting = false;
    if (error) call->build = seen;
    if (call->failed(error)) return;
    const bool is_plain = call->socket.tls() == nullptr;
    // The peer sends its second nonce only after it has accepted the certificate of this side.
    if (call->on_trial && !is_plain) return call->finish(std::string());
    if (auto context = !is_plain ? nullptr : call->on_trial ? call->on_trial : dialling_context()) {
      return call->socket.start_tls(TlsStream::connect(std::move(context)), nullptr,
                                    [this, call](const ErrorCodeT& error) { converse(call, error); });
    }
    PeerHello hello = call->hello.begin_hello(level_);
    hello.cluster = cluster_;
    hello.from = self_;
    hello.channel = kCallChannel;
    hello.nonce = call->nonce = random_nonce();
    call->buffer = with_length(hello.encode(bound_nonce(call->buffer, call->socket), call->hello.secret));
    if (call->member.value == 0) append_frame(call->buffer, call->request);
    asio::async_write(call->socket, asio::buffer(call->buffer), [this, call](const ErrorCodeT& error, size_t) {
      if (hung_up(error)) return hello_refused(call);
      if (!call->failed(error)) read_welcome(call);
    });
  });
}

void PeerTransport::read_welcome(const std::shared_ptr<Call>& call) {
  call->buffer.assign(4, '\0');
  asio::async_read(call->socket, asio::buffer(call->buffer), [this, call](const ErrorCodeT& error, size_t) {
    if (hung_up(error)) return hello_refused(call);
    if (call->failed(error)) return;
    const auto length = get_fixed<uint32_t>(call->buffer.data());
    if (length > kHelloBytesMax)
      return call->finish(Error{ErrorCode::kCorruption, call->address + ": malformed welcome"});
    call->buffer.assign(length, '\0');
    asio::async_read(call->socket, asio::buffer(call->buffer), [this, call](const ErrorCodeT& error, size_t) {
      if (call->failed(error)) return;
      const auto welcome =
          PeerWelcome::decode(call->buffer, bound_nonce(call->nonce, call->socket), call->hello.secret);
      if (welcome && welcome->is_old && is_level_refusal(*welcome)) return hello_refused(call);
      if (welcome) call->build = welcome->is_old ? PeerBuild::kOld : PeerBuild::kCurrent;
      if (welcome && welcome->accepted && welcome->is_old && call->hello.secret.empty())
        secrets_.generated().has_met_previous_release = true;
      if (welcome && welcome->accepted)
        return call->member.value == 0 ? read_answer(call) : send_admin_request(call, *welcome);
      call->finish(Error{ErrorCode::kUnavailable,
                         call->address + ": " + (welcome ? welcome->reason : "another peer.secret or version")});
    });
  });
}

void PeerTransport::send_admin_request(const std::shared_ptr<Call>& call, const PeerWelcome& welcome) {
  if (!call->done) return;  // The call has timed out.
  if (welcome.from.node != call->member) {
    const char* why = welcome.from.node.value == 0 ? ": the node there is still starting" : ": another node is there";
    return call->finish(Error{ErrorCode::kUnavailable, call->address + why});
  }
  const Instant now = RealClock().now();
  Call::limit(call, call->answer_by > now ? call->answer_by - now : 0);
  call->in_doubt = true;
  call->buffer.clear();
  append_frame(call->buffer, call->request);
  asio::async_write(call->socket, asio::buffer(call->buffer), [call](const ErrorCodeT& error, size_t) {
    if (!call->failed(error)) read_answer(call);
  });
}

void PeerTransport::read_answer(const std::shared_ptr<Call>& call) {
  call->buffer.assign(kFrameHeaderBytes, '\0');
  asio::async_read(call->socket, asio::buffer(call->buffer), [call](const ErrorCodeT& error, size_t) {
    if (call->failed(error)) return;
    const auto header = read_frame_header(call->buffer, frame_bytes_max(kCallChannel));
    if (!header) return call->finish(with_context(header.error(), call->address));
    call->buffer.assign(header->length, '\0');
    asio::async_read(call->socket, asio::buffer(call->buffer),
                     [call, header = *header](const ErrorCodeT& error, size_t) {
                       if (call->failed(error)) return;
                       const auto checked = check_frame_payload(header, call->buffer);
                       if (!checked) return call->finish(with_context(checked.error(), call->address));
                       if (call->buffer.starts_with('+')) return call->finish(call->buffer.substr(1));
                       call->in_doubt = false;
                       const auto code = call->member.value != 0 ? ErrorCode::kUnsupported : ErrorCode::kUnavailable;
                       call->finish(Error{code, call->buffer.empty() ? "" : call->buffer.substr(1)});
                     });
  });
}

}  // namespace cairn::server
