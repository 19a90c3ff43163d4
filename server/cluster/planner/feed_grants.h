// Decides the requests that begin, change or end the feed of a keyspace, and what feeds forbid (docs/using/feeds.md).
// Pure.
#pragma once

#include <string>

#include "base/result.h"
#include "server/cluster/planner/keyspace_grants.h"
#include "server/cluster/planner/planner_facts.h"
#include "server/cluster/wire/requests.h"

namespace cairn::server {

struct Feed;

std::optional<KeyspaceMistake> mistake_in_feed(const Feed& feed);  // Checks only what does not depend on the cluster.

inline constexpr size_t kFeedNameBytesMax = 256;  // The limit holds for the key of the stream, and for the prefix.

Result<DirectoryChange> grant_feed(const Request& request, const PlannerFacts& facts);  // As grant().
// Begins each feed anew whose keyspace or stream may have lost writes in a recovery, or is a restored copy.
void renew_feeds(const PlannerFacts& facts, DirectoryChange& change);

// Whether every range of the keyspace has carried out the order that brings the feed with this id. With 0, they all
// have none.
bool is_everywhere(const Directory& directory, KeyspaceId keyspace, uint64_t feed);

// These return why a feed forbids the change of the keyspace, or nothing.
std::string feed_objection_to_deletion(const Directory& directory, KeyspaceId keyspace);
std::string feed_objection_to_limit(const Directory& directory, KeyspaceId keyspace, const SizeLimit& limit);
std::string feed_objection_to_rule(const Directory& directory, KeyspaceId giver, std::string_view prefix);

}  // namespace cairn::server
