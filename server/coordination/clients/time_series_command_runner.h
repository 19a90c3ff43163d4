// Searches, stores and plots time series across ranges, for TS.MRANGE and related commands, Prometheus and the console.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "server/call/command_call.h"
#include "server/cluster/state/data_plane_part.h"

namespace cairn::server {

class SearchCommandRunner;
class RangeRouter;
class Ranges;
class SessionHub;

namespace series {
struct SampleBatch;
struct Plot;
struct Refusals;
struct Search;
}  // namespace series

// Each function follows the prefix rules of its keyspace, as a connection that has selected the keyspace does. Every
// `done` runs once. An error that a retry may overcome is kUnavailable.
class TimeSeriesCommandRunner : DataPlanePart {
 public:
  template <class T>
  using Done = std::function<void(Result<T>)>;
  using Pages = std::vector<std::string>;  // see series::SamplePages

  TimeSeriesCommandRunner(const DataPlanePart& part, Ranges& ranges, RangeRouter& range_router,
                          SearchCommandRunner& indexes, SessionHub& hub)
      : DataPlanePart(part), ranges_(ranges), range_router_(range_router), indexes_(indexes), hub_(hub) {}

  // The call is one of kSearchCommands. Its reply is delivered in a later iteration of the event loop.
  void execute_multi_series_command(const CommandCall& call);

  // Finds the keyspace with this name, for find_series_and_samples(), store_sample_batches() and fetch_plot_data().
  // kNotFound: it certainly does not exist. kUnsupported: it is convergent.
  void resolve_keyspace_when_current(const std::string& name, Done<KeyspaceId> done);
  // Finds the matching series and their samples. Fails with kInvalidArgument if the result would exceed `bytes_max`.
  void find_series_and_samples(KeyspaceId keyspace, const series::Search& search, size_t bytes_max, Done<Pages> done);
  // Requires: the batches have different keys, and are sorted by slot. After an error any of them may be stored.
  void store_sample_batches(KeyspaceId keyspace, std::shared_ptr<const std::vector<series::SampleBatch>> sample_batches,
                            Done<series::Refusals> done);
  // `done` gets no plot if the key is not a time series.
  void fetch_plot_data(KeyspaceId keyspace, const std::string& key, uint64_t from_ms, uint64_t to_ms, uint64_t width,
                       Done<std::optional<series::Plot>> done);

 private:
  class Searching;
  class Storing;
  Result<KeyspaceId> resolve_keyspace(const std::string& name, bool current) const;

  Ranges& ranges_;
  RangeRouter& range_router_;
  SearchCommandRunner& indexes_;
  SessionHub& hub_;
};

}  // namespace cairn::server
