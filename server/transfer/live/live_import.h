// An import that follows a running Redis, Valkey or Redis Cluster as its replica.
#pragma once

#include "server/transfer/live/source_pause.h"

namespace cairn::server::transfer {

inline constexpr std::string_view kLiveImportPrefix = "live";  // The id of every live import begins so.

// What imports and comparisons of a running source work with.
struct LiveJob {
  Target& target;
  const TargetFacts& facts;
  const Choices& choices;
  const Clock& clock;
  const SourceAccess& source;
  std::string spool;                           // The directory for what the source sends.
  std::function<void(std::string_view)> tell;  // Shows one line to the operator.
};

// How far the cluster is behind its source.
struct Lag {
  uint64_t bytes = 0;  // This many bytes have come from the source, and are not applied yet.
  Duration time = 0;   // The age of the oldest byte that is not applied yet.
  bool connected = true;
};

// Copies the source, and then follows its writes. Without `pause_s` it ends only with an error. With `pause_s` it
// catches up, pauses the source's writes for this many seconds, applies the rest, and ends the import. A `pause_s` of 0
// means that the operator has stopped the writes. Returns the keys that were left out.
Result<LeftOutKeys> copy_and_follow_running_source(const LiveJob& job, std::optional<uint64_t> pause_s,
                                                   SourcePause& pause, const std::function<void(Lag)>& show);

}  // namespace cairn::server::transfer
