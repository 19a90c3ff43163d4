// The accounts of a connection say how long its commands took and how they ended: for INFO, SLOWLOG and LATENCY.
#pragma once

#include "server/call/command_sink.h"
#include "server/session/hub.h"
#include "server/session/parts/client_state.h"
#include "server/session/parts/reply_queue.h"
#include "server/session/parts/reply_times.h"

namespace cairn::server {

// A command is accounted for as this, and shown so in the slow log. The parts of a command have no spec here.
struct Account : Invocation {
  const std::vector<QueuedCommand>* commands = nullptr;  // of EXEC
};

// Thread safety: none; part of its session.
class CommandAccounting final : public ReplyObserver {
 public:
  CommandAccounting(const ClientState& client, CommandSink& sink, CommandStats* stats, Duration slice)
      : client_(client), sink_(sink), hub_(sink.hub()), stats_(stats), slice_(slice), last_input_(sink.now()) {}

  CommandStats* stats() const { return stats_; }  // may be null
  Instant last_input() const { return last_input_; }
  void input_came() { last_input_ = sink_.now(); }
  void begin_turn() { worked_ = 0; }
  void begin_work() { started_ = sink_.now(); }
  void note_time(Instant served_at = 0);  // between two commands
  bool used_up() const { return worked_ >= slice_; }

  // The time from the input to the reply's leaving counts for the family of `spec`, and for `keyspace`.
  void time_reply(const CommandSpec& spec, KeyspaceId keyspace, uint64_t sequence) {
    if (stats_ != nullptr) latency_.opened(sequence, CommandFamilies::of(spec), keyspace, last_input_);
  }
  void replies_sent(uint64_t next) {
    if (latency_.any_below(next)) latency_.sent(next, sink_.now(), stats_->times, hub_.keyspace_times);
  }
  // The command that runs has its reply, or will have it later. `commits`: all that is left is the commit of what it
  // has written.
  void answered(const Account& account, std::string_view reply, Instant served_at = 0);
  void answered_later(const Account& account, CommandTrace& trace, bool commits = false, Instant served_at = 0);
  void late_reply(const CommandTrace& trace, std::string_view reply, Instant at) override;
  // The session answers an error by itself. It counts for the command that is being dispatched, if there is one.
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
  Instant started_ = 0;  // of the command being executed; its end is the start of the next one of the pipeline
  Duration worked_ = 0;  // in this turn
  LatencyTracker latency_;
  ReplyTimes reply_times_;
  CommandTrace trace_;  // scratch
};

}  // namespace cairn::server
