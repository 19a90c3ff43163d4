// A thread that is a replica of one master. It only fills a file on disk (the spool), so a slow cluster never holds up
// the source.
#pragma once

#include <thread>

#include "server/transfer/live/replication_spool.h"
#include "server/transfer/live/source_client.h"

namespace cairn::server::transfer {

// Receives the full copy and then the commands of one master, and reconnects after a failure until the time limit
// `patience_s` is over. It acknowledges only what the cluster has applied, so INFO and WAIT of the source tell the
// truth about the import.
class SourceReplicationLink {
 public:
  // The link tries the next of `addresses` when one does not answer.
  SourceReplicationLink(const SourceAccess& access, std::vector<std::string> addresses, ReplicationSpool& spool,
                        const Clock& clock);

  bool connected() const { return connected_; }
  // Returns an error once the thread has ended. kNotFound means that the source no longer has the commands that follow
  // those in the spool.
  Result<void> outcome() const { return ended_ ? outcome_ : Result<void>(); }

 private:
  void replicate_with_reconnects(const std::stop_token& stop);
  Result<void> handshake_and_psync(SourceClient& client);
  Result<void> receive_rdb_into_spool(SourceClient& client);
  Result<void> spool_commands_and_send_acks(SourceClient& client);

  const SourceAccess& access_;
  const std::vector<std::string> addresses_;
  ReplicationSpool& spool_;
  const Clock& clock_;
  Result<void> outcome_;
  std::atomic<bool> connected_ = false, ended_ = false;
  std::jthread thread_;
};

}  // namespace cairn::server::transfer
