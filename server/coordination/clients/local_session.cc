#include "server/coordination/clients/local_session.h"

#include "base/assert.h"
#include "server/commands/acl/user.h"
#include "server/coordination/clients/command_router.h"
#include "server/session/session.h"

namespace cairn::server {

LocalSession::LocalSession(CommandRouter& router) : router_(router) {}

LocalSession::~LocalSession() {
  // During shutdown, the data plane has already removed the session from the hub, and its router must not be called.
  if (!session_ || router_.hub().find(session_->id()) == nullptr) return;
  session_->on_close();
  router_.remove_session(session_->id());
}

Session& LocalSession::open(SessionOptions options) {
  CAIRN_ASSERT(!session_);
  session_ = std::make_unique<Session>(router_.new_session_id(), router_, std::move(options));
  router_.add_session(*session_);
  router_.hub().set_local_owner(session_->id(), [this] { schedule_processing(); });
  return *session_;
}

void LocalSession::grant_all_rights() {
  ClientState client = session_->client();
  client.login = {};
  client.login.user = std::make_shared<const acl::User>(acl::User::make_initial_default_user());
  client.authenticated = client.of_node = true;
  session_->take_over(std::move(client), {});
  session_->limit_to_one_keyspace();
}

void LocalSession::run_commands(std::string_view commands, Done done, size_t reply_bytes_max) {
  CAIRN_ASSERT(session_ && !done_);
  done_ = std::move(done);
  kept_max_ = reply_bytes_max;
  session_->on_input(commands);
  schedule_processing();
}

void LocalSession::run_for_restore(const RestoreBatch& batch, std::function<void(Result<std::string>)> done) {
  if (!session_) {
    SessionOptions options{.limits = {}, .peer_address = "restore:0", .local_address = "restore:0"};
    options.limits.parser.command_bytes_max = options.limits.parser.value_bytes_max = kRestoreCommandBytesMax;
    open(std::move(options));
  }
  grant_all_rights();
  ClientState client = session_->client();
  client.import = batch.import;
  client.writes = batch.writes;
  session_->take_over(std::move(client), {});
  run_commands(batch.commands, [this, done = std::move(done)](std::string replies, bool /*answered*/) {
    if (session_->wants_close()) return done(Error{ErrorCode::kUnavailable, "the session of the restore was closed"});
    done(std::move(replies));
  });
}

// The work is deferred, because the session reports output while a delivery or another client's command is on the
// stack.
void LocalSession::schedule_processing() {
  if (!std::exchange(turn_scheduled_, true))
    router_.hub().run_after(0, life_.guard([this] { resume_and_collect_replies(); }));
}

void LocalSession::resume_and_collect_replies() {
  turn_scheduled_ = false;
  if (!done_) return;
  if (session_->yields()) session_->go_on();
  OutputBuffer& output = session_->output();
  for (; !output.empty(); output.consume(output.front().size()))
    replies_ += output.front().substr(0, kept_max_ - replies_.size());
  session_->on_output_sent();
  const bool answered = session_->idle() && session_->input_bytes() == 0 && !replies_.empty();
  if (answered || session_->wants_close()) return std::exchange(done_, {})(std::exchange(replies_, {}), answered);
  // The session sends no notification for output that the calls above have produced, so check for it here.
  if (session_->yields() || !output.empty()) schedule_processing();
}

}  // namespace cairn::server
