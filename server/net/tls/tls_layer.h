// TLS for Asio and Beast: a stream over another one. Until TLS is started it passes everything on.
#pragma once

#include <boost/asio/buffer.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/write.hpp>
#include <boost/beast/core/buffers_range.hpp>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "base/executor.h"
#include "server/tls/tls_stream.h"

namespace cairn::server {

// Thread safety: on the loop of `Next`. One read and one write may be in progress; their handlers keep this object
// alive, and it does not move meanwhile. A failure of TLS is the error connection_aborted, and failure() tells more.
template <class Next>
class TlsLayer {
 public:
  using executor_type = typename Next::executor_type;
  using Error = boost::system::error_code;
  using Shaken = std::move_only_function<void(Error)>;

  explicit TlsLayer(Next next, std::unique_ptr<TlsStream> tls = nullptr)
      : next_(std::move(next)), tls_(std::move(tls)) {}

  executor_type get_executor() { return next_.get_executor(); }
  Next& next() { return next_; }
  TlsStream* tls() const { return tls_.get(); }  // Returns null for a plain connection.
  std::unique_ptr<TlsStream> take_tls() { return std::move(tls_); }
  std::string failure() const { return tls_ ? tls_->failure() : std::string(); }

  // Makes the handshake. `stream` must have been fed the bytes that were read already. The computing is done on
  // `worker`, or on this loop if that is null.
  void start_tls(std::unique_ptr<TlsStream> stream, Executor* worker, Shaken done) {
    tls_ = std::move(stream);
    advance_handshake(worker, std::move(done));
  }

  template <class Buffers, class Handler>
  void async_read_some(const Buffers& buffers, Handler&& handler) {
    if (!tls_) return next_.async_read_some(buffers, std::forward<Handler>(handler));
    boost::asio::mutable_buffer space;
    for (const boost::asio::mutable_buffer buffer : boost::beast::buffers_range_ref(buffers)) {
      if (space.size() == 0) space = buffer;
    }
    Done done(std::forward<Handler>(handler));
    if (tls_->state() == TlsStream::State::kOpen && !tls_->has_buffered_input() && space.size() > 0)
      return read_more(space, std::move(done));
    boost::asio::post(get_executor(),
                      [this, space, done = std::move(done)]() mutable { deliver(space, std::move(done)); });
  }

  template <class Buffers, class Handler>
  void async_write_some(const Buffers& buffers, Handler&& handler) {
    if (!tls_) return next_.async_write_some(buffers, std::forward<Handler>(handler));
    std::string plain(std::min(boost::asio::buffer_size(buffers), kBytesAtOnce), '\0');
    boost::asio::buffer_copy(boost::asio::buffer(plain), buffers);
    tls_->encrypt_to_output(plain);
    flush([this, size = plain.size(), done = Done(std::forward<Handler>(handler))](Error error) mutable {
      if (!error && tls_->state() == TlsStream::State::kFailed) error = boost::asio::error::connection_aborted;
      done(error, error ? 0 : size);
    });
  }

 private:
  using Done = std::move_only_function<void(Error, size_t)>;
  static constexpr size_t kBytesAtOnce = 64 * 1024;

  void advance_handshake(Executor* worker, Shaken done) {
    if (worker == nullptr) {
      tls_->continue_tls_handshake();
      return exchange_handshake_bytes(worker, std::move(done));
    }
    worker->post([this, worker, home = get_executor(), done = std::move(done)]() mutable {
      tls_->continue_tls_handshake();
      boost::asio::post(home, [this, worker, done = std::move(done)]() mutable {
        exchange_handshake_bytes(worker, std::move(done));
      });
    });
  }

  void exchange_handshake_bytes(Executor* worker, Shaken done) {
    flush([this, worker, done = std::move(done)](Error error) mutable {
      if (tls_->state() == TlsStream::State::kFailed) return done(boost::asio::error::connection_aborted);
      if (error || tls_->state() != TlsStream::State::kShaking) return done(error);
      fill(0, [this, worker, done = std::move(done)](Error error) mutable {
        if (error) return done(error);
        advance_handshake(worker, std::move(done));
      });
    });
  }

  void flush(Shaken done) {
    leaving_ = tls_->output();
    tls_->consume_sent_output(leaving_.size());
    boost::asio::async_write(next_, boost::asio::buffer(leaving_),
                             [done = std::move(done)](Error error, size_t) mutable { done(error); });
  }

  void fill(size_t wanted, Shaken done) {
    constexpr size_t kLeast = 4096;
    coming_.resize(std::max({coming_.size(), wanted, kLeast}));
    next_.async_read_some(boost::asio::buffer(coming_),
                          [this, done = std::move(done)](Error error, size_t got) mutable {
                            tls_->feed(std::string_view(coming_).substr(0, got));
                            done(error);
                          });
  }

  void read_more(boost::asio::mutable_buffer space, Done done) {
    fill(space.size(), [this, space, done = std::move(done)](Error error) mutable {
      if (error) return done(error, 0);
      deliver(space, std::move(done));
    });
  }

  void deliver(boost::asio::mutable_buffer space, Done done) {
    const size_t got = tls_->read_plaintext({static_cast<char*>(space.data()), space.size()});
    if (got > 0 || space.size() == 0) return done({}, got);
    if (tls_->state() == TlsStream::State::kOpen) return read_more(space, std::move(done));
    done(tls_->state() == TlsStream::State::kEnded ? Error(boost::asio::error::eof)
                                                   : Error(boost::asio::error::connection_aborted),
         0);
  }

  Next next_;
  std::unique_ptr<TlsStream> tls_;
  std::string coming_, leaving_;
};

}  // namespace cairn::server
