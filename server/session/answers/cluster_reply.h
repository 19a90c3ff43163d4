// The answers to CLUSTER's subcommands, from the advertised topology.
#pragma once

#include <string_view>

#include "server/call/command_sink.h"
#include "server/commands/command.h"

namespace cairn::server {

inline constexpr std::string_view kNoClusterSupport = "ERR This instance has cluster support disabled";

// The node named by a subcommand's argument; null: an error was written.
const TopologyNode* named_node(const Topology& topology, std::string_view hex, RespWriter& reply);

// `subcommand`: in upper case, one of subcommand_table().
void answer_cluster(std::string_view subcommand, Argv argv, const Topology& topology, RespWriter& reply);

}  // namespace cairn::server
