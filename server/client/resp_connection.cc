#include "server/client/resp_connection.h"

#include <array>

#include "server/resp/messages.h"

namespace cairn::server {

ReplyState take_first_error_or_last_reply(std::string_view& bytes, size_t count, std::string_view& verdict) {
  verdict = {};
  for (size_t length = 0; count > 0; --count, bytes.remove_prefix(length)) {
    if (const ReplyState state = reply_length(bytes, length); state != ReplyState::kComplete) return state;
    if (!verdict.starts_with('-')) verdict = bytes.substr(0, length);
  }
  return ReplyState::kComplete;
}

Result<void> RespConnection::dial(const std::string& address, const ServerAccess& access,
                                  std::vector<std::string> more_names) {
  auto stream = BlockingStream::dial(address, options_.timeout_s, access.tls, std::move(more_names));
  if (!stream)
    return failure(ErrorCode::kUnavailable,
                   stream.error() == NoConnection::kUnknownHost ? "the host is not known" : "no answer");
  stream_ = std::move(*stream);
  if (!stream_->tls_handshake()) return make_receive_error();
  if (options_.poll_ms == 0) return {};
  stream_->set_receive_timeout(options_.poll_ms);
  patience_ms_ = access.patience_s * 1000;
  return {};
}

Result<std::string_view> RespConnection::log_in(const ServerAccess& access, std::string_view extra_commands,
                                                size_t count) {
  std::string commands;
  if (!access.password.empty()) {
    access.user.empty() ? append_command(commands, {"AUTH", access.password})
                        : append_command(commands, {"AUTH", access.user, access.password});
    ++count;
  }
  // If the send fails, a refusal may still be there to read.
  if (count > 0) stream_->send(commands.append(extra_commands));
  const Result<std::string_view> reply = receive_error_or_last_reply(count);
  if (reply || reply.error().code != ErrorCode::kUnavailable) return reply;
  std::string_view bytes = received(), verdict;
  take_first_error_or_last_reply(bytes, count, verdict);
  return verdict.starts_with('-') ? Result<std::string_view>(verdict) : reply;
}

Result<void> RespConnection::send(std::string_view bytes) {
  return stream_->send(bytes) ? Result<void>() : failure(ErrorCode::kUnavailable, "it takes no more");
}

Result<std::string_view> RespConnection::receive_error_or_last_reply(size_t count) {
  for (;;) {
    std::string_view bytes = std::string_view(received_).substr(used_), verdict;
    const ReplyState state = take_first_error_or_last_reply(bytes, count, verdict);
    if (state == ReplyState::kMalformed) return failure(ErrorCode::kInvalidArgument, options_.not_resp);
    if (state == ReplyState::kComplete) {
      used_ = received_.size() - bytes.size();
      return verdict;
    }
    CAIRN_TRY_VOID(read_more_into_buffer());
  }
}

Result<void> RespConnection::read_more_into_buffer() {
  std::array<char, size_t{64} << 10> space;
  const size_t got = stream_->receive(space);
  received().append(space.data(), got);
  silent_ms_ = got == 0 ? silent_ms_ + options_.poll_ms : 0;
  if (got == 0 && (!stream_->timed_out() || silent_ms_ >= patience_ms_)) return make_receive_error();
  return options_.stop.stop_requested() ? failure(ErrorCode::kUnavailable, "no answer in time") : Result<void>();
}

Error RespConnection::make_receive_error() {
  if (!stream_->tls_failure_reason().empty()) return failure(ErrorCode::kUnavailable, stream_->tls_failure_reason());
  hung_up_ = !stream_->timed_out();
  return failure(ErrorCode::kUnavailable, hung_up_ ? "it has hung up" : "no answer in time");
}

}  // namespace cairn::server
