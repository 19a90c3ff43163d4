// Client connections while the node loads its data. They get the answers that a loading Redis gives, as to AUTH and
// INFO, and LOADING for commands that need data. When the node is ready, a Session takes the connection over.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "server/call/command_sink.h"
#include "server/session/hub.h"
#include "server/session/session.h"

namespace cairn::server {

// Stands in for the node while that has no data yet. Thread safety: on the loop of its connections.
class LoadingSink final : public CommandSink {
 public:
  // Returns how many bytes of the data have been read, and how many there are.
  using Progress = std::function<std::pair<uint64_t, uint64_t>()>;
  // `second_password` is accepted beside `requirepass`; see SharedSettings.
  LoadingSink(const Clock& clock, std::string requirepass, std::map<std::string, std::string> parameters,
              Progress progress, std::string second_password = {})
      : clock_(clock),
        requirepass_(std::move(requirepass)),
        hub_(std::move(parameters)),
        progress_(std::move(progress)),
        since_ms_(clock.wall_ms()) {
    hub_.settings.second_password = std::move(second_password);
  }

  bool execute(const CommandSpec&, Argv, KeyPlace, ReplySlot, int, RespWriter& reply) override;
  void execute_everywhere(const CommandSpec&, Argv, KeyPlace, ReplySlot, int) override {
  }  // LoadingSession never sends such a command.
  bool whole() const override { return true; }
  RedirectMode redirect_mode() const override { return RedirectMode::kNever; }
  bool advertised_here(KeyPlace, ListenerKind, std::string*) const override { return true; }
  Topology topology() const override { return {}; }
  Instant now() const override { return clock_.now(); }
  uint64_t wall_us() const override { return clock_.wall_ms() * 1000; }
  InfoSections info_sections(Argv wanted) const override;
  SessionHub& hub() override { return hub_; }
  std::string_view requirepass() const override { return requirepass_; }

  // Neither the level nor the membership is known yet. A command that needs them is refused as LOADING, or runs later.
  uint32_t level() const override { return kBuildLevel; }

 private:
  const Clock& clock_;
  const std::string requirepass_;
  SessionHub hub_;
  const Progress progress_;
  const uint64_t since_ms_;
};

// One connection during the loading. Each command is either answered here, or left whole in the input for the Session
// that takes over.
class LoadingSession {
 public:
  LoadingSession(uint64_t id, CommandSink& sink, const SessionOptions& options);

  void run_or_hold_client_input(std::string_view bytes);
  std::string& output() { return output_; }  // The bytes for the client. The owner removes what it has sent.
  // Whether the owner should stop reading from the client for now.
  bool paused() const { return waits_ || input_.size() + queued_bytes_ >= kHeld || output_.size() >= kHeld; }
  // Whether the owner should close the connection once output() is sent.
  bool wants_close() const { return session_.wants_close(); }
  Session& session() { return session_; }

  // What the next Session needs to take the connection over.
  struct Rest {
    // The state of the connection. The commands of its open MULTI are not in here, but in `queued`.
    ClientState client;
    Session::Queued queued;  // The commands of the open transaction. The client has had their replies.
    std::string input;       // Requests that are not answered yet.
    std::string output;      // Replies that are not sent yet.
  };
  Rest take_state_for_handover();
  // The connection continues in `next`, a new session of the node.
  static void go_on(Rest state, Session& next);

 private:
  static constexpr size_t kHeld = 1u << 20;

  void run_or_refuse_command(std::string_view command);
  void forward_to_inner_session(std::string_view command);

  Session session_;
  RequestParser parser_;
  const bool can_judge_admin_;  // If not, admin commands get LOADING.
  std::string input_, output_;
  bool waits_ = false;      // The next command is too large, or only the Session that takes over can answer it.
  Session::Queued queued_;  // The commands since MULTI. `session_` has queued stand-ins for most of them.
  size_t queued_bytes_ = 0;
};

}  // namespace cairn::server
