// Takes the names of keys out of the messages that a user without the right to all keys gets. Pure.
//
// A backup, a restore or a key move names the keys at which it has failed. Those messages are stored as text, also by
// earlier releases, and reach the status and the lists of jobs and backups, which every viewer may read.
#pragma once

#include <string>
#include <string_view>

namespace cairn::server {

// Whether the answers of the route with this path may have such messages. It is false for the routes that show data,
// whose values must arrive unchanged.
bool may_name_keys_in_messages(std::string_view route_path);
// Returns the JSON document with "(hidden)" in place of each name of a key in its texts.
std::string without_key_names(std::string json_text);

}  // namespace cairn::server
