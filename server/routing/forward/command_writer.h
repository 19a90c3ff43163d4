// Turns a forwarded command into its frames, and hands them to the Relay.
#pragma once

#include "server/call/command_call.h"
#include "server/routing/forward/relay.h"
#include "server/routing/forward/script_texts.h"

namespace cairn::server {

// Thread safety: on the range loop.
class CommandWriter {
 public:
  // The header fields of one attempt to send a command.
  struct Sending {
    uint64_t request = 0;
    RangeId range;
    uint64_t session = 0, epoch = 0;
    std::optional<ForwardFrame::Terms> terms = {};
    std::optional<ForwardFrame::Witness> witness = {};
  };

  explicit CommandWriter(Relay& relay) : relay_(relay) {}

  static bool fits(const OwnedCommand& command) {  // False: no frame can carry it.
    return command.words() <= kForwardArgumentsMax &&
           (command.size() <= kLargeFrameBytes || large_command_fits_frame(command));
  }
  void send(const ForwardWay& route, const OwnedCommand& command, const Sending& sending);  // Requires: fits().
  void forget_texts(NodeId peer) { texts_.forget(peer); }  // The peer may lack the texts of scripts that it was sent.

 private:
  static bool large_command_fits_frame(const OwnedCommand& command);

  Relay& relay_;
  ForwardFrame frame_;  // Reused for each command, to avoid allocations.
  SentScriptTexts texts_;
};

}  // namespace cairn::server
