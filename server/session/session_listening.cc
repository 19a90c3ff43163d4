// What a connection gets beside its replies, and what its commands mean for monitors and caches.
#include "server/commands/keys.h"
#include "server/session/session.h"

namespace cairn::server {

void Session::push(std::string_view bytes, bool behind_replies, const SharedBytes* shared) {
  if (client_.closing) return;
  const uint64_t limit = hub_.settings.listener_output_hard;
  if (limit != 0 && !output_.empty() && pending_bytes() + bytes.size() > limit) {
    hub_.limits.output_buffer.add();
    kill();
  } else if (behind_replies && !replies_.empty() && !blocked_) {
    replies_.append_behind(bytes);
  } else if (shared != nullptr) {
    output_.append(*shared);
  } else {
    output_.tail().append(bytes);
    output_.set_aside();
  }
  if (hub_.output_ready) hub_.output_ready(client_.id);
}

// A subscriber of RESP2 could not tell other replies from messages.
bool Session::may_run_subscribed(const CommandSpec& spec) const {
  return client_.proto == 3 || spec.name == "PING" || spec.session == SessionCommand::kSubscription ||
         spec.session == SessionCommand::kQuit || spec.session == SessionCommand::kReset;
}

// The commands of a transaction are shown when it runs.
void Session::show_to_monitors(const CommandSpec& spec, const SubcommandSpec* subcommand, Argv argv) {
  const auto show = [&](const CommandSpec& command, const SubcommandSpec* sub, Argv words) {
    if (((sub != nullptr ? sub->flags : command.flags) & kAdmin) == 0)
      hub_.listeners.show(sink_.wall_us(), client_.selected.number, client_.peer_address, words);
  };
  if (spec.session == SessionCommand::kExec && !client_.transaction.failed()) {
    std::vector<std::string_view> words;
    for (const QueuedCommand& command : client_.transaction.commands()) {
      if (read_words(command.words, words)) show(*command.spec, command.subcommand, words);
    }
  }
  show(spec, subcommand, argv);
}

// CLIENT CACHING holds for the next command, or for the next transaction.
void Session::begin_tracked(const CommandSpec& spec) {
  Tracking::Mode* mode = hub_.listeners.tracking.find(client_.id);
  if (mode == nullptr) return;
  mode->reads = !mode->broadcast && (mode->opt_in ? mode->caching : !(mode->opt_out && mode->caching));
  if (spec.session != SessionCommand::kMulti && spec.session != SessionCommand::kClient) mode->caching = false;
}

// A script counts as a read of the keys that it names.
void Session::track_reads(const CommandSpec& spec, Argv argv, uint64_t sequence) {
  Tracking& tracking = hub_.listeners.tracking;
  const Tracking::Mode* mode = tracking.find(client_.id);
  if (mode == nullptr || !mode->reads || &spec == &kWatchCommand) return;
  if (is_exec(spec)) {
    std::vector<std::string_view> words;
    for (const std::string_view command : argv.subspan(2)) {
      if (read_words(command, words)) track_reads(*find_queued_command(words[0]), words, sequence);
    }
  } else if ((spec.flags & (kReadOnly | kRunsScripts)) != 0) {
    for_each_key(spec, argv, [&](std::string_view key) { tracking.read(client_.id, sequence, key); });
  }
}

}  // namespace cairn::server
