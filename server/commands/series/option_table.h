// The one table of the options of all TS commands (docs/using/time-series.md). Pure.
#pragma once

#include <span>
#include <string>

#include "server/commands/options.h"

namespace cairn::server::series {

// The commands that have the same options. kRange stands for TS.REVRANGE too, kIncrement for TS.INCRBY and TS.DECRBY.
enum class Syntax : uint8_t { kCreate, kAlter, kAdd, kIncrement, kRule, kGet, kInfo, kRange, kMultiGet, kMultiRange };

std::span<const OptionSpec> option_specs_for_syntax(Syntax syntax);

// Returns the error reply for the word at which the reader has stopped. Empty: it has read all words.
std::string tsdb_option_error(const OptionReader& options);

}  // namespace cairn::server::series
