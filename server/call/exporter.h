// The part of a node that answers SYNC (docs/design/backups.md#exports).
#pragma once

#include "server/call/peers.h"

namespace cairn::server {

// Thread safety: on the range loop.
class Exporter {
 public:
  virtual ~Exporter() = default;
  // Sends the file to the connection, as fast as the client takes it. `done` gets the last bytes, or an error.
  virtual void start_export(uint64_t session, ReplyDone done) = 0;
  virtual void output_sent(uint64_t session) = 0;
};

}  // namespace cairn::server
