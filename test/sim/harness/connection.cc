#include "test/sim/harness/connection.h"

#include <fmt/format.h>

#include "server/resp/reply_parser.h"
#include "server/session/answers/loading_session.h"
#include "test/sim/client.h"

namespace cairn::sim {

Connection::Connection(Cluster& cluster, SimMachine& machine, Port port)
    : cluster_(cluster), machine_(machine), port_(port) {
  cluster_.observe(*this);
  if (machine_.running()) open();
}

Connection::Connection(Cluster& cluster, SimMachine& machine, const std::vector<Words>& early)
    : Connection(cluster, machine) {
  server::LoadingSink sink(machine_.clock(), {}, {}, [] { return std::pair<uint64_t, uint64_t>(0, 1); });
  // The daemon gives it the id of the session that follows. A new node begins with 1.
  server::SessionOptions options;
  options.peer_address = "early:1";
  server::LoadingSession loading(1, sink, options);
  for (const Words& command : early) loading.run_or_hold_client_input(command_bytes(unanswered_.emplace_back(command)));
  cluster_.start(machine_);
  open();
  server::LoadingSession::go_on(loading.take_state_for_handover(), *session_);
  output_ready(machine_, session_->id());
}

Connection::~Connection() {
  life_.end();
  close();
  cluster_.forget(*this);
}

void Connection::open() {
  server::CommandRouter& router = machine_.node()->data_plane().router();
  const uint64_t id = router.new_session_id();
  server::SessionOptions options;
  options.peer_address = fmt::format("client{}:1", id);
  options.cluster_port = port_ == Port::kCluster;
  session_ = std::make_unique<server::Session>(id, router, options);
  router.add_session(*session_);
}

void Connection::close() {
  if (!session_) return;
  session_->on_close();
  machine_.node()->data_plane().router().remove_session(session_->id());
  session_.reset();
}

void Connection::machine_gone(SimMachine& machine) {
  if (&machine == &machine_) close();
}

void Connection::on_loop(Task task) {
  machine_.run_on_loop(life_.guard([this, task = std::move(task)]() mutable {
    if (session_) task();
  }));
}

void Connection::output_ready(SimMachine& machine, uint64_t session) {
  if (&machine != &machine_ || !session_ || session_->id() != session || std::exchange(pumping_, true)) return;
  on_loop([this] {
    pumping_ = false;
    pump();
  });
}

void Connection::pump() {
  while (session_->yields() || !session_->output().empty()) {
    take(session_->output().take());
    session_->yields() ? session_->go_on() : session_->on_output_sent();
  }
  if (session_->wants_close()) close();
}

void Connection::take(std::string_view bytes) {
  received_ += bytes;
  std::string_view rest = received_;
  for (size_t length = 0; server::reply_length(rest, length) == server::ReplyState::kComplete;) {
    cluster_.world().trace("reply", hash64(rest.substr(0, length)));
    Reply reply = Reply::read(rest);
    if (cluster_.world().verbose) fmt::print("{:>20} {} <- {}\n", machine_.address(), session_->id(), to_text(reply));
    const bool push = reply.type == '>' && !reply.items.front().text.ends_with("subscribe");
    push ? pushes_.push_back(std::move(reply)) : replies_.push_back(std::move(reply));
  }
  received_.erase(0, received_.size() - rest.size());
}

void Connection::send(const std::vector<Words>& commands) {
  std::string bytes;
  for (const Words& command : commands) {
    if (cluster_.world().verbose && session_)
      fmt::print("{:>20} {} -> {}\n", machine_.address(), session_->id(), to_text(command));
    bytes += command_bytes(unanswered_.emplace_back(command));
  }
  on_loop([this, bytes = std::move(bytes)] {
    session_->on_input(bytes);
    pump();
  });
}

void Connection::close_sending_side() {
  on_loop([this] {
    session_->on_client_end();
    pump();
  });
}

Reply Connection::receive() {
  // With tiny pages, a transaction across ranges fetches a large value in hundreds of round trips.
  constexpr uint64_t kTripsMax = 2000;
  if (!cluster_.run_until([this] { return has_reply(); }, Cluster::kPatience + kTripsMax * cluster_.network().distance))
    throw Violation(fmt::format("{} does not answer {}", machine_.address(), to_text(unanswered_.front())));
  unanswered_.pop_front();
  if (replies_.empty()) return {};
  Reply reply = std::move(replies_.front());
  replies_.pop_front();
  return reply;
}

std::vector<Reply> Connection::ask_all(const std::vector<Words>& commands) {
  send(commands);
  std::vector<Reply> replies;
  while (replies.size() < commands.size()) replies.push_back(receive());
  return replies;
}

Reply Connection::require(const Words& command) {
  Reply reply = ask(command);
  if (reply.error() || reply.in_doubt())
    throw Violation(fmt::format("{} answers {} with {}", machine_.address(), to_text(command), to_text(reply)));
  return reply;
}

void Connection::expect_silence() const {
  if (replies_.size() > unanswered_.size())
    throw Violation(fmt::format("{} sends a reply too many: {}", machine_.address(), to_text(replies_.back())));
}

}  // namespace cairn::sim
