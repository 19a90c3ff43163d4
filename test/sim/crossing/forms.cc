#include "test/sim/crossing/forms.h"

#include <algorithm>
#include <array>

#include "test/sim/crossing/command_draw.h"
#include "test/sim/crossing/trace_reply.h"

namespace cairn::sim::crossing {
namespace {

std::vector<Words> as_they_are(const Commands& commands, const Manner& /*manner*/) {
  std::vector<Words> all;
  for (const Command& command : commands) all.push_back(command.words());
  return all;
}

std::vector<Words> with_level(const Commands& commands, const Manner& manner) {
  std::vector<Words> all = as_they_are(commands, manner);
  if (manner.level.empty()) return all;
  for (Words& words : all) words.insert(words.begin(), {"CAIRN.WITH", std::string(manner.level)});
  return all;
}

bool can_be_traced(const Command& command) { return command.spec().place != server::CommandPlace::kConnection; }

// Some later commands are left as they are, so that traced commands and others follow each other.
std::vector<Words> with_traces(const Commands& commands, const Manner& manner) {
  std::vector<Words> all = as_they_are(commands, manner);
  for (size_t i = 0; i < all.size(); ++i) {
    if ((i < 2 || i % 2 == 1) && can_be_traced(commands[i])) all[i].insert(all[i].begin(), "CAIRN.TRACE");
  }
  return all;
}

std::vector<Words> in_multi(const Commands& commands, const Manner& manner) {
  std::vector<Words> all = as_they_are(commands, manner);
  all.insert(all.begin(), {"MULTI"});
  all.push_back({"EXEC"});
  return all;
}

// The token stands before the only command, or before EXEC.
template <auto kWrap>
std::vector<Words> with_token(const Commands& commands, const Manner& manner) {
  std::vector<Words> all = kWrap(commands, manner);
  if (!manner.token.empty()) all.back().insert(all.back().begin(), {"CAIRN.ONCE", manner.token});
  return all;
}

Words script_call(Words words, const Commands& commands, const Manner& manner) {
  words.push_back(std::to_string(manner.declared.size()));
  words.insert(words.end(), manner.declared.begin(), manner.declared.end());
  words.push_back(std::to_string(manner.steps));
  for (const Command& command : commands) {
    words.push_back(std::to_string(command.words().size()));
    words.insert(words.end(), command.words().begin(), command.words().end());
  }
  return words;
}

std::vector<Words> in_script(const Commands& commands, const Manner& manner) {
  return {script_call({"EVAL", kScript}, commands, manner)};
}

std::vector<Words> in_function(const Commands& commands, const Manner& manner) {
  return {script_call({"FCALL", "run"}, commands, manner)};
}

std::vector<Words> in_script_in_multi(const Commands& commands, const Manner& manner) {
  return {{"MULTI"}, {"SELECT", std::to_string(manner.number)}, in_script(commands, manner).front(), {"EXEC"}};
}

constexpr auto kForms = std::to_array<Form>({
    {"alone", Form::Unit::kCommand, &as_they_are},
    {"CAIRN.WITH", Form::Unit::kCommand, &with_level},
    {.name = "blocking", .unit = Form::Unit::kCommand, .wrap = &as_they_are, .blocks = true},
    {"pipelined", Form::Unit::kPipeline, &as_they_are},
    {"MULTI", Form::Unit::kAtomic, &in_multi},
    {.name = "WATCH", .unit = Form::Unit::kAtomic, .wrap = &in_multi, .watches = true},
    {"script", Form::Unit::kAtomic, &in_script},
    {"function", Form::Unit::kAtomic, &in_function},
    {.name = "script in MULTI", .unit = Form::Unit::kAtomic, .wrap = &in_script_in_multi, .selects = true},
    {.name = "CAIRN.ONCE", .unit = Form::Unit::kCommand, .wrap = &with_token<as_they_are>, .once = true},
    {.name = "CAIRN.ONCE EXEC", .unit = Form::Unit::kAtomic, .wrap = &with_token<in_multi>, .once = true},
    {.name = "half-close", .unit = Form::Unit::kPipeline, .wrap = &as_they_are, .closes = true},
    {"CAIRN.TRACE", Form::Unit::kPipeline, &with_traces},
});
}  // namespace

std::span<const Form> forms() { return kForms; }

const Form& form_named(std::string_view name) { return *std::ranges::find(kForms, name, &Form::name); }

Outcome perform(Connection& connection, const Form& form, const Commands& commands, const Manner& manner) {
  const std::vector<Words> sent = form.wrap(commands, manner);
  connection.send(sent);
  if (form.closes) connection.close_sending_side();
  Outcome outcome;
  while (outcome.sent.size() < sent.size()) outcome.sent.push_back(connection.receive());
  for (size_t i = 0; form.wrap == &with_traces && i < sent.size(); ++i) {
    if (sent[i] != commands[i].words()) outcome.sent[i] = TraceReply::of(outcome.sent[i]).reply;
  }
  if (form.unit != Form::Unit::kAtomic) return {outcome.sent, outcome.sent};
  if (form.selects && !outcome.sent.back().items.empty())
    outcome.sent.push_back(Reply(outcome.sent.back().items.back()));
  const Reply& last = outcome.sent.back();
  if (last.type == '*' && last.items.size() != commands.size())
    throw Violation(std::to_string(commands.size()) + " commands are answered with " + to_text(last));
  outcome.each = last.items;
  return outcome;
}

}  // namespace cairn::sim::crossing
