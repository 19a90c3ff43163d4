// The reply of TS.MRANGE and related commands, made of what the ranges have sent. Pure.
#pragma once

#include <string>

#include "server/commands/series/search/sample_page.h"
#include "server/commands/series/search/search.h"

namespace cairn::server::series {

// A reply that would be too long becomes an error.
std::string build_multi_series_reply(const ReplyShape& shape, const SamplePages& pages, int proto);

}  // namespace cairn::server::series
