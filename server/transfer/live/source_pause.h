// The pause of a source's writes while its clients switch over to the cluster.
#pragma once

#include <mutex>

#include "server/transfer/live/source_client.h"

namespace cairn::server::transfer {

// Pauses the writes of an import's source while clients switch over. Either keep_source_paused() confirms the switch,
// or the source takes writes again. Any thread may call these functions.
class SourcePause {
 public:
  explicit SourcePause(const SourceAccess& access) : access_(access) {}

  Result<void> pause_writes_on_master(SourceClient& master, const std::string& address, uint64_t seconds);
  // Extends the pause of all paused masters, so that it ends only with CLIENT UNPAUSE or a restart. A client that has
  // not moved to the cluster would otherwise get its writes acknowledged there, and they would be lost.
  Result<void> make_pause_permanent();
  // From now on the cluster may take writes, so the pause stays. It fails if unpause_and_forbid_pausing() was called
  // first.
  Result<void> keep_source_paused();
  // Ends the pause unless it is kept. It returns a sentence on the state of the source, or nothing if there was no
  // pause.
  std::string unpause_unless_kept();
  // Does what unpause_unless_kept() does, and also keeps any later pause from beginning.
  std::string unpause_and_forbid_pausing();

 private:
  std::string unpause_unless_kept_locked();

  const SourceAccess& access_;
  std::mutex mutex_;
  std::vector<std::string> paused_;  // These masters were asked to pause, whatever they have answered.
  bool kept_ = false, abandoned_ = false;
};

}  // namespace cairn::server::transfer
