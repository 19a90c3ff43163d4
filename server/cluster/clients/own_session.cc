#include "server/cluster/clients/own_session.h"

#include "base/assert.h"
#include "server/cluster/clients/command_router.h"
#include "server/commands/acl/user.h"
#include "server/session/session.h"

namespace cairn::server {

OwnSession::OwnSession(CommandRouter& router, Executor& loop) : router_(router), loop_(loop) {}

OwnSession::~OwnSession() {
  if (!session_) return;
  session_->on_close();
  router_.remove_session(session_->id());
}

void OwnSession::run(const Batch& batch, Done done) {
  CAIRN_ASSERT(!done_);
  done_ = std::move(done);
  if (!session_) {
    SessionOptions options{.limits = {}, .peer_address = "restore:0", .local_address = "restore:0"};
    options.limits.parser.command_bytes_max = options.limits.parser.value_bytes_max = kCommandBytesMax;
    session_ = std::make_unique<Session>(router_.new_session_id(), router_, std::move(options));
    router_.add_session(*session_);
  }
  ClientState client = session_->client();
  client.login = {};
  client.login.user = std::make_shared<const acl::User>(acl::User::initial_default());
  client.authenticated = client.of_node = true;
  client.import = batch.import;
  client.writes = batch.writes;
  session_->take_over(std::move(client), {});
  session_->on_input(batch.commands);
  collect_replies();
}

void OwnSession::collect_replies() {
  if (session_->yields()) session_->go_on();
  replies_ += session_->output().take();
  session_->on_output_sent();
  if (session_->wants_close())
    return std::exchange(done_, {})(Error{ErrorCode::kUnavailable, "the session of the restore was closed"});
  if (session_->idle() && session_->input_bytes() == 0) return std::exchange(done_, {})(std::exchange(replies_, {}));
  loop_.run_after(session_->yields() ? 0 : kMillisecond, [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->collect_replies();
  });
}

}  // namespace cairn::server
