// Writes the keys of one range of a backup into a cluster.
#pragma once

#include "server/cluster/backups/census.h"
#include "server/commands/series/series_format.h"
#include "server/transfer/cluster_sink.h"

namespace cairn::server::backup {

// Adds to ClusterSink what no RDB file has: large series, the rules of series, and convergent keyspaces. It replaces
// keys that exist, so a range may safely be written again.
class RestoreSink final : public transfer::Sink {
 public:
  // `databases` maps databases of the backup to those of the cluster; a database that is not listed is left out.
  // `run` is the prefix of the idempotency tokens, as in ClusterSink.
  RestoreSink(transfer::Target& target, std::map<uint64_t, uint64_t> databases, bool convergent, const Clock& clock,
              std::string run);

  enum class Route : uint8_t { kSkip, kLeader, kConvergent };
  // Lets `route` decide for each key whether it is written, and to which kind of keyspace it goes.
  void route_keys_by(std::function<Route(const transfer::Key&)> route) { route_ = std::move(route); }
  // A key that its eventually consistent keyspace cannot hold is then no error, but an unreadable key of
  // skipped_keys().
  void skip_keys_that_do_not_fit() { skips_misfits_ = true; }
  const Census& skipped_keys() const { return skipped_; }

  // Call this after the last key of the range. It waits for all writes, and then completes the time series.
  Result<void> finish_range();
  Result<void> take_key_piece(const transfer::Piece& piece) override;

 private:
  using Name = std::pair<uint64_t, std::string>;  // A database of the cluster, and the name of a key in it.
  Result<void> send_and_check_replies(uint64_t database, const transfer::Key& key, transfer::Request request);
  Result<void> restore_with_plain_writes(uint64_t database, const transfer::Piece& piece);
  Result<void> restore_first_series_piece(uint64_t database, const transfer::Piece& piece);
  Result<void> restore_next_series_piece(uint64_t database, const transfer::Piece& piece);
  Result<void> append_series_blocks(uint64_t database, const transfer::Piece& piece);
  Result<void> create_series_compaction_rules();
  Result<void> set_series_retentions();

  transfer::Target& target_;
  std::function<Route(const transfer::Key&)> route_;
  transfer::Plan plan_;
  transfer::ClusterSink keys_;
  bool skips_misfits_ = false;
  Census skipped_;
  std::optional<Name> last_skipped_;                 // The further pieces of this key are skipped too.
  std::map<Name, std::vector<series::Rule>> rules_;  // The compaction rules of each source series.
  // The RETENTION of each source series. It is set after the rules, without which the series would drop the hidden
  // samples of their buckets.
  std::map<Name, uint64_t> retentions_;
  std::map<Name, std::string> sources_;  // Maps the destination of a rule to its source series.
};

}  // namespace cairn::server::backup
