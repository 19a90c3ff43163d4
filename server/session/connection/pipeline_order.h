// Makes the commands of a connection take effect in the order in which they were sent, although their keys lie in
// different ranges (docs/design/commands.md#the-order-of-a-pipeline).
//
// Example: a client pipelines SET a 1, SET b 1, SET c 1 and SET d 1. Range 5 has a and b, 6 has c, and 7 has d.
// 1. Without the last two commands, both SETs would go to range 5 at once, whose leader keeps them in order.
// 2. Without the last command, SET c would wait here until the first two have been answered.
// 3. With all four, waiting would cost three commits in a row. So they run as one transaction, which is called a run.
#pragma once

#include <optional>
#include <vector>

#include "base/lazy_queue.h"
#include "server/call/command_call.h"
#include "server/call/command_sink.h"
#include "server/commands/keys.h"
#include "server/session/buffers/input_buffer.h"
#include "server/session/buffers/reply_queue.h"
#include "server/session/connection/key_locator.h"
#include "server/session/connection/pipeline_failure.h"

namespace cairn::server {

// Invariant: the commands that are under way are in one Lane, or are one run, or are the parts of one command.
// Invariant: the queue is sorted by sequence. Its commands come after all that are under way, or have been taken back
// from a range, in which case the later ones are taken back too.
// Thread safety: none; part of its session.
class PipelineOrder {
 public:
  static constexpr size_t kRunCommandsMax = 1000, kRunBytesMax = 512U << 10U;

  // What the owner has to do next.
  struct Step {
    OwnedCommand command = {};           // It is to be executed, or to be answered with `refusal`.
    std::string_view refusal = {};       // An error text.
    std::vector<OwnedCommand> run = {};  // These go to CommandSink::execute_run() instead.
  };

  PipelineOrder(const ClientState& client, CommandSink& sink, const InputBuffer& input, const ReplyQueue& replies,
                const KeyLocator& places)
      : client_(client), sink_(sink), lanes_(sink.lanes()), input_(input), replies_(replies), places_(places) {}

  // The command that is handled next takes this many bytes at the front of the input.
  void note_command_bytes(size_t bytes) { has_more_input_ = input_.size() > bytes; }
  // Returns true if the caller is to execute the command now. Otherwise the caller passes it to enqueue().
  bool try_start(const CommandSpec& spec, Argv argv, KeyPlace place, const ReplySlot& where) {
    const Way way{place, where.consistency, replies_.command_of(where.sequence) != where.sequence};
    // Most commands have nothing under way before them. Their lane is looked up only if another one follows in time.
    if (queue_.empty() && where.sequence == replies_.oldest() && (stays_in_lane_ || !has_more_input_) &&
        !is_ordered(place.keyspace)) {
      unresolved_ = way;
      note_start(spec, where.sequence);
      return true;
    }
    return try_start_in_lane(spec, way, is_ordered(place.keyspace) ? first_key(spec, argv) : "", where.sequence);
  }
  void enqueue(const CommandCall& call) { queue_.emplace_back(call); }  // take_step() returns it later.
  // No command starts beside those that are under way. Call this for a command that may use any key.
  void close_lane() { set_lane({}); }

  bool has_queued() const { return !queue_.empty(); }
  bool has_step() const { return !queue_.empty() && (is_streaming_ || is_first(queue_.front())); }
  Step take_step();  // Requires: has_step(). The step is empty if the next command has to wait after all.

  // Decides about a command that was executed, has not run, and is about to be sent to a range. `has_moved`: that is
  // not the range of its lane. Returns true if the command is queued again, and must not be sent.
  bool try_take_back(const OwnedCommand& command, bool has_moved);
  // Takes back a run that has changed nothing. Its commands run in runs of at most `commands_max`.
  void take_back_run(std::vector<OwnedCommand> run, size_t commands_max);

  // Call this with each error that is the reply of a command, before the ReplyQueue gets it.
  void note_error(uint64_t sequence, std::string_view error);
  // The same for a command that has no place in the ReplyQueue, because it is refused at once.
  void note_refusal(std::string_view error) { refuse_behind_failure(next_sequence(), error); }
  void watch_unread_input(const bool& has_unread) { has_unread_input_ = &has_unread; }
  // Call this when replies have left, and when input has come.
  void follow_failure() {
    if (failure_.is_open()) [[unlikely]]
      failure_.close_if_told({replies_.oldest(), next_sequence(), input_.consumed() + input_.size(),
                              has_unread_input_ != nullptr && *has_unread_input_});
  }
  const PipelineFailure& failure() const { return failure_; }

  void refuse_all_for_closed_client() { client_gave_up_ = true; }
  void clear() { queue_.clear(); }

 private:
  // What decides the lane of a command, besides its key in an ordered keyspace.
  struct Way {
    KeyPlace place;
    Consistency consistency = Consistency::kDefault;
    bool is_part = false;
  };

  bool try_start_in_lane(const CommandSpec& spec, const Way& way, std::string_view key, uint64_t sequence);
  void set_lane(const Lane& lane) {
    lane_ = lane;
    unresolved_.reset();
  }
  void note_start(const CommandSpec& spec, uint64_t sequence) {
    if ((spec.flags & kWrite) != 0) writes_until_ = sequence + 1;
  }
  const Lane& current_lane();
  uint64_t next_sequence() const { return replies_.oldest() + replies_.size(); }
  // Whether all earlier commands of the connection are answered.
  bool is_first(uint64_t sequence) const { return replies_.command_of(sequence) == replies_.oldest(); }
  bool is_first(const OwnedCommand& command) const { return is_first(command.target().sequence); }
  Lane lane_of(const Way& way, std::string_view key) const;
  Lane lane_of(const OwnedCommand& command) const;
  bool may_follow(const CommandSpec& spec, const Lane& next);
  void refuse_behind_failure(uint64_t next, std::string_view error);
  bool can_join_run(const OwnedCommand& command) const;
  size_t length_of_next_run();
  void insert(OwnedCommand command);

  const ClientState& client_;
  const CommandSink& sink_;
  Lanes& lanes_;
  const InputBuffer& input_;
  const ReplyQueue& replies_;
  const KeyLocator& places_;
  LazyQueue<OwnedCommand, 16> queue_;
  Lane lane_;  // The lane of the last command that has started, unless that command is `unresolved_`.
  std::optional<Way> unresolved_;
  bool is_streaming_ = false;  // That command came from the queue, and the next one may be able to follow it.
  bool has_more_input_ = false;
  // The last pipeline had one range, so the next one starts without waiting for its other commands to be parsed.
  bool stays_in_lane_ = false;
  bool client_gave_up_ = false;
  uint64_t writes_until_ = 0;  // The sequence behind that of the last write that has started.
  uint64_t moved_until_ = 0;   // Commands below this sequence were sent in a lane whose range has changed since.
  // Runs that begin below the sequence `shortened_until_` have at most `shortened_to_` commands.
  uint64_t shortened_until_ = 0;
  size_t shortened_to_ = 0;
  PipelineFailure failure_;
  const bool* has_unread_input_ = nullptr;
};

}  // namespace cairn::server
