// An import that follows a running Redis, Valkey or Redis Cluster as its replica.
#pragma once

#include "server/transfer/live/source_pause.h"

namespace cairn::server::transfer {

// What imports and comparisons of a running source work with.
struct LiveJob {
  Target& target;
  const TargetFacts& facts;
  const Choices& choices;
  const Clock& clock;
  const SourceAccess& source;
  std::string spool;                           // a directory
  std::function<void(std::string_view)> tell;  // a line for the user
};

struct Lag {
  uint64_t bytes = 0;  // that have come from the source, and are not applied
  Duration time = 0;   // since the oldest of them came
  bool connected = true;
};

// Without `pause_s` it ends only with an error. With it, it catches up, pauses the source's writes for so long, applies
// the rest, and ends the following. 0: the operator has stopped the writes. It returns the keys that it has left out.
Result<LeftOutKeys> import_live(const LiveJob& job, std::optional<uint64_t> pause_s, SourcePause& pause,
                                const std::function<void(Lag)>& show);

}  // namespace cairn::server::transfer
