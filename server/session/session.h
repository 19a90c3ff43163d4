// One client connection without its socket: parses requests, answers what concerns the connection or this
// node, hands the rest to the CommandSink, and lets the replies leave in the order of the commands.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/call/command_sink.h"
#include "server/commands/command.h"
#include "server/resp/parser.h"
#include "server/resp/writer.h"
#include "server/session/hub.h"
#include "server/session/parts/client_state.h"
#include "server/session/parts/command_latency.h"
#include "server/session/parts/command_stats.h"
#include "server/session/parts/input_buffer.h"
#include "server/session/parts/large_commands.h"
#include "server/session/parts/output_buffer.h"
#include "server/session/parts/reply_queue.h"
#include "server/session/parts/reply_times.h"
#include "sharding/slot.h"

namespace cairn::server {

struct LateAnswer;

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
  int fd = -1;                    // only shown
  CommandStats* stats = nullptr;  // may be null; outlives the session
};

// Thread safety: none; everything happens on the connection's loop, deliver() too. Lifetime: `sink` outlives
// the session. Once the connection is gone call on_close() and forget the id: replies that still come for it
// are dropped by the node.
class Session : private ReplyObserver {
 public:
  Session(uint64_t id, CommandSink& sink, SessionOptions options);
  Session(const Session&) = delete;
  Session& operator=(const Session&) = delete;

  uint64_t id() const { return client_.id; }

  // Bytes from the client, in any pieces.
  void on_input(std::string_view bytes);
  // The same without a copy: read into input_space(), then say how much was read. No other call in between.
  std::span<char> input_space(size_t bytes) { return input_.space(bytes); }
  void input_filled(size_t bytes);

  // The client sends nothing after what it has sent, and may be gone. Commands that can run at once still do; those
  // that would have to wait for the end of a pause, for memory or for a leader are refused.
  void on_client_end();

  // Bytes for the client. The owner sends from the front and consumes what was sent, or takes everything. Once it is
  // empty he calls on_output_sent(), which goes on with commands that had to wait.
  OutputBuffer& output() { return output_; }
  const OutputBuffer& output() const { return output_; }
  void on_output_sent();
  // True: there is more to run, and other connections come first. The owner calls go_on() in his next turn.
  bool yields() const { return yields_; }
  void go_on();

  // The late reply of a command given to the sink. May go on with commands that had to wait, and so call the
  // sink before it returns. A sequence that is unknown or was answered before is ignored.
  void deliver(uint64_t sequence, std::string_view bytes);

  // A message or an invalidation, never while a command of this connection runs. `shared` has the same bytes, or is
  // null. A client that has not taken client.pubsub_hard_bytes is killed.
  void push(std::string_view bytes, bool behind_replies, const SharedBytes* shared = nullptr);
  bool owes_reply(uint64_t sequence) const { return sequence >= replies_.oldest(); }
  bool subscribed() const { return client_.subscribed; }
  bool listens() const { return client_.subscribed || client_.monitor; }

  // True: read nothing more from the client for now.
  bool paused() const { return loaded() || awaits_replies() || yields_; }
  // True: commands that were read wait until output() has left.
  bool resting() const {
    return output_.size() >= options_.limits.output_rest && !input_.empty() &&
           input_.size() < options_.limits.input_rest;
  }
  // True: nothing is to be answered or sent, whatever else may come.
  bool idle() const { return replies_.empty() && output_.empty() && !postponed_ && !yields_; }
  // Gives back what an idle connection keeps for the next command.
  void trim();
  // The memory that reserve_room() refused is there: read on.
  void room_granted(size_t bytes);
  // Every quarter of a second: takes the room of a large command that comes slowly.
  void watch_upload();
  // True: close the connection as soon as output() is sent. Nothing more will be read or answered.
  bool wants_close() const { return (client_.closing && replies_.empty()) || killed_; }
  // True: close it now, whatever of output() the client has not taken.
  bool killed() const { return killed_; }
  void kill();
  void on_close();

  // A command waits for the end of a CLIENT PAUSE.
  bool postponed() const { return postponed_; }
  void resume();
  bool blocked() const { return blocked_ || postponed_; }
  // The node stops: blocking commands end as if their time was over.
  void stop_blocking();

  size_t pending_bytes() const { return output_.size() + replies_.held_bytes(); }
  size_t outstanding_commands() const { return replies_.size(); }
  size_t input_bytes() const { return input_.size(); }
  // Buffers of this connection.
  size_t memory_bytes() const {
    return sizeof(Session) + input_.capacity() + parser_.taken() + output_.capacity() + replies_.held_bytes();
  }
  uint64_t commands() const { return commands_; }
  int proto() const { return client_.proto; }
  bool authenticated() const { return client_.authenticated || sink_.requirepass().empty(); }
  // Its client adds up what the nodes say of their slots: it has asked for the slot map, here or on another connection.
  bool of_cluster_client() const;
  bool read_only() const { return client_.read_only; }  // READONLY was sent: reads may be served by followers
  const WrittenSlots& written() const { return written_; }
  const std::string& name() const { return client_.name; }
  const std::string& peer_address() const { return client_.peer_address; }
  const std::string& local_address() const { return client_.local_address; }
  Instant last_input() const { return last_input_; }
  Instant created() const { return created_; }
  // One line of CLIENT LIST, without the line end.
  std::string client_line() const;

 private:
  friend class LoadingSession;  // moves a client from one session to another

  bool loaded() const {
    return replies_.size() >= options_.limits.outstanding_commands_max ||
           replies_.expected_bytes() >= options_.limits.expected_bytes_max ||
           pending_bytes() >= options_.limits.pending_bytes_max || postponed_ || wants_room() ||
           (!replies_.empty() && sink_.crowded());
  }
  // A command that runs everywhere waits for all earlier replies, and all later commands wait for its own: what one
  // connection sends happens in its order. Only SCANs, which change nothing, run side by side.
  bool scanning() const { return runs_alone_ && scans_ && held_ == nullptr; }
  bool joins_scans(const CommandSpec* spec) const;
  bool awaits_replies() const { return (runs_alone_ || held_ != nullptr) && !replies_.empty(); }
  // A reply that is not for the client as it comes.
  struct Awaited {
    enum class Kind : uint8_t { kNone, kWatch, kExec, kScript };
    Kind kind = Kind::kNone;
    uint64_t sequence = 0;
    KeyPlace place;
    std::vector<std::string> keys;        // kWatch; the words of a kScript
    std::vector<QueuedCommand> commands;  // kExec
  };
  // Memory for a large command: one of a session at a time, until it has its reply.
  enum class Room : uint8_t { kNone, kWanted, kFilling, kSlow, kAnswering };
  bool wants_room() const {
    return room_ == Room::kWanted || (room_ == Room::kAnswering && parser_.announced() > kLargeCommandBytes);
  }
  void leave_room();
  bool seek_room();  // true: the command was refused, and what comes behind it is to be read
  void refuse_room();
  void count_slow_upload(size_t bytes);
  void drop_silent_upload();
  static size_t bytes_of(Argv argv);  // about what they take in memory
  void process();
  size_t arrived() const { return input_.size() + parser_.taken(); }  // bytes of the command that comes
  bool has_work() const { return !input_.empty() || held_ != nullptr; }
  bool may_run() const { return !client_.closing && !loaded() && !resting() && (!awaits_replies() || scanning()); }
  bool used_up() const { return worked_ >= options_.limits.slice; }
  bool step();       // false: nothing more can be done now
  void note_time();  // the clock, between two commands
  // False: execute() answers it with an error, whatever the state of the node is.
  bool acceptable(const CommandSpec& spec, Argv argv) const;
  void refuse_waiting(const CommandSpec& spec, std::string_view error);
  void execute(const CommandSpec* spec, Argv argv);  // null: unknown
  void execute_in_range(const CommandSpec& spec, Argv argv);
  void execute_scattered(const CommandSpec& spec, Argv argv);
  bool order_by_slot(Argv keys);  // false: one command takes them all
  bool order_by_place(Argv keys);
  void hand_over_parts();
  void execute_everywhere(const CommandSpec& spec, Argv argv);
  bool scan_at_once(const CommandSpec& spec, Argv argv, KeyPlace place, uint64_t sequence);
  bool run_alone(const CommandSpec& spec, Argv argv);  // false: it is held until the earlier replies have come
  void execute_held();
  // session_consistency.cc
  std::optional<Consistency> prefixed_level(Argv argv) const;  // of a CAIRN.WITH whose command may run
  Argv words() const { return parser_.argv().subspan(with_ ? 2 : 0); }
  ReplySlot slot_for(const CommandSpec& spec, uint64_t sequence);
  // session_blocking.cc
  static bool blocks(const CommandSpec& spec, Argv argv);
  void execute_blocking(const CommandSpec& spec, Argv argv);
  void unblocked(const CommandTrace& trace, std::string_view reply);
  // session_keyspaces.cc
  // Of all keys of a command; none: they are in several. Requires: it has keys.
  std::optional<KeyPlace> place_of_keys(const CommandSpec& spec, Argv argv) const;
  const Selection& selection() const {
    return client_.transaction.selected() ? *client_.transaction.selected() : client_.selected;
  }
  KeyPlace place_of(std::string_view key) const {
    return {hub_.keyspaces.keyspace_of(selection(), key), sharding::key_slot(key), selection().database};
  }
  bool is_whole(KeyspaceId keyspace) const {
    return is_default(keyspace) ? sink_.whole() : (keyspace.value & kWholeKeyspace) != 0;
  }
  bool together(KeyPlace a, KeyPlace b) const;
  bool patterns_stay_in_keyspace(const CommandSpec& spec, Argv argv, KeyspaceId keyspace) const;
  void refuse_apart(const CommandSpec& spec, Argv argv);
  bool concerns_databases(const CommandSpec& spec, Argv argv);
  void execute_swap(const CommandSpec& spec, Argv argv);

  // What a command is accounted for as, and shown as in the slow log.
  struct Account {
    const CommandSpec* spec = nullptr;  // null: it is part of something that is accounted for as a whole
    const SubcommandSpec* subcommand = nullptr;
    Argv argv;
    const std::vector<QueuedCommand>* commands = nullptr;  // of EXEC
  };

  // session_scripts.cc
  Result<const CommandSpec*> resolve_script(const CommandSpec& spec, Argv argv, const Selection& selected,
                                            KeyspaceId keyspace, uint8_t options, std::string& header,
                                            std::vector<std::string_view>& words);
  void execute_script(const CommandSpec& spec, Argv argv);
  bool send_script_on(std::string_view reply);
  std::string queued_script(const QueuedCommand& command, KeyPlace place);
  SharedValues::Currency libraries_for(const CommandSpec& spec, Argv argv);
  void execute_publish(const CommandSpec& spec, Argv argv);
  // session_listening.cc
  bool may_run_subscribed(const CommandSpec& spec) const;
  void show_to_monitors(const CommandSpec& spec, const SubcommandSpec* subcommand, Argv argv);
  void begin_tracked(const CommandSpec& spec);
  void track_reads(const CommandSpec& spec, Argv argv, uint64_t sequence);
  bool any_tracked() const { return hub_.listeners.tracking.connections() != 0; }
  // session_transaction.cc
  void execute_transaction(SessionCommand command, Argv argv);
  void execute_watch(Argv argv);
  void execute_exec();
  void queue_command(const CommandSpec& spec, const SubcommandSpec* subcommand, Argv argv);
  bool too_much(Argv argv);
  bool join_transaction(const CommandSpec& spec, Argv argv, KeyPlace& place);
  void hand_over_halves(const CommandSpec& spec, Argv argv, KeyPlace place);
  void answer_exec(const std::vector<QueuedCommand>& commands);
  void answer_queued(const QueuedCommand& command, std::string& target);
  void hand_over_awaited(const CommandSpec& spec, Argv argv, KeyPlace place, const Account& account);
  std::string take_awaited(std::string_view bytes);
  void take_marks(const Awaited& awaited, std::string_view marks, RespWriter& reply);
  void merge_exec(const std::vector<QueuedCommand>& commands, std::string_view replies, std::string& out);
  void answer_status(std::string_view text);

  void time_reply(const CommandSpec& spec, uint64_t sequence);  // how long its reply takes
  // Hands one command to the sink under `sequence`, which was just opened.
  void hand_over(const CommandSpec& spec, Argv argv, KeyPlace place, uint64_t sequence, const Account& account);
  void hand_over(const CommandSpec& spec, Argv argv, KeyPlace place, uint64_t sequence) {
    hand_over(spec, argv, place, sequence, {&spec, nullptr, argv, nullptr});
  }
  // Subcommands that run on the leader of a range: MEMORY USAGE, CLUSTER COUNTKEYSINSLOT and GETKEYSINSLOT.
  bool runs_in_range(const SubcommandSpec& subcommand) const;
  void execute_subcommand(const SubcommandSpec& subcommand, Argv argv);
  bool pauses(const CommandSpec& spec) const;                // a CLIENT PAUSE holds it back
  bool redirected(const CommandSpec& spec, KeyPlace place);  // answered with MOVED
  bool looks_like_http(std::string_view name) const;

  void answer_error(std::string_view text);
  void answer_unknown(Argv argv);
  // The answers to commands of CommandPlace::kConnection.
  void answer(const CommandSpec& spec, const SubcommandSpec* subcommand, Argv argv, RespWriter& reply,
              LateAnswer* late = nullptr);
  void execute_own(const CommandSpec& spec, const SubcommandSpec* subcommand, Argv argv);
  // CLIENT REPLY says whether its own answer is sent, too.
  void switch_replies(std::string_view subcommand, Argv argv);
  // cluster_clients.cc
  // Of a connection that has not asked for the map: it belongs to a client that has, before the map changed.
  bool follows_old_map();

  // The command that was begun at started_ has its reply, or will have it later as `sequence`. `commits`: all that is
  // left is the commit of what it has written.
  void answered(const Account& account, std::string_view reply);
  void answered_later(const Account& account, uint64_t sequence, bool commits = false);
  void late_reply(const CommandTrace& trace, std::string_view reply) override;
  void begin_trace(CommandTrace& trace, const Account& account) const;
  void account(const CommandTrace& trace, std::string_view reply, Duration took);
  void account_inner(const CommandTrace& trace, std::string_view replies, Duration took);
  void pack_for_log(const Account& account, std::string& out) const;

  CommandSink& sink_;
  SessionHub& hub_;  // the sink's
  SessionOptions options_;
  ClientState client_;
  RequestParser parser_;
  InputBuffer input_;
  OutputBuffer output_;
  ReplyQueue replies_;
  LatencyTracker latency_;
  ReplyTimes reply_times_;

  bool processing_ = false;
  bool killed_ = false;
  bool postponed_ = false;
  bool client_ended_ = false;
  bool yields_ = false;
  bool blocked_ = false;
  bool may_block_ = true;
  WrittenSlots written_;
  std::optional<Consistency> with_;  // of the command that runs
  Duration worked_ = 0;              // in this turn
  Room room_ = Room::kNone;
  size_t upload_seen_ = 0;             // of a large command, when watch_upload() looked last; kNotSeen: it did not
  size_t slow_bytes_ = 0;              // of it, counted in the hub
  bool runs_alone_ = false;            // an everywhere-command was started: nothing more before its reply
  bool scans_ = false;                 // it is a SCAN, or several
  const CommandSpec* held_ = nullptr;  // an everywhere-command that waits for earlier replies
  std::vector<std::string> held_argv_;
  Awaited awaited_;
  const CommandSpec* last_command_ = nullptr;
  const SubcommandSpec* last_subcommand_ = nullptr;
  uint64_t commands_ = 0;
  Instant created_ = 0;
  Instant last_input_ = 0;
  Instant started_ = 0;  // of the command being executed; its end is the start of the next one of the pipeline
  CommandTrace trace_;   // scratch

  // A command of many slots that is being handed over. It stays at the front of the input until its last part is out.
  struct Scattering {
    const CommandSpec* spec = nullptr;  // null: none
    const char* input = nullptr;        // where the input was when order_ and the parser's argv() were made
    uint64_t parent = 0;
    uint32_t part = 0;
    size_t next = 0;      // in order_
    size_t consumed = 0;  // bytes of input
  };
  Scattering scattering_;
  // Scratch of execute_scattered.
  std::vector<uint64_t> order_;
  std::vector<uint16_t> slots_;
  std::vector<KeyPlace> places_;  // of the parts, by the upper half in order_; empty: that is a slot
  std::vector<uint32_t> part_of_key_;
  std::vector<std::string_view> part_argv_;
  std::string moved_to_;
};

}  // namespace cairn::server
