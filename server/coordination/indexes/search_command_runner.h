// Runs the FT.* commands (secondary indexes) of this node's connections (docs/using/search.md).
#pragma once

#include <set>

#include "server/cluster/state/index_record.h"
#include "server/cluster/wire/requests.h"
#include "server/coordination/indexes/index_asker.h"
#include "server/coordination/indexes/search_cursors.h"
#include "server/routing/range_router.h"

namespace cairn::server {

class SystemRowStore;

// Every `done` runs once, in a later iteration of the event loop. Thread safety: on the range loop.
class SearchCommandRunner : DataPlanePart {
 public:
  SearchCommandRunner(const DataPlanePart& part, const Ranges& ranges, RangeRouter& range_router,
                      SystemRowStore& system_rows);

  void execute(const CommandCall& call) { execute(call, false); }
  // FLUSHDB and FLUSHALL use these two to drop the indexes that clients have made. `done` gets an error, or nothing.
  bool has_user_defined_indexes(KeyspaceId keyspace) const;
  void drop_user_defined_indexes(KeyspaceId keyspace, ReplyDone done);
  // Closes the cursors whose index is gone, and an abandoned one if memory is short. Call it at each tick.
  void close_orphaned_or_idle_cursors();
  // Asks the cluster to create an index of the labels of time series, because a search has filtered by labels.
  void create_label_index_if_missing(KeyspaceId keyspace);

 private:
  using Index = IndexRecord::Index;

  void execute(const CommandCall& call, bool is_metadata_current);
  const IndexRecord& index_record_of(KeyPlace place) const;
  void create_index(const CommandCall& call);
  void drop_index(const CommandCall& call, const Index& index);
  void alter_index(const CommandCall& call, const Index& index);
  void read_or_delete_cursor(const CommandCall& call, const Index& index);
  void list_indexes(const CommandCall& call);
  void answer_ft_info(const CommandCall& call, const Index& index);
  void explain(const CommandCall& call, const Index& index);
  void start_query(const CommandCall& call, const Index& index);
  // Sends a request to the leader of the system range. `done` gets a reply for the client.
  void submit_index_change(const Request& request, ReplyDone done, bool awaits_ranges = false);
  ReplyDone reply_callback(const CommandCall& call);
  void deliver_reply_later(const CommandCall& call, std::string reply);
  void deliver_error_later(const CommandCall& call, std::string_view error);

  const IndexAsker asker_;
  SystemRowStore& system_rows_;
  SearchCursors cursors_;
  // The keyspaces for which create_label_index_if_missing() has asked in the last seconds.
  std::set<KeyspaceId> labels_asked_;
};

}  // namespace cairn::server
