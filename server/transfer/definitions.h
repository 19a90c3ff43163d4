// The commands that define an index, an alias or a rule of a time series, as an import or a restore sends them.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/transfer/piece.h"

namespace cairn::server::series {
struct Rule;
}

namespace cairn::server::transfer {

std::vector<std::string> make_ts_createrule_command(const std::string& source, const series::Rule& rule);
inline bool is_rule(const Command& definition) { return definition.words[0] == "TS.CREATERULE"; }
// Names what the command defines, for a message.
std::string describe_index_or_rule(const Command& definition);

// Whether the reply to the command of this name means that nothing is left to do. An earlier try may have run it, a key
// of the rule may have expired, and the index may have been dropped or left out.
bool is_ok_or_harmless_schema_error(std::string_view name, std::string_view reply);

}  // namespace cairn::server::transfer
