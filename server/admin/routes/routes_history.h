// The route that gives the charts of the console their points.
#pragma once

#include <memory>

#include "server/admin/member_status_history.h"

namespace cairn::server {

Route history_route(const AdminSources& sources, std::shared_ptr<const MemberStatusHistory> watch);

}  // namespace cairn::server
