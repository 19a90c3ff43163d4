// Decides the requests that create, change or drop an index, or report its progress (docs/using/search.md). Pure.
#pragma once

#include "base/result.h"
#include "server/cluster/planner/planner_facts.h"
#include "server/cluster/wire/requests.h"

namespace cairn::server {

inline constexpr size_t kIndexesMax = 64, kIndexRecordBytesMax = 128U << 10;  // Both limits hold for each keyspace.

// Returns the request for an FT.ALTER, or for a command on aliases. The first word must be in upper case.
Request make_index_change_request(KeyspaceId keyspace, search::Words words);

// As plan_operator_request(), for the requests about an index. The message of an error is the text of a client's reply.
Result<DirectoryChange> plan_index_request(const Request& request, const Directory& directory);

// Returns the request that cancels the build of an index. It undoes an FT.ALTER, and drops an index that is new.
Request make_index_cancellation(KeyspaceId keyspace, uint64_t index);
// Returns the cause of IndexRecord::Index::failure without the keys, which only FT.INFO may show.
std::string_view cause_of_index_failure(std::string_view failure);

// A recovery may lose a term's posting and keep its document, since they lie in different ranges. This adds to `change`
// that all global indexes are built again.
void rebuild_global_indexes(const Directory& directory, DirectoryChange& change);

// Whether the index would lose keys if a rule sent this prefix to another keyspace.
bool index_overlaps_prefix(const search::Definition& index, std::string_view prefix);
// Returns an index of the keyspace that would lose keys if a rule sent this prefix to another keyspace, or null.
const search::Definition* index_conflicting_with_prefix(const Directory& directory, KeyspaceId keyspace,
                                                        std::string_view prefix);

}  // namespace cairn::server
