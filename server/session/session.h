// One client connection without its socket: parses requests, answers what concerns the connection or this
// node, hands the rest to the CommandSink, and lets the replies leave in the order of the commands.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/session/buffers/output_buffer.h"
#include "server/session/command_dispatcher.h"
#include "server/session/large_commands.h"
#include "server/session/login_check.h"
#include "server/session/pipeline_prefetcher.h"
#include "server/session/push_sender.h"
#include "server/session/scatter_gather.h"
#include "server/session/session_transaction.h"

namespace cairn::server {

struct SessionLimits {
  ParserLimits parser;
  // When either is reached no further command is read until replies have left: the bound of a pipeline.
  size_t outstanding_commands_max = 10'000;
  size_t pending_bytes_max = 64 * 1024 * 1024;  // requests without a reply, held replies and output
  // Likewise when so much is expected of replies that come from other nodes or from disk: nobody can call them back
  // when the client reads none of them. A new connection has 8 such commands under way, and more as small replies come.
  size_t expected_bytes_max = 4 * 1024 * 1024;
  // With so much unsent output no further command is executed either, but requests are read: they take less memory than
  // their replies. A client that goes on sending until `input_rest` has come waits, it seems, for being read before it
  // reads, and is served on.
  size_t output_rest = 1024 * 1024;
  size_t input_rest = 256 * 1024;
  // After so much work on one connection's commands others come first.
  Duration slice = kMillisecond;
};

struct SessionOptions {
  SessionLimits limits;
  std::string peer_address;       // "host:port" of the client
  std::string local_address;      // "host:port" it connected to
  bool cluster_port = false;      // that address is the one that the slot map names for cluster clients alone
  int fd = -1;                    // only shown
  CommandStats* stats = nullptr;  // may be null; outlives the session
  bool tls = false;
  std::string certificate_name = {};  // with client.tls_user: cn, the common name of the client's verified certificate
  bool sentinel_port = false;         // `local_address` is that of client.sentinel_listen.
  bool internal_port = false;         // `local_address` is one of `client.internal_*`.
};

// Thread safety: none; everything happens on the connection's loop, deliver() too. Lifetime: `sink` outlives
// the session. Once the connection is gone call on_close() and forget the id: replies that still come for it
// are dropped by the node.
class Session {
 public:
  Session(uint64_t id, CommandSink& sink, SessionOptions options);
  Session(const Session&) = delete;
  Session& operator=(const Session&) = delete;

  uint64_t id() const { return client_.id; }
  const ClientState& client() const { return client_; }
  // The client comes from another session, which has answered the commands in `queued` with QUEUED.
  using Queued = std::vector<std::vector<std::string>>;
  void take_over(ClientState client, const Queued& queued);
  void limit_to_one_keyspace() { client_.sees_one_keyspace = true; }

  // Bytes from the client, in any pieces.
  void on_input(std::string_view bytes);
  // The same without a copy: read into input_space(), then say how much was read. No other call in between.
  std::span<char> input_space(size_t bytes) { return input_.space(bytes); }
  void input_filled(size_t bytes);

  // The client sends nothing after what it has sent, and may be gone. Commands that can run at once still do; those
  // that would have to wait for the end of a pause, for memory or for a leader are refused.
  // With `gave_up` every command that has not begun is refused: this node has stood still, so the client may have
  // written newer values elsewhere since. A second call may add that.
  void on_client_end(bool gave_up = false);

  // Bytes for the client. The owner sends from the front and consumes what was sent, or takes everything. Once it is
  // empty he calls on_output_sent(), which goes on with commands that had to wait.
  OutputBuffer& output() { return output_; }
  const OutputBuffer& output() const { return output_; }
  void on_output_sent();
  // True: there is more to run, and other connections come first. The owner calls go_on() in his next turn.
  bool yields() const { return yields_; }
  void go_on();

  // The late reply of a command given to the sink. May go on with commands that had to wait, and so call the
  // sink before it returns. A sequence that is unknown or was answered before is ignored. `at` is its time, or 0.
  void deliver(uint64_t sequence, std::string_view bytes, Instant at = 0);

  // Whoever hands back commands that the sink has not run calls go_on_with_queued() in a later iteration of the event
  // loop.
  PipelineOrder& order() { return sender_.order(); }
  void go_on_with_queued() { process(); }
  // Starts no further command until those that are under way have been answered.
  void await_replies() {
    if (!replies_.empty()) sender_.await_replies();
  }
  const PipelineFailure& pipeline_failure() const { return sender_.order().failure(); }
  // `has_unread` tells whether the socket may have input that was not read yet. It lives as long as the session.
  void watch_unread_input(const bool& has_unread) { sender_.order().watch_unread_input(has_unread); }

  PushSender& pushes() { return pushes_; }

  // True: read nothing more from the client for now.
  bool paused() const { return loaded() || sender_.awaits_replies() || yields_ || lookahead_.awaits_blocks(); }
  // True: commands that were read wait until output() has left.
  bool resting() const {
    return output_.size() >= options_.limits.output_rest && !input_.empty() &&
           input_.size() < options_.limits.input_rest;
  }
  // True: nothing is to be answered or sent, whatever else may come.
  bool idle() const {
    return replies_.empty() && output_.empty() && !postponed() && !yields_ && !lookahead_.awaits_blocks();
  }
  // Gives back what an idle connection keeps for the next command.
  void trim();
  // The memory that reserve_room() refused is there: read on.
  void room_granted(size_t bytes);
  void blocks_came();  // See CommandSink::await_blocks().
  // Every quarter of a second: takes the room of a large command that comes slowly.
  void watch_upload();
  // True: close the connection as soon as output() is sent. Nothing more will be read or answered.
  bool wants_close() const { return (client_.closing && replies_.empty()) || client_.killed; }
  // True: close it now, whatever of output() the client has not taken.
  bool killed() const { return client_.killed; }
  void kill();
  void on_close();

  // A command waits for the end of a CLIENT PAUSE.
  bool postponed() const { return admission_.postponed(); }
  void resume();
  bool blocked() const { return sender_.barrier() == Barrier::Kind::kBlocked || postponed(); }
  // Whether a command has begun and is not answered yet that may use the keys of a running key move.
  bool uses_moving_keys() const { return admission_.uses_moving_keys(); }
  // The node stops: blocking commands end as if their time was over.
  void stop_blocking() { dispatcher_.stop_blocking(); }

  size_t pending_bytes() const { return output_.size() + replies_.held_bytes(); }
  size_t outstanding_commands() const { return replies_.size(); }
  // The commands with the sequences from `first` to before `second` are under way. One that only waits, such as BLPOP,
  // SAVE or CLIENT PAUSE itself, does not count.
  std::pair<uint64_t, uint64_t> commands_under_way() const;
  size_t input_bytes() const { return input_.size(); }
  // Buffers of this connection.
  size_t memory_bytes() const;
  // Returns how much of memory_bytes() the session has reserved itself, for large replies that have not left.
  size_t recount_replies();
  LoginCheck& login() { return login_; }
  const LoginCheck& login() const { return login_; }
  bool of_cluster_client() const { return is_cluster_client(client_, sink_); }
  Instant last_input() const { return accounts_.last_input(); }
  Instant now() const { return sink_.now(); }
  Instant created() const { return created_; }
  // One line of CLIENT LIST, without the line end.
  std::string client_line() const;

 private:
  bool loaded() const {
    return replies_.size() >= options_.limits.outstanding_commands_max ||
           replies_.expected_bytes() >= options_.limits.expected_bytes_max ||
           pending_bytes() >= options_.limits.pending_bytes_max || postponed() || upload_.waits() ||
           (!replies_.empty() && sink_.crowded());
  }
  bool has_work() const { return !input_.empty() || sender_.barrier() == Barrier::Kind::kHeld; }
  bool may_run() const {
    return !client_.closing && !loaded() && !resting() &&
           (!sender_.awaits_replies() || sender_.barrier() <= Barrier::Kind::kAcross);
  }
  void process();
  void admit_commands();
  bool start_queued_commands();
  bool step(PreparedRun& run);  // false: nothing more can be done now
  void consume_command();
  void leave_room() {
    if (upload_.has_begun()) upload_.leave_room(replies_.empty() && !postponed() && !scatter_.under_way());
  }
  void refuse_room();

  CommandSink& sink_;
  SessionHub& hub_;  // the sink's
  SessionOptions options_;
  ClientState client_;
  RequestParser parser_;
  InputBuffer input_;
  OutputBuffer output_;
  CommandAccounting accounts_;
  ReplyQueue replies_;
  CommandSender sender_;
  ScatterGather scatter_;
  TransactionCommands transactions_;
  LargeCommandUpload upload_;
  PipelinePrefetcher lookahead_{input_, sender_.places(), client_, sink_};
  LoginCheck login_{*this, client_, sink_, sender_};
  CommandAdmission admission_;
  CommandDispatcher dispatcher_;
  PushSender pushes_{*this, client_, sink_, sender_, replies_, output_};

  MemoryReservation reply_memory_;
  const Instant created_;
  size_t command_bytes_ = 0;  // at the front of the input
  bool processing_ = false;
  bool yields_ = false;
};

}  // namespace cairn::server
