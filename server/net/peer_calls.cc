// PeerTransport's calls: one request and one answer over a connection of their own.
#include <boost/asio/connect.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/write.hpp>

#include "base/codec.h"
#include "server/net/peer_transport.h"

namespace cairn::server {

namespace asio = boost::asio;
using asio::ip::tcp;
using ErrorCodeT = boost::system::error_code;

struct PeerTransport::Call {
  explicit Call(asio::io_context& context) : socket(tcp::socket(context)), deadline(context) {}
  PeerSocket socket;
  asio::steady_timer deadline;
  tcp::endpoint endpoint;
  size_t attempt = 0;  // as Outgoing's
  std::string secret, nonce, request, buffer;
  CallDone done;
  void finish(Result<std::string> result) {
    deadline.cancel();
    close_socket(socket);
    if (auto callback = std::exchange(done, nullptr)) callback(std::move(result));
  }
};

void PeerTransport::call(const std::string& address, std::string request, CallDone done) {
  auto call = std::make_shared<Call>(loop_.context());
  call->done = std::move(done);
  call->request = std::move(request);
  call->deadline.expires_after(std::chrono::nanoseconds(kHandshakeLimit));
  call->deadline.async_wait([call](const ErrorCodeT& error) {
    if (!error) call->finish(Error{ErrorCode::kUnavailable, "no answer in time"});
  });
  names_.find(address, [this, call, address](const Result<tcp::endpoint>& endpoint) {
    if (!call->done) return;  // too late
    if (!endpoint) return loop_.post([call, error = endpoint.error()] { call->finish(error); });
    call->endpoint = *endpoint;
    connect(call, address);
  });
}

void PeerTransport::connect(const std::shared_ptr<Call>& call, const std::string& address) {
  const auto secrets = secrets_.all();
  call->secret = secrets[std::min(call->attempt, secrets.size() - 1)];
  call->nonce.clear();
  call->socket = PeerSocket(tcp::socket(loop_.context()));
  call->socket.next().async_connect(call->endpoint,
                                    [this, call, address](const ErrorCodeT& error) { converse(call, address, error); });
}

void PeerTransport::hello_refused(const std::shared_ptr<Call>& call, const std::string& address) {
  if (!call->done) return;  // too late
  if (++call->attempt < secrets_.all().size()) return connect(call, address);
  call->finish(Error{ErrorCode::kUnavailable, address + ": hung up: another peer.secret?"});
}

void PeerTransport::converse(const std::shared_ptr<Call>& call, const std::string& address,
                             const ErrorCodeT& connected) {
  const auto failed = [call, address](const ErrorCodeT& error) {
    if (!error) return false;
    const bool of_tls = call->socket.tls() != nullptr && call->nonce.empty();
    call->finish(
        Error{ErrorCode::kUnavailable, address + ": " + (of_tls ? tls_refusal(call->socket) : error.message())});
    return true;
  };
  if (failed(connected)) return;
  call->buffer.assign(kNonceBytes, '\0');
  asio::async_read(
      call->socket, asio::buffer(call->buffer), [this, call, failed, address](const ErrorCodeT& error, size_t) {
        if (failed(error)) return;
        if (auto context = call->socket.tls() == nullptr ? dialling_context() : nullptr) {
          return call->socket.start_tls(
              TlsStream::connect(std::move(context)), nullptr,
              [this, call, address](const ErrorCodeT& error) { converse(call, address, error); });
        }
        PeerHello hello;
        hello.cluster = cluster_;
        hello.from = self_;
        hello.channel = kCallChannel;
        hello.nonce = call->nonce = random_nonce();
        call->buffer = with_length(hello.encode(bound_nonce(call->buffer, call->socket), call->secret));
        append_frame(call->buffer, call->request);
        asio::async_write(
            call->socket, asio::buffer(call->buffer), [this, call, failed, address](const ErrorCodeT& error, size_t) {
              if (hung_up(error)) return hello_refused(call, address);
              if (failed(error)) return;
              call->buffer.assign(4, '\0');
              asio::async_read(
                  call->socket, asio::buffer(call->buffer),
                  [this, call, failed, address](const ErrorCodeT& error, size_t) {
                    if (hung_up(error)) return hello_refused(call, address);
                    if (failed(error)) return;
                    const auto length = get_fixed<uint32_t>(call->buffer.data());
                    if (length > kHelloBytesMax)
                      return call->finish(Error{ErrorCode::kCorruption, address + ": malformed welcome"});
                    call->buffer.assign(length + kFrameHeaderBytes, '\0');
                    asio::async_read(
                        call->socket, asio::buffer(call->buffer),
                        [this, call, failed, address, length](const ErrorCodeT& error, size_t) {
                          if (failed(error)) return;
                          const auto welcome =
                              PeerWelcome::decode(std::string_view(call->buffer).substr(0, length),
                                                  bound_nonce(call->nonce, call->socket), call->secret);
                          if (!welcome || !welcome->accepted) {
                            return call->finish(
                                Error{ErrorCode::kUnavailable,
                                      address + ": " + (welcome ? welcome->reason : "another peer.secret or version")});
                          }
                          const auto header = read_frame_header(std::string_view(call->buffer).substr(length),
                                                                frame_bytes_max(kCallChannel));
                          if (!header) return call->finish(with_context(header.error(), address));
                          call->buffer.assign(header->length, '\0');
                          asio::async_read(call->socket, asio::buffer(call->buffer),
                                           [call, failed, address, header = *header](const ErrorCodeT& error, size_t) {
                                             if (failed(error)) return;
                                             const auto checked = check_frame_payload(header, call->buffer);
                                             if (!checked) return call->finish(with_context(checked.error(), address));
                                             if (call->buffer.starts_with('+'))
                                               return call->finish(call->buffer.substr(1));
                                             call->finish(Error{ErrorCode::kUnavailable,
                                                                call->buffer.empty() ? "" : call->buffer.substr(1)});
                                           });
                        });
                  });
            });
      });
}

}  // namespace cairn::server
