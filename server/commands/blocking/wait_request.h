// The arguments and the reply of WAIT and WAITAOF.
#pragma once

#include <cstdint>
#include <string_view>

#include "server/commands/command.h"

namespace cairn::server {

struct CopyRequest {
  bool with_local = false;  // The command is WAITAOF, whose reply counts the local disk too.
  int64_t followers = 0;
  uint64_t timeout_ms = 0;
  int64_t certain = 0;  // This many followers are known to have every acknowledged write.
  bool early = false;   // The connection's writes may not be committed yet.
  bool needs_local = false;

  // Reads the arguments of WAIT or WAITAOF. Returns an error text, which is empty if they are valid.
  std::string_view parse(Argv argv);
  void answer(int64_t acked_replicas, RespWriter& reply, bool on_own_disk = true) const;
};

}  // namespace cairn::server
