#include "server/session/accounting.h"

#include <algorithm>

#include "server/call/outcome.h"
#include "server/commands/acl/secrets.h"
#include "server/resp/reply_parser.h"
#include "server/resp/script_error.h"
#include "server/session/users/audited.h"

namespace cairn::server {
namespace {
// What a command that waits for its reply keeps of its arguments for the slow log.
constexpr size_t kWaitingArgumentsMax = 1024;  // bytes; above it
constexpr size_t kWaitingArguments = 6;        // only so many arguments, less than 1 KiB, too

bool is_error(std::string_view reply) { return !reply.empty() && (reply[0] == '-' || reply[0] == '!'); }

// EXEC, and what it ran on rows: one argument for each command.
void pack_transaction(const std::vector<QueuedCommand>& commands, std::string& out) {
  std::vector<std::string> texts{"EXEC"};
  for (const QueuedCommand& command : commands) {
    if (!command.in_range()) continue;
    std::string& text = texts.emplace_back();
    if (texts.size() > kWaitingArguments) continue;  // only counted
    std::vector<std::string_view> words;
    (void)read_words(command.words, words);
    for (const std::string_view word : words) {
      if (text.size() > kWaitingArgumentsMax) break;
      if (!text.empty()) text += ' ';
      text += word.substr(0, kWaitingArgumentsMax);
    }
  }
  const std::vector<std::string_view> shown(texts.begin(), texts.end());
  pack_arguments(shown, out, kWaitingArguments);
}

void pack_for_log(const Account& account, std::string& out) {
  if (account.commands != nullptr) return pack_transaction(*account.commands, out);
  if (account.spec->place != CommandPlace::kConnection) return pack_arguments(account.argv, out);
  std::vector<std::string_view> shown(account.argv.begin(), account.argv.end());
  for (size_t i = 0; i < shown.size(); ++i) {
    if (acl::is_secret(account.argv, i)) shown[i] = acl::kRedacted;
  }
  pack_arguments(shown, out);
}

// The commands of an EXEC are noted as they are sent.
void audit_account(const Users& users, const ClientState& client, const Account& account, std::string_view result) {
  if (account.commands == nullptr) return audit_command(users, client, account, result);
  std::vector<std::string_view> words;
  for (const QueuedCommand& queued : *account.commands) {
    const std::string_view action = audited_action(*queued.spec, queued.subcommand);
    if (!action.empty() && action != "users" && read_words(queued.words, words))  // no user changes there
      audit_command(users, client, {queued.spec, queued.subcommand, words}, is_error(result) ? result : "in EXEC");
  }
}
}  // namespace

void CommandAccounting::note_time(Instant served_at) {
  const Instant now = served_at > started_ ? served_at : sink_.now();  // earlier: it was another command
  worked_ += now - std::min(now, started_);
  started_ = now;
}

[[gnu::always_inline]] inline void CommandAccounting::begin_trace(CommandTrace& trace, const Account& account) const {
  trace.spec = account.spec;
  trace.subcommand = account.subcommand;
  trace.arrived = last_input_;
  trace.started = started_;
  trace.handed_over = 0;
  trace.arguments.clear();
  trace.inner.clear();
  if (account.commands == nullptr) return;
  for (const QueuedCommand& command : *account.commands) trace.inner.push_back({command.spec, command.subcommand});
}

[[gnu::always_inline]] inline void CommandAccounting::account(const CommandTrace& trace, std::string_view reply,
                                                              Duration took) {
  const bool failed = is_error(reply);
  if (failed && tells_of_failure(reply)) hub_.failures.add_owned();
  const bool timing = hub_.settings.timing();
  if (stats_ != nullptr) {
    CommandStats::Entry& entry = stats_->of(*trace.spec, trace.subcommand);
    if (failed) {
      entry.failed.add();
      stats_->count_error(without_script_mark(reply));
    }
    if (timing) stats_->took(entry, took, hub_.settings.latency_tracking);
    if (!trace.inner.empty()) account_inner(trace, reply, took);
  }
  if (timing && hub_.settings.notable(took)) log_slow(trace, took);
}

void CommandAccounting::log_slow(const CommandTrace& trace, Duration took) {
  const SharedSettings& settings = hub_.settings;
  const uint64_t second = sink_.wall_us() / 1'000'000;
  if (settings.latency_threshold_ms() != 0 && took >= settings.latency_threshold_ms() * kMillisecond) {
    hub_.latency.record((trace.spec->flags & kFast) != 0 ? "fast-command" : "command", second, took / kMillisecond);
  }
  if (settings.slowlog_slower_than == kNever || took < settings.slowlog_slower_than) return;
  // Passwords have no place in a log.
  if (trace.spec->session == SessionCommand::kAuth || trace.spec->session == SessionCommand::kHello) return;
  if (settings.slowlog_max_len == 0) return;
  hub_.slow_log.add({0, second, took / kMicrosecond, trace.arguments, client_.peer_address, client_.name},
                    settings.slowlog_max_len);
}

// Each command of a transaction has its call and its error, and an equal share of the time.
void CommandAccounting::account_inner(const CommandTrace& trace, std::string_view replies, Duration took) {
  ReplyHead head;
  if (!replies.starts_with('*') || read_reply_head(replies, head) != ReplyState::kComplete || head.number < 0) return;
  replies.remove_prefix(head.bytes);
  CommandStats& stats = *stats_;
  const SharedSettings& settings = hub_.settings;
  for (const CommandTrace::Inner& command : trace.inner) {
    size_t length = 0;
    if (reply_length(replies, length) != ReplyState::kComplete) return;
    CommandStats::Entry& entry = stats.of(*command.spec, command.subcommand);
    entry.calls.add_owned();
    if (is_error(replies)) {
      entry.failed.add();
      stats.count_error(replies.substr(0, length));
    }
    if (settings.timing()) stats.took(entry, took / trace.inner.size(), settings.latency_tracking);
    replies.remove_prefix(length);
  }
}

void CommandAccounting::answered(const Account& account, std::string_view reply, Instant served_at) {
  begin_trace(trace_, account);
  if (hub_.users.audit) audit_account(hub_.users, client_, account, without_script_mark(reply));
  const Instant began = started_;
  note_time(served_at);
  const Duration took = started_ - std::min(started_, began);
  const SharedSettings& settings = hub_.settings;
  if (settings.slowlog_slower_than != kNever && took >= settings.slowlog_slower_than) {
    pack_for_log(account, trace_.arguments);
  }
  this->account(trace_, reply, took);
}

void CommandAccounting::answered_later(const Account& account, CommandTrace& trace, bool commits, Instant served_at) {
  begin_trace(trace, account);
  note_time(served_at);
  if (commits) trace.handed_over = started_;
  if (hub_.users.audit) {  // The client may be gone when the reply comes.
    audit_account(hub_.users, client_, account, "begun");
    if (!audited_action(*account.spec, account.subcommand).empty()) pack_for_log(account, trace.arguments);
  }
  const Duration slow = hub_.settings.slowlog_slower_than;
  if (slow == kNever) return;
  if (commits && trace.handed_over - trace.started < slow) return;  // its time is over: waiting for the commit is none
  pack_for_log(account, trace.arguments);
  if (account.commands == nullptr && trace.arguments.size() > kWaitingArgumentsMax) {
    pack_arguments(account.argv, trace.arguments, kWaitingArguments);
  }
}

void CommandAccounting::late_reply(const CommandTrace& trace, std::string_view reply, Instant at) {
  if (hub_.users.audit && !audited_action(*trace.spec, trace.subcommand).empty()) {
    const auto words = unpack_arguments(trace.arguments);
    audit_command(hub_.users, client_, {trace.spec, trace.subcommand, words}, without_script_mark(reply));
  }
  if (!hub_.settings.timing()) return account(trace, reply, 0);
  const Instant now = at != 0 ? at : sink_.now();
  const Duration took = reply_times_.took(trace.arrived, trace.started, now);
  if (trace.handed_over == 0) return account(trace, reply, took);
  const Duration waited = now - std::min(now, trace.handed_over);
  if (stats_ != nullptr) {
    stats_->commit_waits.add_owned();
    stats_->commit_wait_us.add_owned(waited / kMicrosecond);
  }
  const uint64_t spike_ms = hub_.settings.latency_threshold_ms();
  if (spike_ms != 0 && waited >= spike_ms * kMillisecond) {
    hub_.latency.record("commit", sink_.wall_us() / 1'000'000, waited / kMillisecond);
  }
  account(trace, reply, trace.handed_over - trace.started);
}

void CommandAccounting::refused(std::string_view reply) {
  if (tells_of_failure(reply)) hub_.failures.add_owned();
  if (stats_ == nullptr) return;
  stats_->count_error(reply);
  if (dispatched_ == nullptr) return;
  CommandStats::Entry& entry = stats_->of(*dispatched_->spec, dispatched_->subcommand);
  if (!reply.starts_with("-MOVED ") && !reply.starts_with("-CROSSSLOT ")) return entry.failed.add();
  // A command in the wrong place was not called.
  entry.calls.set(std::max<uint64_t>(entry.calls.get(), 1) - 1);
  entry.rejected.add();
}

// The time that it waited is neither slow nor idle. The trace ends here.
void CommandAccounting::unblocked(CommandTrace& trace, std::string_view reply) {
  input_came();
  account(trace, reply, 0);
  trace.spec = nullptr;
}

}  // namespace cairn::server
