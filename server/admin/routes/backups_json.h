// The backups of a store, as the admin API lists them.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <span>

#include "server/backup/catalog.h"

namespace cairn::server {

nlohmann::json backups_json(std::span<const backup::Summary> backups);

}  // namespace cairn::server
