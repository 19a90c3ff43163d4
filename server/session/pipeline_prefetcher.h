// Looks at the commands of a pipeline before they run, so that their rows are loaded into the processor's cache in
// parallel.
#pragma once

#include "server/session/input_buffer.h"
#include "server/session/parts/key_locator.h"

namespace cairn::server {

// The prefetcher gives only hints: a command that it misreads costs time, but changes no reply. Thread safety: none;
// part of its session.
class PipelinePrefetcher {
 public:
  static constexpr size_t kCommandsMax = 16;

  PipelinePrefetcher(const InputBuffer& input, const KeyLocator& places, CommandSink& sink)
      : input_(input), places_(places), sink_(sink) {}

  // The command at the front of the input is about to run, and has so many bytes.
  void before_command(size_t bytes, bool on_followers) {
    if (input_.consumed() >= seen_ && bytes < input_.size()) look(on_followers);
  }

 private:
  void look(bool on_followers);

  const InputBuffer& input_;
  const KeyLocator& places_;
  CommandSink& sink_;
  uint64_t seen_ = 0;  // The prefetcher has looked at the connection's input up to this offset.
};

}  // namespace cairn::server
