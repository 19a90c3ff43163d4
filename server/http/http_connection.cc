#include "server/http/http_connection.h"

#include <algorithm>
#include <cctype>

#include "base/ascii.h"
#include "server/net/endpoints.h"
#include "server/net/tls/tls_socket.h"
#include "server/tls/node_tls.h"

namespace cairn::server {

namespace asio = boost::asio;
namespace beast = boost::beast;
namespace http = boost::beast::http;
using asio::ip::tcp;

namespace {

constexpr auto kRequestLimit = std::chrono::seconds(5);
constexpr auto kIdleLimit = std::chrono::seconds(60);
constexpr auto kReplyLimit = std::chrono::seconds(30);
// These lie above the timeouts of the senders: 30 s in Prometheus and a minute in vmagent, for the whole request.
constexpr Duration kUploadSilenceMax = 30 * kSecond, kUploadTimeMax = 300 * kSecond;
constexpr size_t kPlacesOfUploadsMax = 64;  // Prometheus has up to 50 shards.
constexpr size_t kReadBytes = size_t{64} << 10;

unsigned status_of(beast::error_code error) {
  if (error == http::error::header_limit) return 431;
  if (error == http::error::body_limit) return 413;
  if (error == beast::error::timeout) return 408;
  return 400;
}

bool comes_from_loopback(const tcp::socket& socket) {
  beast::error_code error;
  const asio::ip::address address = socket.remote_endpoint(error).address();
  if (address.is_v6() && address.to_v6().is_v4_mapped())
    return asio::ip::make_address_v4(asio::ip::v4_mapped, address.to_v6()).is_loopback();
  return !error && address.is_loopback();
}

}  // namespace

HttpConnection::HttpConnection(tcp::socket socket, std::shared_ptr<HttpServer::Impl> server)
    : stream_(beast::tcp_stream(std::move(socket))),
      server_(std::move(server)),
      buffer_(kHttpHeaderBytesMax + kReadBytes) {
  ++server_->connections;
  server_->metrics.open.set(server_->connections);
}

HttpConnection::~HttpConnection() {
  leave_waiting();
  end_upload();
  give_up_place();
}

void HttpConnection::wait_for_peer() {
  leave_waiting();
  waiting_ = server_->waiting.insert(server_->waiting.end(), this);
  server_->place_free();
}

void HttpConnection::leave_waiting() {
  if (waiting_) server_->waiting.erase(*waiting_);
  waiting_.reset();
}

void HttpConnection::give_up_place() {
  if (!counted_) return;
  counted_ = false;
  server_->metrics.open.set(--server_->connections);
  server_->place_free();
}

void HttpConnection::evict() {
  leave_waiting();
  give_up_place();
  server_->metrics.evicted.add_owned();
  beast::error_code ignored;
  stream_.next().socket().close(ignored);  // what waits on it ends and drops this object
}

// The first byte tells TLS from HTTP.
void HttpConnection::start() {
  if (server_->tls == nullptr || !server_->tls->context(TlsUse::kAdmin)) return read();
  wait_for_peer();
  stream_.next().expires_after(kRequestLimit);
  stream_.async_read_some(buffer_.prepare(kHttpHeaderBytesMax),
                          [self = shared_from_this()](beast::error_code error, size_t got) {
                            if (error) return self->close();
                            self->buffer_.commit(got);
                            if (*static_cast<const char*>(self->buffer_.data().data()) == kTlsFirstByte)
                              return self->start_tls();
                            self->read_request();
                          });
}

void HttpConnection::start_tls() {
  auto context = server_->tls->context(TlsUse::kAdmin);
  if (!context) return close();
  auto tls = TlsStream::accept(std::move(context));
  tls->feed({static_cast<const char*>(buffer_.data().data()), buffer_.size()});
  buffer_.clear();
  const std::string host = remote_host(stream_.next().socket());
  stream_.start_tls(std::move(tls), nullptr, [self = shared_from_this(), host](beast::error_code error) {
    HttpServer::Impl& server = *self->server_;
    server.tls->metrics().count(TlsUse::kAdmin, !error);
    if (!error) return self->read_request();
    const std::string failure = self->stream_.failure();
    const auto line =
        server.refusals.line("a TLS connection to the admin API", host,
                             failure.empty() ? "it has not finished the handshake" : failure, RealClock().now());
    if (line && server.warn) server.warn(*line);
    self->close();
  });
}

// Probes of a container often cannot speak TLS, and these two tell nothing of the data.
bool HttpConnection::lacks_tls(const AdminRequest& request) const {
  if (request.tls || server_->tls == nullptr || server_->tls->settings().admin_mode != config::AdminTls::kRequire)
    return false;
  return !is_probe(request.target);
}

void HttpConnection::read() {
  wait_for_peer();
  if (serial_ == 0 || buffer_.size() > 0) return read_request();
  // Kept alive: it may be silent for a while, but once it begins it has to be quick.
  stream_.next().expires_after(kIdleLimit);
  stream_.async_read_some(buffer_.prepare(kHttpHeaderBytesMax),
                          [self = shared_from_this()](beast::error_code error, size_t got) {
                            if (error) return self->close();
                            self->buffer_.commit(got);
                            self->read_request();
                          });
}

void HttpConnection::read_request() {
  ++serial_;
  parser_.emplace();
  set_limits(*parser_);
  stream_.next().expires_after(kRequestLimit);
  http::async_read_header(stream_, buffer_, *parser_, [self = shared_from_this()](beast::error_code error, size_t) {
    if (!self->failed(error)) self->admit_body();
  });
}

// The login of an upload is checked first. Otherwise a few strangers could hold all memory for uploads for minutes.
void HttpConnection::admit_body() {
  if (server_->uploads && is_upload(parser_->get()) && !parser_->is_done()) return run(server_->admit_upload);
  if (parser_->content_length().value_or(0) > kHttpBodyBytesMax) return void(failed(http::error::body_limit));
  parser_->body_limit(kHttpBodyBytesMax);
  read_body();
}

void HttpConnection::read_body() {
  const auto rest = [self = shared_from_this()] {
    if (self->upload_) return self->read_next_part_of_upload();
    http::async_read(self->stream_, self->buffer_, *self->parser_, [self](beast::error_code error, size_t) {
      if (!self->failed(error)) self->run(self->server_->handle);
    });
  };
  const auto& request = parser_->get();
  if (parser_->is_done() || ascii_lower(request[http::field::expect]) != "100-continue") return rest();
  static constexpr std::string_view kContinue = "HTTP/1.1 100 Continue\r\n\r\n";
  asio::async_write(stream_, asio::buffer(kContinue.data(), kContinue.size()),
                    [self = shared_from_this(), rest](beast::error_code error, size_t) {
                      if (!self->failed(error)) rest();
                    });
}

// Without a place of its own an upload goes on, but may be evicted. So stalled uploads cannot lock out a sender.
void HttpConnection::begin_upload() {
  upload_ = {.deadline = RealClock().now() + kUploadTimeMax,
             .has_own_place = counted_ && server_->places_of_uploads < kPlacesOfUploadsMax};
  buffer_.reserve(kReadBytes);  // Beast reads only as much at once as the buffer has room for.
  stream_.next().expires_after(kRequestLimit);
  if (upload_->has_own_place) {
    ++server_->places_of_uploads;
    server_->place_free();
  }
  read_body();
}

void HttpConnection::read_next_part_of_upload() {
  if (!counted_) return close();
  const uint64_t bytes = parser_->get().body().size();
  if (!server_->uploads->try_grow(upload_->bytes, bytes - upload_->bytes)) {
    keep_alive_ = false;
    AdminReply reply =
        Problem{.status = 503, .detail = "the node has no memory for more remote writes at once"}.reply();
    reply.headers.emplace_back("Retry-After", "1");
    return write(std::move(reply));
  }
  upload_->bytes = bytes;
  if (parser_->is_done()) return run(server_->handle);
  if (!upload_->has_own_place) wait_for_peer();  // Connections that have been silent for longer are evicted first.
  const Instant now = RealClock().now();
  if (now >= upload_->deadline) return void(failed(beast::error::timeout));
  stream_.next().expires_after(std::chrono::milliseconds(kUploadSilenceMax / kMillisecond));
  http::async_read_some(stream_, buffer_, *parser_, [self = shared_from_this()](beast::error_code error, size_t) {
    if (!self->failed(error)) self->read_next_part_of_upload();
  });
}

void HttpConnection::end_upload() {
  if (!upload_) return;
  server_->uploads->release(upload_->bytes);
  if (upload_->has_own_place) --server_->places_of_uploads;
  upload_.reset();
  parser_.reset();  // It may have a part of the body.
}

bool HttpConnection::failed(beast::error_code error) {
  if (!error) return false;
  const bool says_something = parser_ && (parser_->got_some() || buffer_.size() > 0);
  if (error == http::error::end_of_stream || error == asio::error::operation_aborted || !counted_ || !says_something) {
    close();
    return true;
  }
  const bool ours = error.category() == make_error_code(http::error::bad_target).category();
  if (!ours && error != beast::error::timeout) {
    close();
    return true;
  }
  server_->metrics.bad_requests.add_owned();
  keep_alive_ = false;
  const unsigned status = status_of(error);
  const char* detail = status == 431   ? "the header is above 16 KiB"
                       : status == 413 ? "the body is above 1 MiB, or 15 MiB for a remote write"
                       : status == 408 ? "the request took longer than 5 s, or 5 minutes for a remote write"
                                       : "this is not an HTTP request";
  // The stream's own timer has closed the socket after a timeout; then this fails at once.
  write(Problem{.status = status, .detail = detail}.reply());
  return true;
}

// `handle` gets the whole request, or only the header of an upload. A refusal then ends the connection.
void HttpConnection::run(const HttpServer::Handle& handle) {
  leave_waiting();
  auto& request = parser_->get();
  keep_alive_ = request.keep_alive() && parser_->is_done();
  head_ = request.method() == http::verb::head;
  version_ = request.version();
  stream_.next().expires_never();
  if (!upload_) server_->metrics.requests.add_owned();
  AdminRequest admin;
  if (const auto wrong = take_request(request, admin)) {
    server_->metrics.bad_requests.add_owned();
    return write(wrong->reply());
  }
  admin.tls = stream_.tls() != nullptr;
  if (admin.tls) admin.certificate_name = stream_.tls()->common_name();
  admin.peer_host = remote_host(stream_.next().socket());
  admin.from_loopback = comes_from_loopback(stream_.next().socket());
  if (lacks_tls(admin)) {
    keep_alive_ = false;
    return write(Problem{.status = 403,
                         .detail = "this node takes requests only with TLS (admin.tls: require)",
                         .hint = "Use https:// on the same port; cairnd takes the CA with --cacert."}
                     .reply());
  }
  handling_ = true;
  const Duration limit = handle_limit_of(admin);
  limit_ = server_->loop.run_after(limit, [self = shared_from_this(), serial = serial_, limit] {
    if (self->serial_ != serial || !self->handling_) return;
    self->limit_ = 0;
    self->handling_ = false;
    self->server_->metrics.timeouts.add_owned();
    self->write(Problem{.status = 503,
                        .detail = "the node did not answer within " + std::to_string(limit / kSecond) + " s",
                        .hint = "/livez and /v1/node/profile do not need the node's range loop."}
                    .reply());
  });
  // Until the answer, the timer above owns the connection. `done` must not: a handler may keep it on another thread,
  // long after the answer, and beyond the end of this loop.
  handle(std::move(admin), [weak = weak_from_this(), serial = serial_, &loop = server_->loop](AdminReply reply) {
    loop.post([weak, serial, reply = std::move(reply)]() mutable {
      const auto self = weak.lock();
      if (!self || self->serial_ != serial || !self->handling_) return;
      self->handling_ = false;
      self->server_->loop.cancel(std::exchange(self->limit_, 0));
      reply.status == HttpServer::kContinue ? self->begin_upload() : self->write(std::move(reply));
    });
  });
}

void HttpConnection::write(AdminReply reply) {
  end_upload();
  response_ = {};
  response_.version(version_);
  response_.result(reply.status);
  response_.set(http::field::server, "cairn");
  response_.set("X-Content-Type-Options", "nosniff");
  response_.set("X-Frame-Options", "DENY");
  response_.set("Referrer-Policy", "no-referrer");
  response_.set("Cross-Origin-Resource-Policy", "same-origin");
  response_.set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'");
  response_.set(http::field::cache_control, "no-store");
  if (!reply.type.empty()) response_.set(http::field::content_type, reply.type);
  if (reply.status == 401) response_.set(http::field::www_authenticate, "Bearer realm=\"cairn\"");
  for (const auto& [name, value] : reply.headers) {
    if (is_printable(name) && is_printable(value)) response_.set(name, value);  // no value ends its line
  }
  response_.keep_alive(keep_alive_);
  const size_t length = reply.body.size();
  if (!head_) response_.body() = std::move(reply.body);
  if (reply.status != 204 && reply.status != 304) response_.content_length(length);
  wait_for_peer();
  stream_.next().expires_after(kReplyLimit);
  http::async_write(stream_, response_, [self = shared_from_this()](beast::error_code error, size_t) {
    if (error || !self->keep_alive_ || self->server_->closed) return self->close();
    self->read();
  });
}

void HttpConnection::close() {
  leave_waiting();
  beast::error_code ignored;
  tcp::socket& socket = stream_.next().socket();
  if (stream_.tls() != nullptr && socket.is_open()) say_goodbye(socket.native_handle(), *stream_.tls());
  socket.shutdown(tcp::socket::shutdown_send, ignored);
}

}  // namespace cairn::server
