#include "server/cli/client_pipeline.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <array>

#include "server/cluster/wire/address.h"
#include "server/resp/messages.h"
#include "server/resp/reply_parser.h"
#include "server/tls/tls_stream.h"

namespace cairn::server {
namespace {
// A node reads so much even while none of its replies is read, so sending never waits for receiving.
constexpr size_t kWindowRequests = 8192, kWindowBytes = size_t{8} << 20;
constexpr size_t kBatchBytes = size_t{64} << 10;
constexpr uint64_t kSilenceMaxS = 20;

size_t weight_of(const transfer::Request& request) { return request.bytes.size() + request.reply_bytes; }

using transfer::is_passing;

std::string why_ended(const BlockingStream& stream, bool at_plain_greeting) {
  if (!stream.failure().empty()) return stream.failure();
  if (stream.timed_out()) return "no answer in time";
  return at_plain_greeting ? "it has hung up; it may be no port for clients, or need --tls" : "it has hung up";
}

}  // namespace

Error ClientPipeline::failure(ErrorCode code, std::string_view why) const {
  return {code, fmt::format("{}: {}", access_.addresses[address_], why)};
}

Result<void> ClientPipeline::open() {
  Result<void> done = connect();
  while (!done && done.error().code == ErrorCode::kUnavailable && address_ + 1 < access_.addresses.size()) {
    ++address_;
    done = connect();
  }
  return done;
}

Result<void> ClientPipeline::connect() {
  const std::string& address = access_.addresses[address_];
  const auto fd = connect_to(address, static_cast<int>(std::min(access_.patience_s, kSilenceMaxS)));
  if (!fd)
    return failure(ErrorCode::kUnavailable,
                   fd.error() == NoConnection::kUnknownHost ? "the host is not known" : "no answer");
  stream_ = std::make_unique<BlockingStream>(
      *fd, access_.tls ? TlsStream::connect(access_.tls, {split_address(address).first}) : nullptr);
  received_.clear();
  used_ = 0;
  transfer::Request greeting;
  if (!access_.password.empty())
    access_.user.empty() ? greeting.add({"AUTH", access_.password})
                         : greeting.add({"AUTH", access_.user, access_.password});
  if (database_ != 0) greeting.add({"SELECT", std::to_string(database_)});
  greeting.add({"CAIRN.ONCE"});  // Cairn misses its arguments; another server does not know it.
  if (stream_->shake()) stream_->send(greeting.bytes);
  CAIRN_TRY(const std::string_view reply, receive(greeting.commands));
  if (reply.starts_with("-ERR wrong number of arguments for 'cairn.once'")) return {};
  if (reply.starts_with("-ERR unknown command"))
    return failure(ErrorCode::kInvalidArgument, "this is no Cairn, or an old one");
  if (reply.starts_with("-ERR DB index")) return failure(ErrorCode::kNotFound, first_line_of(reply));
  const bool passing = is_passing(reply) || reply.starts_with("-ERR max number of clients");
  return failure(passing ? ErrorCode::kUnavailable : ErrorCode::kInvalidArgument, first_line_of(reply));
}

Result<std::string_view> ClientPipeline::receive(size_t replies) {
  size_t end = 0, chosen = 0, chosen_bytes = 0;  // behind used_
  while (replies > 0) {
    size_t length = 0;
    const ReplyState state = reply_length(std::string_view(received_).substr(used_ + end), length);
    if (state == ReplyState::kMalformed)
      return failure(ErrorCode::kInvalidArgument,
                     "this is no port for clients. That is client.listen, by default 6379");
    if (state == ReplyState::kComplete) {
      if (end == 0 || received_[used_ + chosen] != '-') std::tie(chosen, chosen_bytes) = std::pair(end, length);
      end += length;
      --replies;
      continue;
    }
    std::array<char, kBatchBytes> space;
    const size_t got = stream_->receive(space);
    if (got == 0 && end > 0 && received_[used_ + chosen] == '-' && open_.empty()) break;  // its last word on a greeting
    if (got == 0) return failure(ErrorCode::kUnavailable, why_ended(*stream_, open_.empty() && !access_.tls));
    received_.erase(0, std::exchange(used_, 0)).append(space.data(), got);
  }
  return std::string_view(received_).substr(std::exchange(used_, used_ + end) + chosen, chosen_bytes);
}

Result<void> ClientPipeline::send(uint64_t database, transfer::Request request) {
  if (database != database_) {
    CAIRN_TRY_VOID(wait());
    database_ = database;
    stream_.reset();  // A new connection selects it before anything else is sent.
  }
  open_bytes_ += weight_of(request);
  if (stream_) unsent_ += request.bytes;
  (stream_ ? open_ : again_).push_back({std::move(request)});
  if (unsent_.size() >= kBatchBytes) flush();
  const bool full = open_.size() >= kWindowRequests || open_bytes_ >= kWindowBytes;
  return full || !again_.empty() ? drain(1) : Result<void>();
}

Result<void> ClientPipeline::follow(const transfer::Request& request,
                                    const std::function<Result<bool>(std::string_view)>& take) {
  stream_->send(request.bytes);
  open_.push_back({request});
  for (bool more = true; more;) {
    CAIRN_TRY(const std::string_view reply, receive(1));
    CAIRN_TRY(more, take(reply));
  }
  open_.clear();
  return {};
}

void ClientPipeline::abandon() {
  flush();
  while (!open_.empty() && receive(open_.front().request.commands)) open_.pop_front();
  if (!open_.empty()) stream_.reset();
  open_.clear();
  again_.clear();
  open_bytes_ = 0;
}

void ClientPipeline::flush() {
  if (!unsent_.empty() && !stream_->send(unsent_)) lose(failure(ErrorCode::kUnavailable, "it takes no more").message);
  unsent_.clear();
}

void ClientPipeline::lose(std::string why) {
  trouble_ = std::move(why);
  stream_.reset();
  address_ = (address_ + 1) % access_.addresses.size();
  for (Open& one : std::exchange(open_, {})) again_.push_back({std::move(one.request), true});
}

Result<void> ClientPipeline::drain(size_t share) {
  flush();
  while (!again_.empty() || open_.size() > share * kWindowRequests / 2 || open_bytes_ > share * kWindowBytes / 2)
    CAIRN_TRY_VOID(open_.empty() ? recover() : take_reply());
  return {};
}

Result<void> ClientPipeline::take_reply() {
  const auto reply = receive(open_.front().request.commands);
  if (!reply && reply.error().code != ErrorCode::kUnavailable) return reply.error();
  if (!reply) {
    lose(reply.error().message);
    return {};
  }
  Open one = std::move(open_.front());
  open_.pop_front();
  if (is_passing(*reply)) {
    trouble_ = failure(ErrorCode::kUnavailable, first_line_of(*reply)).message;
    again_.push_back({std::move(one.request), one.repeated || reply->starts_with("-INDETERMINATE")});
    return {};
  }
  if (reply->starts_with("-MOVED"))
    return failure(ErrorCode::kInvalidArgument,
                   "it redirects. Name a client port, not a cluster port, of a node without cluster.redirect: always");
  if (reply->starts_with("-NOAUTH"))
    return failure(ErrorCode::kInvalidArgument,
                   "it wants a password. Give it in CAIRN_PASSWORD or with --password-file");
  failed_tries_ = 0;
  trouble_ = again_.empty() ? "" : trouble_;
  open_bytes_ -= weight_of(one.request);
  return one.request.done(*reply, one.repeated);
}

Result<void> ClientPipeline::recover() {
  if (!trouble_.empty()) {
    if (failed_tries_++ == 0) first_failure_ = clock_.now();
    if (clock_.now() - first_failure_ >= access_.patience_s * kSecond)
      return Error{ErrorCode::kUnavailable, fmt::format("{}; given up after {} s", trouble_, access_.patience_s)};
    ::usleep(static_cast<useconds_t>(std::min<uint64_t>(failed_tries_, 25) * 20'000));
  }
  if (const Result<void> connected = stream_ ? Result<void>() : connect(); !connected) {
    if (connected.error().code != ErrorCode::kUnavailable) return connected;
    lose(connected.error().message);
    return {};
  }
  open_.swap(again_);
  for (const Open& one : open_) unsent_ += one.request.bytes;
  flush();
  return {};
}

}  // namespace cairn::server
