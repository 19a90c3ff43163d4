#include "server/cli/client_pipeline.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>

#include "server/client/retry.h"
#include "server/resp/error_texts.h"
#include "server/resp/messages.h"

namespace cairn::server {
namespace {
// A node accepts this much input even if none of its replies is read, so sending cannot deadlock.
constexpr size_t kWindowRequests = 8192, kWindowBytes = size_t{8} << 20;
constexpr size_t kBatchBytes = size_t{64} << 10;
constexpr uint64_t kSilenceMaxS = 20;

size_t request_and_reply_bytes(const transfer::Request& request) { return request.bytes.size() + request.reply_bytes; }
}  // namespace

Result<void> ClientPipeline::connect_to_any_address() {
  Result<void> done = connect_and_handshake();
  while (!done && done.error().code == ErrorCode::kUnavailable && address_ + 1 < access_.addresses.size()) {
    ++address_;
    done = connect_and_handshake();
  }
  return done;
}

Result<void> ClientPipeline::connect_and_handshake() {
  const std::string& address = access_.addresses[address_];
  RespConnection dialled({.name = address,
                          .not_resp = "this is no port for clients. That is client.listen, by default 6379",
                          .timeout_s = static_cast<int>(std::min(access_.patience_s, kSilenceMaxS))});
  CAIRN_TRY_VOID(dialled.dial(address, access_));
  RespConnection& server = connection_.emplace(std::move(dialled));
  transfer::Request greeting;
  if (database_ != 0) greeting.add_command({"SELECT", std::to_string(database_)});
  if (!import_.empty()) greeting.add_command({"CAIRN.IMPORT", "AS", import_});
  // Detects Cairn, which answers with an arity error. Other servers answer "unknown command".
  greeting.add_command({"CAIRN.ONCE"});
  const Result<std::string_view> verdict = server.log_in(access_, greeting.bytes, greeting.commands);
  if (!verdict && server.hung_up() && !access_.tls)
    return server.failure(ErrorCode::kUnavailable, "it has hung up; it may be no port for clients, or need --tls");
  CAIRN_TRY(const std::string_view reply, verdict);
  if (is_error(reply, std::string(kWrongArgumentCount) + " 'cairn.once'")) return {};
  if (is_error(reply, kUnknownCommand))
    return server.failure(ErrorCode::kInvalidArgument, "this is no Cairn, or an old one");
  if (is_error(reply, kNoSuchDatabase)) return server.failure(ErrorCode::kNotFound, first_line_of(reply));
  const bool passing = is_passing(reply) || is_error(reply, kTooManyClients);
  return server.failure(passing ? ErrorCode::kUnavailable : ErrorCode::kInvalidArgument, first_line_of(reply));
}

Result<void> ClientPipeline::send(uint64_t database, transfer::Request request) {
  if (database != database_) {
    CAIRN_TRY_VOID(wait_for_all_replies());
    database_ = database;
    connection_.reset();  // A new connection selects the database before it sends anything else.
  }
  open_bytes_ += request_and_reply_bytes(request);
  if (connection_) unsent_ += request.bytes;
  (connection_ ? open_ : again_).push_back(std::move(request));
  if (unsent_.size() >= kBatchBytes) flush();
  const bool full = open_.size() >= kWindowRequests || open_bytes_ >= kWindowBytes;
  return full || !again_.empty() ? receive_until_within_window(1) : Result<void>();
}

Result<void> ClientPipeline::send_and_stream_replies(const transfer::Request& request,
                                                     const std::function<Result<bool>(std::string_view)>& on_reply) {
  (void)connection_->send(request.bytes);  // If the send fails, receive_error_or_last_reply() tells why.
  for (bool more = true; more;) {
    CAIRN_TRY(const std::string_view reply, connection_->receive_error_or_last_reply());
    CAIRN_TRY(more, on_reply(reply));
  }
  return {};
}

void ClientPipeline::drain_and_discard_replies() {
  flush();
  while (!open_.empty() && connection_->receive_error_or_last_reply(open_.front().commands)) open_.pop_front();
  if (!open_.empty()) connection_.reset();
  open_.clear();
  again_.clear();
  open_bytes_ = 0;
}

void ClientPipeline::send_as_import(const std::string& id) {
  import_ = id;
  connection_.reset();  // A new connection names the import before it sends anything else.
}

void ClientPipeline::flush() {
  if (unsent_.empty()) return;
  if (const Result<void> sent = connection_->send(unsent_); !sent) drop_connection_and_requeue(sent.error().message);
  unsent_.clear();
}

void ClientPipeline::drop_connection_and_requeue(std::string why) {
  trouble_ = std::move(why);
  connection_.reset();
  address_ = (address_ + 1) % access_.addresses.size();
  for (transfer::Request& request : std::exchange(open_, {})) again_.emplace_back(std::move(request)).repeated = true;
}

Result<void> ClientPipeline::receive_until_within_window(size_t window_halves) {
  flush();
  while (!again_.empty() || open_.size() > window_halves * kWindowRequests / 2 ||
         open_bytes_ > window_halves * kWindowBytes / 2)
    CAIRN_TRY_VOID(open_.empty() ? reconnect_and_resend() : receive_and_handle_reply());
  return {};
}

Result<void> ClientPipeline::receive_and_handle_reply() {
  const auto reply = connection_->receive_error_or_last_reply(open_.front().commands);
  if (!reply && reply.error().code != ErrorCode::kUnavailable) return reply.error();
  if (!reply) {
    drop_connection_and_requeue(reply.error().message);
    return {};
  }
  transfer::Request request = std::move(open_.front());
  open_.pop_front();
  if (request.record_reply_and_check_retry(*reply)) {
    trouble_ = connection_->failure(ErrorCode::kUnavailable, first_line_of(*reply)).message;
    again_.push_back(std::move(request));
    return {};
  }
  if (reply->starts_with("-MOVED"))
    return connection_->failure(
        ErrorCode::kInvalidArgument,
        "it redirects. Name a client port, not a cluster port, of a node without cluster.redirect: always");
  if (reply->starts_with("-NOAUTH"))
    return connection_->failure(ErrorCode::kInvalidArgument,
                                "it wants a password. Give it in CAIRN_PASSWORD or with --password-file");
  failed_tries_ = 0;
  trouble_ = again_.empty() ? "" : trouble_;
  open_bytes_ -= request_and_reply_bytes(request);
  return request.done(*reply, request.repeated);
}

Result<void> ClientPipeline::reconnect_and_resend() {
  if (!trouble_.empty()) {
    if (failed_tries_++ == 0) first_failure_ = clock_.now();
    if (clock_.now() - first_failure_ >= access_.patience_s * kSecond)
      return Error{ErrorCode::kUnavailable, fmt::format("{}; given up after {} s", trouble_, access_.patience_s)};
    ::usleep(static_cast<useconds_t>(std::min<uint64_t>(failed_tries_, 25) * 20'000));
  }
  if (const Result<void> connected = connection_ ? Result<void>() : connect_and_handshake(); !connected) {
    if (connected.error().code != ErrorCode::kUnavailable) return connected;
    drop_connection_and_requeue(connected.error().message);
    return {};
  }
  open_.swap(again_);
  for (const transfer::Request& request : open_) unsent_ += request.bytes_of_next_try();
  flush();
  return {};
}

}  // namespace cairn::server
