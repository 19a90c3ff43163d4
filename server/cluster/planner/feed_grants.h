// Validates the requests that start, change or stop the change feed of a keyspace, and finds the keyspace changes that
// conflict with a feed (docs/using/feeds.md). It does no I/O.
#pragma once

#include <string>

#include "base/result.h"
#include "server/cluster/planner/keyspace_grants.h"
#include "server/cluster/planner/planner_facts.h"
#include "server/cluster/wire/requests.h"

namespace cairn::server {

struct Feed;

// Checks only what does not depend on the cluster.
std::optional<KeyspaceMistake> check_feed_settings(const Feed& feed);

inline constexpr size_t kFeedNameBytesMax = 256;  // The limit holds for the key of the stream, and for the prefix.

// Like plan_operator_request() in grants.h, for Request::Kind::kSetFeed.
Result<DirectoryChange> plan_feed_request(const Request& request, const PlannerFacts& facts);
// Begins each feed anew whose keyspace or stream may have lost writes in a recovery, or is a restored copy.
void restart_feeds_after_data_loss(const PlannerFacts& facts, DirectoryChange& change);

// Whether every range of the keyspace has switched to the feed with this id. The id 0 means no feed.
bool all_ranges_use_feed(const Directory& directory, KeyspaceId keyspace, uint64_t feed);

// These return why a feed forbids the change of the keyspace, or nothing.
std::string check_feeds_allow_deletion(const Directory& directory, KeyspaceId keyspace);
std::string check_feeds_allow_size_limit(const Directory& directory, KeyspaceId keyspace, const SizeLimit& limit);
std::string check_feeds_allow_prefix_rule(const Directory& directory, KeyspaceId current_keyspace,
                                          std::string_view prefix);

}  // namespace cairn::server
