#include "server/session/lazy_keyspaces.h"

#include <bit>
#include <utility>
#include <vector>

#include "server/call/command_sink.h"
#include "server/commands/collection/wait.h"
#include "server/commands/databases.h"
#include "server/resp/messages.h"

namespace cairn::server {
namespace {
bool is_write_or_script(const CommandSpec& spec, const SubcommandSpec* subcommand) {
  return ((spec.flags | (subcommand != nullptr ? subcommand->flags : 0)) & kWrite) != 0 ||
         spec.place == CommandPlace::kScript;
}

DatabaseSet databases_with_keyspace(const KeyspaceChoices& choices) {
  DatabaseSet numbers = only_database(0);
  for (const auto& [number, keyspace] : choices.by_number) {
    if (number >= kDatabases) break;
    numbers |= only_database(static_cast<uint8_t>(number));
  }
  return numbers;
}
}  // namespace

void LazyKeyspaces::note_uncreated_database_in_multi() {
  if (!client_.transaction.open()) {
    in_transaction_ = 0;
  } else if (is_placeholder_keyspace(selection().keyspace)) {
    in_transaction_ |= only_database(static_cast<uint8_t>(selection().number));
  }
}

void LazyKeyspaces::switch_to_created_keyspaces(const std::function<void(const Invocation&)>& queue) {
  note_uncreated_database_in_multi();
  const auto found = choices_.by_number.find(client_.selected.number);
  if (is_placeholder_keyspace(client_.selected.keyspace) && found != choices_.by_number.end())
    client_.selected.keyspace = found->second;
  Transaction& transaction = client_.transaction;
  // A transaction with watched keys has its keyspace already, and has refused keys of databases without one.
  if ((in_transaction_ & databases_with_keyspace(choices_)) == 0 || transaction.failed() ||
      !transaction.watched().empty())
    return;
  const Transaction before = std::exchange(transaction, {});
  transaction.begin();
  in_transaction_ = 0;
  note_uncreated_database_in_multi();
  std::vector<std::string_view> words;
  for (const QueuedCommand& command : before.commands()) {
    if (read_words(command.words, words)) queue({command.spec, command.subcommand, words});
    note_uncreated_database_in_multi();
  }
}

// Only a leader can keep a WATCH or a waiting client, or run a script for as long as it takes.
std::optional<LazyKeyspaces::Need> LazyKeyspaces::keyspace_needed_by(const Invocation& command) const {
  const CommandSpec& spec = *command.spec;
  if (client_.transaction.open())
    return spec.session == SessionCommand::kExec ? keyspace_needed_by_exec() : std::nullopt;
  // FLUSHALL must not miss a keyspace that another node has just written to.
  if (spec.form == CommandForm::kAllKeyspaces)
    return std::popcount(databases_with_keyspace(choices_)) == kDatabases ? std::nullopt : std::optional(0U);
  if (!is_placeholder_keyspace(client_.selected.keyspace) || spec.place == CommandPlace::kHome) return std::nullopt;
  if (spec.session == SessionCommand::kWatch) return client_.selected.number;
  if (spec.place == CommandPlace::kConnection && (command.flags() & kInRange) == 0) return std::nullopt;
  if (spec.place == CommandPlace::kEverywhere && spec.name != "FT.CREATE") return 0;  // FLUSHDB too
  const bool waits = (spec.flags & kBlocking) != 0 && parse_blocking_wait(spec, command.argv);
  return waits || is_write_or_script(spec, command.subcommand) ? client_.selected.number : 0;
}

std::optional<LazyKeyspaces::Need> LazyKeyspaces::keyspace_needed_by_exec() const {
  const Transaction& transaction = client_.transaction;
  if (transaction.failed() || !transaction.watched().empty()) return std::nullopt;
  uint32_t number = 0;
  bool in_range = false, needs_leader = false;
  for (const QueuedCommand& command : transaction.commands()) {
    if (!command.in_range()) continue;
    in_range = true;
    needs_leader = needs_leader || command.as_script || is_write_or_script(*command.spec, command.subcommand) ||
                   command.spec->place == CommandPlace::kHome;
    if (is_placeholder_keyspace(command.selected.keyspace)) number = command.selected.number;
  }
  // A transaction without keys may run in the selected database.
  if (number == 0 && in_range && !transaction.place() && is_placeholder_keyspace(client_.selected.keyspace))
    number = client_.selected.number;
  if (number == 0) return std::nullopt;
  return needs_leader ? number : 0;
}

// The system range's answer covers all commands that arrived before it was asked, so a pipeline waits only once.
bool LazyKeyspaces::is_covered_by_last_request(Need need, Input input) const {
  if (question_ == nullptr || input.command_end > question_->received) return false;
  if (!question_->error) return true;
  if (question_->error->empty()) return need == 0 && question_->need == 0;
  return need == question_->need || question_->error->starts_with("CLUSTERDOWN");
}

std::optional<std::string_view> LazyKeyspaces::ensure_keyspace_for(const Invocation& command, Input input,
                                                                   ClusterWideValues& shared,
                                                                   const std::function<void()>& resume) {
  std::optional<Need> need = keyspace_needed_by(command);
  if (need == 0U && input.has_token && command.spec->place != CommandPlace::kEverywhere)
    need = is_placeholder_keyspace(selection().keyspace) ? selection().number : client_.selected.number;
  if (!need) {
    // What follows a BLPOP in another keyspace may count on what was written while it waited.
    if (!is_placeholder_keyspace(selection().keyspace)) question_.reset();
    return "";
  }
  if (*need != 0 && input.ended) return kClientClosed;
  if (!is_covered_by_last_request(*need, input)) {
    question_ = std::make_shared<Question>(*need, input.received);
    const auto answered = [question = question_, resume](std::string_view reply) {
      question->error = reply.starts_with('-') ? first_line_of(reply) : "";
      resume();
    };
    *need != 0 ? shared.create_keyspace_for_database(*need, answered) : shared.refresh_keyspaces(answered);
  }
  return question_->error;
}

}  // namespace cairn::server
