// Decides who may write to a keyspace that follows an import or a restore
// (docs/design/backups.md#fencing). A fence is a value of RowView::import: 0 lets only clients write,
// and any other number only the import that has it. During a load, clients cannot read either. Pure.
//
// Invariant: effects enter a log only under the fence under which they were evaluated, and only if import_fence_error()
// has admitted their command under that fence.
#pragma once

#include <cstdint>
#include <string_view>

#include "server/commands/command.h"

namespace cairn::server {

// Classifies a command for import_fence_error().
struct FencedWriter {
  enum class Kind : uint8_t {
    // The command is no write. A script or a transaction of a client is none either, until it calls one.
    kReader,
    kNodeReader,  // The command reads for the work of a node, or for a command that is judged elsewhere.
    kExempt,      // The command changes no key, or carries effects whose command was judged elsewhere.
    kWriter,
  };
  Kind kind = Kind::kReader;
  uint64_t import = 0;  // The import or restore that has sent the write. 0: a client has.

  static FencedWriter classify_command(const CommandSpec& spec, Argv argv);
};

// Returns the error with which the fence refuses the command, or an empty text.
std::string_view import_fence_error(uint64_t fence, FencedWriter writer);

// Returns the error with which the fence refuses the reads of clients, or an empty text.
std::string_view read_fence_error(uint64_t fence);

// Returns the fence on a node whose metadata has `known`, and is older than the fence index of a replica.
uint64_t fence_of_lagging_node(uint64_t known, uint32_t level);

// Says whether effects that were evaluated earlier or on another node may enter the log now. If not, their command is
// evaluated again, so that it meets the present fence.
bool is_same_fence(uint64_t evaluated_under, uint64_t present);

}  // namespace cairn::server
