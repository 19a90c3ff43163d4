// The arguments of a request. They come from the path, the query or a JSON body, and are checked against the route.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/http/route.h"

namespace cairn::server {

std::vector<std::string_view> split_at(std::string_view text, char separator);
std::string_view without_blanks(std::string_view text);
std::string_view bare_media_type(std::string_view type);  // without parameters such as the charset
bool is_all_digits(std::string_view text);                // The name of a node never is.

bool is_in_path(const Route& route, std::string_view parameter);
// Whether the route has parameters outside its path, and no body that keeps them from coming as JSON.
bool takes_parameters_in_body(const Route& route);

// Fills `call.parameters` and `call.body` from `call.request`, whose path must match the route. Names of nodes stay
// names. After a problem the parameters are those that were read before it.
std::optional<Problem> read_arguments(const Route& route, RouteCall& call);

}  // namespace cairn::server
