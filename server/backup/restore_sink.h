// Writes the keys of one range of a backup into a cluster.
#pragma once

#include "server/commands/series/series_format.h"
#include "server/transfer/cluster_sink.h"

namespace cairn::server::backup {

// It adds to ClusterSink what no RDB file has: large series, the rules of series, and convergent keyspaces. It replaces
// what exists, so a range may be written again.
class RestoreSink final : public transfer::Sink {
 public:
  // `databases`: of the backup -> of the cluster; the others are left out. `level`: of the cluster. `run`: see
  // ClusterSink.
  RestoreSink(transfer::Target& target, std::map<uint64_t, uint64_t> databases, bool convergent, uint32_t level,
              const Clock& clock, std::string run);

  // `read` gives all keys to this sink. Below kSafetyLevel it is called again if there are large streams, whose
  // groups must then come first.
  Result<void> write(const std::function<Result<void>()>& read);
  Result<void> take(const transfer::Piece& piece) override;

 private:
  using Name = std::pair<uint64_t, std::string>;  // with the database of the cluster
  Result<void> send(uint64_t database, const transfer::Key& key, transfer::Request request);
  Result<void> merge(uint64_t database, const transfer::Piece& piece);
  Result<void> begin_series(uint64_t database, const transfer::Piece& piece);
  Result<void> extend_series(uint64_t database, const transfer::Piece& piece);
  Result<void> make_rules();

  transfer::Target& target_;
  const bool convergent_, needs_groups_first_;
  transfer::Plan plan_;
  transfer::ClusterSink keys_;
  bool second_pass_ = false;
  std::map<Name, std::vector<series::Rule>> rules_;  // by their source
  std::map<Name, std::string> sources_;              // by destination
};

}  // namespace cairn::server::backup
