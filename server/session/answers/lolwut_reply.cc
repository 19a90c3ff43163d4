// LOLWUT.
#include "base/version.h"
#include "server/session/connection_commands.h"

namespace cairn::server {

// A pile of stones, drawn from the node's id: every node has one of its own.
void answer_lolwut(const ConnectionCall& call) {
  const Topology topology = call.sink.topology();
  const auto self = std::ranges::find(topology.nodes, topology.self, &TopologyNode::id);
  const std::string run_id = self != topology.nodes.end() ? self->hex_id : "";
  uint64_t state = 0x9E3779B97F4A7C15ull;
  for (const char c : run_id) state = (state ^ static_cast<uint8_t>(c)) * 0x100000001B3ull;
  const auto next = [&](size_t below) {
    state = state * 6364136223846793005ull + 1442695040888963407ull;
    return static_cast<size_t>(state >> 33) % below;
  };
  constexpr size_t kWidth = 34;
  std::string text;
  size_t width = 2 + next(3);
  for (size_t layer = 0; layer < 6; ++layer) {
    const size_t left = (kWidth - width) / 2 + next(3) - 1;
    text += std::string(left, ' ') + "." + std::string(width, '-') + ".\n";
    text += std::string(left, ' ') + "'" + std::string(width, next(3) == 0 ? '~' : '_') + "'\n";
    width = std::min(kWidth - 4, width + 2 + next(4));
  }
  call.reply.verbatim(text + "\nCairn ver. " + std::string(kVersion) + "\n");
}

}  // namespace cairn::server
