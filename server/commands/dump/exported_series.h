// A time series in an export for Cairn (docs/internals/formats/modules.md). Unlike the payload of DUMP, this form has
// the rules of the series, and an end mark.
#pragma once

#include <string>
#include <string_view>

#include "server/commands/dump/module_series.h"

namespace cairn::server::rdb {

uint64_t exported_series_module_id();

// A value of Type::kModule consists of one head, and then of blocks as series::dump_blocks() returns them.
void append_exported_series_head(const series::Options& options, const series::Settings& settings, std::string& out);
void append_exported_series_blocks(std::string_view blocks, bool are_last, std::string& out);

// Sets the options and settings of `into`, and then hands over the samples. False: the value is malformed.
bool read_exported_series(ModuleParts& parts, series::Dumped& into, const SampleSink& sample_sink);

}  // namespace cairn::server::rdb
