// The FT commands of this node's connections (docs/using/search.md).
#pragma once

#include <set>

#include "server/cluster/indexes/index_status.h"
#include "server/cluster/state/index_record.h"
#include "server/cluster/wire/requests.h"

namespace cairn::server {

class SharedRows;

// Every `done` runs once, in a later turn. Thread safety: on the range loop.
class IndexClients : ShardPart {
 public:
  IndexClients(const ShardPart& part, const Ranges& ranges, RangeRouter& range_router, SharedRows& shared_rows)
      : ShardPart(part), asker_{loop_, ranges, range_router}, shared_rows_(shared_rows) {}

  void execute(const CommandCall& call) { execute(call, false); }
  // For a flush. `done` gets an error, or nothing.
  bool has_named(KeyspaceId keyspace) const;
  void drop_named(KeyspaceId keyspace, ReplyDone done);
  void want_labels(KeyspaceId keyspace);  // a search has filtered its series

 private:
  using Index = IndexRecord::Index;

  void execute(const CommandCall& call, bool is_current);
  const IndexRecord& record_of(KeyPlace place) const;
  void create(const CommandCall& call);
  void drop(const CommandCall& call, const Index& index);
  void list(const CommandCall& call);
  void inform(const CommandCall& call, const Index& index);
  void explain(const CommandCall& call, const Index& index);
  void query(const CommandCall& call, const Index& index);
  void request(const Request& request, ReplyDone done, bool awaits_ranges = false);  // the reply is for a client
  ReplyDone delivery(const CommandCall& call);
  void answer(const CommandCall& call, std::string reply);
  void refuse(const CommandCall& call, std::string_view error);

  const IndexAsker asker_;
  SharedRows& shared_rows_;
  std::set<KeyspaceId> labels_asked_;  // just now
};

}  // namespace cairn::server
