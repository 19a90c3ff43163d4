// Decides how much of its log a replica keeps. Entries that the tablet has flushed are only needed for followers that
// lag, and a follower that lacks a discarded entry needs a snapshot.
#pragma once

#include <cstdint>

#include "base/types.h"

namespace cairn::storage {
class Tablet;
}  // namespace cairn::storage

namespace cairn::server {

class LogDriver;
struct ReplicaOptions;

// Thread safety: on the range loop.
class LogCompactor {
 public:
  LogCompactor(LogDriver& log, const storage::Tablet& tablet, const ReplicaOptions& options)
      : log_(log), tablet_(tablet), options_(options) {}

  // Discards the flushed entries, but keeps a limited amount for followers. The node's memory budget may lower that
  // amount to `bytes_max`.
  void discard_unneeded_entries(uint64_t bytes_max = UINT64_MAX);
  void discard_all_flushed();  // Keeps nothing for followers. This is for a shared log that has grown too large.
  // More is kept while a follower receives a snapshot, because it will need all that is written meanwhile.
  void set_sending_snapshot(bool sending) { sending_snapshot_ = sending; }

 private:
  void discard_up_to(LogIndex index);

  LogDriver& log_;
  const storage::Tablet& tablet_;
  const ReplicaOptions& options_;
  bool sending_snapshot_ = false;
};

}  // namespace cairn::server
