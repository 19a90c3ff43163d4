// One connection of the admin HTTP server: reads a request, hands it over, writes the reply, and again.
#pragma once

#include <boost/beast/core.hpp>
#include <boost/beast/http.hpp>
#include <list>
#include <memory>
#include <optional>

#include "server/http/http_request.h"
#include "server/http/http_server.h"
#include "server/http/upload_allowance.h"
#include "server/net/refusals.h"
#include "server/net/tls/tls_layer.h"
#include "server/runtime/event_loop.h"

namespace cairn::server {

class HttpConnection;

struct HttpServer::Impl : std::enable_shared_from_this<HttpServer::Impl> {
  Impl(EventLoop& l, Handle h) : loop(l), handle(std::move(h)), acceptor(l.context()) {}
  EventLoop& loop;
  Handle handle;
  boost::asio::ip::tcp::acceptor acceptor;
  const NodeTls* tls = nullptr;
  std::function<void(const std::string&)> warn;
  Refusals refusals;
  HttpMetrics metrics;
  size_t connections = 0;
  size_t places_of_uploads = 0;  // So many of `connections` do not count against their limit.
  std::optional<UploadAllowance> uploads;
  Handle admit_upload;
  std::list<HttpConnection*> waiting;                    // those that we wait for; for longest first
  std::optional<boost::asio::ip::tcp::socket> newcomer;  // waits for a place; no other is accepted before it
  bool closed = false;

  void accept_next();
  void admit();
  void place_free();  // or a connection that may be evicted

 private:
  bool make_place();  // false: every connection is inside the handler
};

// Thread safety: on the server's loop, whose tasks are its only owners.
class HttpConnection : public std::enable_shared_from_this<HttpConnection> {
 public:
  HttpConnection(boost::asio::ip::tcp::socket socket, std::shared_ptr<HttpServer::Impl> server);
  ~HttpConnection();
  void start();
  void evict();  // ends it for another one's sake

 private:
  using Error = boost::beast::error_code;
  void wait_for_peer();  // from now on it may be evicted
  void leave_waiting();
  void give_up_place();
  void start_tls();
  bool lacks_tls(const AdminRequest& request) const;
  void read();
  void read_request();
  void admit_body();
  void read_body();
  void begin_upload();
  void read_next_part_of_upload();
  void end_upload();
  bool failed(Error error);
  void run(const HttpServer::Handle& handle);
  void write(AdminReply reply);
  void close();

  // It lasts from the header of an upload until its reply begins.
  struct Upload {
    Instant deadline = 0;
    bool has_own_place = false;
    uint64_t bytes = 0;  // What the UploadAllowance has granted.
  };

  TlsLayer<boost::beast::tcp_stream> stream_;
  const std::shared_ptr<HttpServer::Impl> server_;
  bool counted_ = true;  // in server_->connections
  std::optional<std::list<HttpConnection*>::iterator> waiting_;
  boost::beast::flat_buffer buffer_;
  std::optional<HttpParser> parser_;
  std::optional<Upload> upload_;
  boost::beast::http::response<boost::beast::http::string_body> response_;
  uint64_t serial_ = 0;    // of the request; late answers to an earlier one are ignored
  bool handling_ = false;  // `handle` has it
  TimerId limit_ = 0;      // of handling
  unsigned version_ = 11;
  bool keep_alive_ = false;
  bool head_ = false;
};

}  // namespace cairn::server
