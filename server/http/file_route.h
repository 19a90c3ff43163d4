// A route for a file of a page that is part of the binary.
#pragma once

#include "server/http/route.h"

namespace cairn::server {

// With an ETag, and the policy that lets a page load only what this process serves.
AdminReply file_reply(const RouteCall& call, std::string_view type, std::string_view content);

// `file` is as for embedded_file(). The route needs no token.
Route file_route(std::string_view path, std::string_view id, std::string_view type, std::string_view file,
                 std::string_view schema = "");

}  // namespace cairn::server
