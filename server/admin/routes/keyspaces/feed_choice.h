// The member `feed` of a keyspace in the admin API: how it is shown, and how it is changed.
#pragma once

#include <functional>

#include "server/admin/admin_api.h"

namespace cairn::server {

nlohmann::json feed_json(const NodeAdmin& node, KeyspaceId keyspace);  // Null: the keyspace has no feed.

// Changes the feed as `wanted` says, and lets `change_other_settings` change the other choices before that. If the feed
// would be refused, nothing changes. `change_other_settings` may be null. `answer` makes the reply once all ranges have
// the new feed.
void update_feed_settings(const AdminSources& sources, KeyspaceId keyspace, const nlohmann::json& wanted, bool dry_run,
                          const std::function<void(AdminDone)>& change_other_settings,
                          const std::function<AdminReply()>& answer, const AdminDone& done);

}  // namespace cairn::server
