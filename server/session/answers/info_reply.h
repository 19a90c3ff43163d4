// The text of INFO.
#pragma once

#include <map>
#include <string>

#include "server/call/command_sink.h"
#include "server/call/peers.h"
#include "server/commands/command.h"
#include "server/session/stats/command_stats.h"

namespace cairn::server {

// Returns the text of INFO. Redis' sections come in Redis' order, and Cairn's own come last, because tools take the
// first occurrence of a name in the whole text. `wanted` has section names, "default", "all" or "everything"; no name
// means "default". Fields that every client relies on (redis_mode, arch_bits, loading, cluster_enabled, role)
// are filled in if `sections` lacks them. `stats` may be null.
std::string info_text(InfoSections sections, Argv wanted, bool whole, const CommandStats* stats);

bool is_info_section_wanted(Argv wanted, std::string_view section);  // `wanted` is as for info_text().
// Returns the wanted sections of the sink with the Redis version, and with the size limit of the keyspace.
InfoSections collect_info_sections(CommandSink& sink, KeyspaceId keyspace, Argv wanted);
// Returns the lines of the section `keyspace`, as names and values.
std::vector<std::pair<std::string, std::string>> keyspace_info_fields(const KeyCounts& counts,
                                                                      const DatabaseZero& database);
// Sets ServerFacts::capture_info in the hub of the sink.
void offer_info_to_scripts(CommandSink& sink);

// Writes the list of modules for MODULE LIST and HELLO. Clients look there for the time series module before they use
// its commands.
void write_modules(RespWriter& reply);

// Redis' answers to the CONFIG GET questions that clients and tools ask, for a node to start from.
std::map<std::string, std::string> default_config_parameters();

}  // namespace cairn::server
