// Chooses the backup that a restore's command line means, from the list of the admin API. Pure.
#pragma once

#include <cstdint>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>

#include "base/result.h"

namespace cairn::server {

// `backups` has the newest first. `id` may be "latest", and `until_ms` is the time of --at.
Result<nlohmann::json> choose_backup(const nlohmann::json& backups, const std::string& id,
                                     std::optional<uint64_t> until_ms);

// A time without seconds means second 0, but people give the minute of their mistake. If a backup was taken later in
// that minute, returns a sentence that names it. Otherwise the result is empty.
std::string describe_later_backup_in_minute(const nlohmann::json& backups, uint64_t until_ms);

// If `chosen` lacks part of `keyspace`, or of any keyspace if that is empty, returns a sentence that says so and names
// the newest earlier backup without that flaw. Otherwise the result is empty.
std::string describe_incomplete_choice(const nlohmann::json& backups, const nlohmann::json& chosen,
                                       const std::string& keyspace);

std::string timestamp_ms_cell(const nlohmann::json& ms);  // Returns "-" for null and 0.

}  // namespace cairn::server
