// The OpenAPI 3.1 document of the admin API, generated from the route table that also dispatches requests.
#pragma once

#include "server/http/route.h"

namespace cairn::server {

nlohmann::json openapi(const RouteTable& routes);

}  // namespace cairn::server
