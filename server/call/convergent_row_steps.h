// Internal operations (steps) on the rows of an eventually consistent range. A step runs like a command on one key: it
// waits for rows and memory, and its writes go into the log. It completes when all that it has read and written is
// durable.
#pragma once

#include <cstdint>

#include "server/commands/command.h"

namespace cairn::server {

class Replica;

// Thread safety: on the range loop.
class ConvergentRowSteps {
 public:
  virtual ~ConvergentRowSteps() = default;
  // Runs a step. Returns false, and has changed nothing, if rows must first be read from disk. A step that finds
  // no disk space changes nothing either, and sets CacheState::storage_refusal of `rows`.
  virtual bool run(uint64_t step, RowView& rows) = 0;
  // Reports that the replica begins to take steps, with no write pending. Writes of earlier steps that its tablet lacks
  // now are lost.
  virtual void begins(Replica& replica) = 0;
};

// The commands that carry a step. Their arguments are the key that orders the steps, and the step's id as u64. They are
// never sent to another node.
extern const CommandSpec kReadingStepCommand;
extern const CommandSpec kWritingStepCommand;
extern const CommandSpec kFreeingStepCommand;  // A full disk does not refuse this write.

}  // namespace cairn::server
