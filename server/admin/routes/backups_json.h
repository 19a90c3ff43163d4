// The backups of a store, as the admin API lists them.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <span>

#include "server/backup/catalog.h"

namespace cairn::server {

// `sources` are the backups that recent restores have used. They are unknown when a store is listed without a cluster.
nlohmann::json backups_json(std::span<const backup::Summary> backups, const RestoreSources& sources = {});

}  // namespace cairn::server
