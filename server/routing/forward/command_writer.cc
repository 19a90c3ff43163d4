#include "server/routing/forward/command_writer.h"

namespace cairn::server {
namespace {
constexpr size_t kFrameWordsKept = 1024;
}  // namespace

bool CommandWriter::large_command_fits_frame(const OwnedCommand& command) {
  ForwardFrame frame;
  const Argv words = command.call(frame.argv).argv;
  if (words.data() != frame.argv.data()) frame.argv.assign(words.begin(), words.end());
  return frame.bytes_max() <= kFrameBytesMax - kRelayHeaderMax;
}

// The packed arguments are sent as they are. They are unpacked only if the command may contain scripts, or has no
// packed form.
void CommandWriter::send(const ForwardWay& route, const OwnedCommand& command, const Sending& sending) {
  const bool may_have_scripts = (command.spec()->flags & (kRunsScripts | kCarriesTransaction)) != 0;
  const bool packed = !command.packed_words().empty() && !may_have_scripts;
  frame_.argv.clear();
  frame_.packed_words = packed ? command.packed_words() : std::string_view();
  frame_.packed_count = packed ? command.words() : 0;
  if (!packed) {
    const Argv words = command.call(frame_.argv).argv;
    if (words.data() != frame_.argv.data()) frame_.argv.assign(words.begin(), words.end());
  }
  frame_.request = sending.request;
  frame_.range = sending.range;
  frame_.session = sending.session;
  frame_.epoch = sending.epoch;
  frame_.terms = sending.terms;
  frame_.witness = sending.witness;
  frame_.proto = command.proto();
  frame_.slot = command.place().slot;
  frame_.needs_all_keys = command.place().needs_all_keys;
  frame_.database = command.place().database;
  frame_.consistency = command.target().consistency;
  frame_.no_touch = command.target().no_touch;
  frame_.trace = command.target().trace;

  std::vector<std::string> without_texts;
  if (may_have_scripts && relay_.can_omit_script_texts(route))
    without_texts = texts_.encode_with_cached_texts(route.to, *command.spec(), frame_);
  if (without_texts.empty()) relay_.send_command(route, frame_);
  for (std::string& frame : without_texts) relay_.send_command(route, std::move(frame));
  if (frame_.argv.capacity() > kFrameWordsKept) frame_.argv = std::vector<std::string_view>();
}

}  // namespace cairn::server
