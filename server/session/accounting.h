// Records how long the commands of a connection took and how they ended, for INFO, SLOWLOG and LATENCY.
#pragma once

#include "server/call/command_sink.h"
#include "server/session/buffers/reply_queue.h"
#include "server/session/connection/client_state.h"
#include "server/session/hub.h"
#include "server/session/stats/reply_latencies.h"

namespace cairn::server {

// The command as the client sent it, which the statistics count and the slow log shows. The parts of a scattered
// command have a null `spec`, and are not counted.
struct Account : Invocation {
  const std::vector<QueuedCommand>* commands = nullptr;  // For EXEC, the commands of its transaction.
};

// Times and counts the commands of one session, and writes their lines of the audit log. It also tells when the session
// has used up its time slice in an iteration of the event loop. One reading of the clock ends a command of a pipeline
// and begins the next.
// Thread safety: none; part of its session.
class CommandAccounting final : public ReplyObserver {
 public:
  CommandAccounting(const ClientState& client, CommandSink& sink, CommandStats* stats, Duration slice)
      : client_(client), sink_(sink), hub_(sink.hub()), stats_(stats), slice_(slice), last_input_(sink.now()) {}

  CommandStats* stats() const { return stats_; }  // Returns null if nobody counts.
  Instant last_input() const { return last_input_; }
  void input_came() { last_input_ = sink_.now(); }
  void begin_turn() { worked_ = 0; }
  void begin_work() { started_ = sink_.now(); }
  void note_time(Instant served_at = 0);  // Ends the timing of one command, and begins that of the next.
  // Whether the session has worked for its whole time slice in this iteration of the event loop.
  bool used_up() const { return worked_ >= slice_; }

  // Starts to time a command, from its arrival until its reply is sent. The time counts for the command family of
  // `spec`, and for `keyspace`.
  void time_reply(const CommandSpec& spec, KeyspaceId keyspace, uint64_t sequence) {
    if (stats_ != nullptr) latency_.opened(sequence, CommandFamilies::of(spec), keyspace, last_input_);
  }
  void replies_sent(uint64_t next) {
    if (latency_.any_below(next)) latency_.sent(next, sink_.now(), stats_->times, hub_.keyspace_times);
  }
  // The current command has its reply now, or will get it later. `commits` means that its work is done, and that it
  // waits only for the commit of its writes.
  void answered(const Account& account, std::string_view reply, Instant served_at = 0);
  void answered_later(const Account& account, CommandTrace& trace, bool commits = false, Instant served_at = 0);
  void late_reply(const CommandTrace& trace, std::string_view reply, Instant at) override;
  // refused() counts an error that the session answers by itself. The error counts for the command that
  // set_dispatched() has named, if there is one.
  void set_dispatched(const Invocation* command) { dispatched_ = command; }
  void refused(std::string_view reply);
  void unblocked(CommandTrace& trace, std::string_view reply);

 private:
  void begin_trace(CommandTrace& trace, const Account& account) const;
  void account(const CommandTrace& trace, std::string_view reply, Duration took);
  void log_slow(const CommandTrace& trace, Duration took);
  void account_inner(const CommandTrace& trace, std::string_view replies, Duration took);

  const ClientState& client_;
  CommandSink& sink_;
  SessionHub& hub_;
  CommandStats* const stats_;
  const Duration slice_;
  const Invocation* dispatched_ = nullptr;
  Instant last_input_;
  Instant started_ = 0;  // When the current command began.
  Duration worked_ = 0;  // How long the session has worked in this iteration of the event loop.
  LatencyTracker latency_;
  ReplyLatencies reply_times_;
  CommandTrace trace_;  // Reused for each command that is answered at once.
};

}  // namespace cairn::server
