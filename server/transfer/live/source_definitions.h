// Asks a running source for the indexes and the rules of time series, which SCAN and DUMP do not show.
#pragma once

#include "server/transfer/live/source_client.h"

namespace cairn::server::transfer {

// In both functions, kUnsupported means that the source may have such definitions, but does not show them.

// Returns the names of the indexes of `database`, which must be selected.
Result<std::vector<std::string>> fetch_index_names(SourceClient& client, uint64_t database);

// Returns the TS.CREATERULE commands of the rules that start at the keys, which are time series.
Result<std::vector<std::vector<std::string>>> fetch_rules_of_series(SourceClient& client,
                                                                    std::span<const std::string> keys);

}  // namespace cairn::server::transfer
