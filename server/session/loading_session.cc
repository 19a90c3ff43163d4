#include "server/session/loading_session.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/commands/command_info.h"
#include "server/session/wording.h"

namespace cairn::server {
namespace {

// Stands for a command that is refused, so that it is answered in its order and as the connection wants.
constexpr std::string_view kAnyCommand = "*2\r\n$3\r\nGET\r\n$1\r\nx\r\n";

const SubcommandSpec* subcommand_of(const CommandSpec& spec, Argv argv) {
  return has_subcommands(spec) && argv.size() > 1 ? find_subcommand(spec.name, argv[1]) : nullptr;
}

bool answers_while_loading(const CommandSpec& spec, const SubcommandSpec* subcommand) {
  // There are no keys to watch; a pause would end with the loading.
  if (spec.session == SessionCommand::kWatch) return false;
  if ((spec.flags & kPubsub) != 0 || spec.name == "PUBSUB") return false;
  if (subcommand != nullptr && spec.session == SessionCommand::kClient &&
      (subcommand->name == "PAUSE" || subcommand->name == "UNPAUSE")) {
    return false;
  }
  return ((subcommand != nullptr ? subcommand->flags : spec.flags) & kLoading) != 0;
}

// A listener that connects again asks for this at once, and few try again after an error.
bool begins_to_listen(Argv argv) {
  const CommandSpec* spec = find_command(argv[0]);
  if (spec == nullptr) return false;
  const SubcommandSpec* subcommand = subcommand_of(*spec, argv);
  return spec->session == SessionCommand::kSubscription || spec->name == "MONITOR" ||
         (subcommand != nullptr && subcommand->name == "TRACKING");
}

}  // namespace

bool LoadingSink::execute(const CommandSpec&, Argv, KeyPlace, ReplySlot, int, RespWriter& reply) {
  reply.error(kLoadingError);
  return true;
}

InfoSections LoadingSink::info_sections() const {
  const auto [loaded, total] = progress_();
  const uint64_t took_ms = clock_.wall_ms() - std::min(clock_.wall_ms(), since_ms_);
  const uint64_t left_s = loaded == 0 ? 0 : (total - loaded) * took_ms / loaded / 1000;
  return {
      {"persistence",
       {{"loading", "1"},
        {"loading_start_time", std::to_string(since_ms_ / 1000)},
        {"loading_total_bytes", std::to_string(total)},
        {"loading_loaded_bytes", std::to_string(loaded)},
        {"loading_loaded_perc",
         fmt::format("{:.2f}", total == 0 ? 100.0 : 100.0 * static_cast<double>(loaded) / static_cast<double>(total))},
        {"loading_eta_seconds", std::to_string(left_s)}}}};
}

void LoadingSession::on_input(std::string_view bytes) {
  input_ += bytes;
  while (!waits_ && !session_.wants_close()) {
    parser_.set_authenticated(session_.authenticated());
    const RequestParser::Step step = parser_.next(input_);
    if (step.status == ParseStatus::kNeedMore && step.consumed == 0) break;
    if (step.status == ParseStatus::kProtocolError) {
      pass_on(input_);  // which says so, and wants to close
      break;
    }
    if (step.status == ParseStatus::kTooLarge || step.status == ParseStatus::kValueTooLarge) {
      waits_ = true;  // what is left of it is skipped by whoever says so
      break;
    }
    waits_ = step.status == ParseStatus::kCommand && session_.authenticated() && begins_to_listen(parser_.argv());
    if (waits_) break;
    const std::string_view command = std::string_view(input_).substr(0, step.consumed);
    if (step.status == ParseStatus::kCommand) run(command);
    input_.erase(0, step.consumed);
  }
}

void LoadingSession::run(std::string_view command) {
  const Argv argv = parser_.argv();
  const CommandSpec* spec = find_command(argv[0]);
  const SubcommandSpec* subcommand = spec == nullptr ? nullptr : subcommand_of(*spec, argv);
  const bool valid = spec != nullptr && arity_matches(spec->arity, argv.size()) &&
                     (subcommand != nullptr ? arity_matches(subcommand->arity, argv.size())
                                            : !has_subcommands(*spec) || argv.size() == 1);
  const bool refused = valid && session_.authenticated() && !answers_while_loading(*spec, subcommand);
  const bool done = pass_on(refused ? kAnyCommand : command);
  const bool exec = valid && spec->session == SessionCommand::kExec;  // ends its transaction with any answer
  if (spec != nullptr && (done || exec)) note(*spec, subcommand, argv, command);
}

// False: the answer is an error.
bool LoadingSession::pass_on(std::string_view command) {
  session_.on_input(command);
  while (session_.yields()) session_.go_on();
  const std::string reply = session_.output().take();
  session_.on_output_sent();
  output_ += reply;
  return !reply.starts_with('-');
}

// What the session that follows has to know.
void LoadingSession::note(const CommandSpec& spec, const SubcommandSpec* subcommand, Argv argv,
                          std::string_view command) {
  const SessionCommand kind = spec.session;
  const bool ends = kind == SessionCommand::kExec || kind == SessionCommand::kDiscard || kind == SessionCommand::kReset;
  if (ends) transaction_.clear();
  if (kind == SessionCommand::kReset) settings_.clear();
  if (ends) return;
  if (kind == SessionCommand::kMulti || !transaction_.empty()) {
    transaction_ += command;
    return;
  }
  static constexpr std::string_view kSkip = "REPLY SKIP";
  std::erase_if(settings_, [](const auto& setting) { return setting.first == kSkip; });  // it was for this command
  std::string name;
  switch (kind) {
    case SessionCommand::kHello: name = argv.size() > 2 ? "HELLO AUTH" : "HELLO"; break;
    case SessionCommand::kAuth:
    case SessionCommand::kSelect: name = spec.name; break;
    case SessionCommand::kReadonly:
    case SessionCommand::kReadwrite: name = "READONLY"; break;
    case SessionCommand::kClient:
      if (subcommand == nullptr) return;
      name = subcommand->name;
      if (name == "SETINFO") name += equals_ignoring_case(argv[2], "LIB-NAME") ? " NAME" : " VERSION";
      if (name == "REPLY" && equals_ignoring_case(argv[2], "SKIP")) name = kSkip;
      break;
    default: return;
  }
  std::erase_if(settings_, [&](const auto& setting) { return setting.first == name; });
  settings_.emplace_back(std::move(name), command);
}

LoadingSession::Rest LoadingSession::take() {
  Rest rest;
  for (const auto& [name, command] : settings_) rest.settings += command;
  rest.settings += transaction_;
  rest.input = std::move(input_);
  rest.output = std::move(output_);
  return rest;
}

}  // namespace cairn::server
