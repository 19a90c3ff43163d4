#include "server/backup/job/own_client.h"

#include "server/cluster/clients/command_router.h"
#include "server/commands/acl/user.h"
#include "server/resp/reply_parser.h"
#include "server/session/session.h"

namespace cairn::server::backup {
namespace {
constexpr size_t kOwnBatchBytes = size_t{512} << 10;
constexpr Duration kOwnPatience = 60 * kSecond;
constexpr uint64_t kRepeatPauseMs = 100;

// Takes the replies of one request. Returns the first error, or else the last reply.
std::string_view take_replies(std::string_view& replies, size_t count) {
  std::string_view chosen;
  for (size_t length = 0; count > 0 && reply_length(replies, length) == ReplyState::kComplete; --count) {
    if (!chosen.starts_with('-')) chosen = replies.substr(0, length);
    replies.remove_prefix(length);
  }
  return chosen;
}
}  // namespace

// On the loop. The errand owns it, and tasks do not: they may outlive the node.
struct OwnClient::Line : std::enable_shared_from_this<Line> {
  explicit Line(const NodeParts& parts) : node(parts) {}
  Line(const Line&) = delete;
  Line& operator=(const Line&) = delete;
  ~Line() {
    if (!session) return;
    session->on_close();
    node.router.remove_session(session->id());
  }

  void run(const std::string& input) {
    if (!session) {
      session = std::make_unique<Session>(
          node.router.new_session_id(), node.router,
          SessionOptions{.limits = {}, .peer_address = "restore:0", .local_address = "restore:0"});
      ClientState client = session->client();
      client.login = {};
      client.login.user = std::make_shared<const acl::User>(acl::User::initial_default());
      client.authenticated = client.of_node = true;
      session->take_over(std::move(client), {});
      node.router.add_session(*session);
    }
    session->on_input(input);
    look();
  }

  void look() {
    if (session->yields()) session->go_on();
    output += session->output().take();
    session->on_output_sent();
    if (session->wants_close()) return answer(Error{ErrorCode::kUnavailable, "the session of the restore was closed"});
    if (session->idle() && session->input_bytes() == 0) return answer(std::exchange(output, {}));
    node.loop.run_after(session->yields() ? 0 : kMillisecond, [weak = weak_from_this()] {
      if (const auto self = weak.lock()) self->look();
    });
  }

  void answer(Result<std::string> replies) { std::exchange(promise, {}).set_value(std::move(replies)); }

  const NodeParts& node;
  std::unique_ptr<Session> session;
  std::string output;
  std::promise<Result<std::string>> promise;  // The other thread takes its future before each run().
};

OwnClient::OwnClient(Errand& errand) : errand_(errand) {
  auto line = std::make_shared<Line>(errand.node);
  line_ = line.get();
  errand.session = std::move(line);
}

Result<void> OwnClient::send(uint64_t database, transfer::Request request) {
  // SELECT goes alone: nothing may follow one that fails.
  if (std::exchange(database_, database) != database) {
    CAIRN_TRY(const std::string reply, call(database, {"SELECT", std::to_string(database)}));
    CAIRN_TRY_VOID(transfer::leaves_of(reply));
  }
  if (next_.bytes >= kOwnBatchBytes) {
    CAIRN_TRY_VOID(finish());
    start(std::exchange(next_, {}));
  }
  next_.bytes += request.bytes.size();
  next_.requests.emplace_back(std::move(request), false);
  return {};
}

Result<void> OwnClient::wait() {
  CAIRN_TRY_VOID(finish());
  start(std::exchange(next_, {}));
  return finish();
}

void OwnClient::start(Batch batch) {
  running_ = std::move(batch);
  if (running_.requests.empty()) return;
  std::string input;
  for (const auto& [request, repeated] : running_.requests) input += request.bytes;
  replies_ = line_->promise.get_future();
  errand_.node.loop.post([weak = line_->weak_from_this(), input = std::move(input)] {
    if (const auto line = weak.lock()) line->run(input);
  });
}

Result<void> OwnClient::finish() {
  for (Instant deadline = errand_.node.clock.now() + kOwnPatience; !running_.requests.empty();) {
    CAIRN_TRY_VOID(errand_.await(replies_));
    CAIRN_TRY(const std::string all, replies_.get());
    std::string_view replies = all, trouble;
    Batch again;
    for (auto& [request, repeated] : running_.requests) {
      const std::string_view reply = take_replies(replies, request.commands);
      if (transfer::is_passing(reply)) {
        again.requests.emplace_back(std::move(request), repeated || reply.starts_with("-INDETERMINATE"));
        trouble = reply;
      } else {
        deadline = errand_.node.clock.now() + kOwnPatience;
        if (request.done) CAIRN_TRY_VOID(request.done(reply, repeated));
      }
    }
    if (errand_.node.clock.now() > deadline) return transfer::leaves_of(trouble).error();
    CAIRN_TRY_VOID(rest(again.requests.empty() ? 0 : kRepeatPauseMs, [this] { return errand_.go_on(); }));
    start(std::move(again));
  }
  return {};
}

}  // namespace cairn::server::backup
