// Commands that nodes send to the leaders of ranges, through the same path as those of clients, and their replies. Not
// in COMMAND's table.
#pragma once

#include <string_view>

#include "base/types.h"
#include "server/call/read_index.h"
#include "server/commands/command.h"

namespace cairn::server {

inline constexpr std::string_view kProbeRow = "\xff\xff\xff\xff\x01probe";

extern const CommandSpec kCountKeysCommand;    // Replies with the number of keys in the range.
extern const CommandSpec kRangeStatusCommand;  // The confirmed leader replies with an encoded RangeStatus.
extern const CommandSpec kProbeCommand;        // Writes one row outside of the users' keys.
extern const CommandSpec kPutRowCommand;  // Writes a row of the system range. Its arguments are the key and the value.
// Compares and swaps a row. Its arguments are the key, the hash64 of the present value, and the next value. It replies
// OK, or 0 if the row has another value.
extern const CommandSpec kSwapRowCommand;
extern const CommandSpec kReadIndexCommand;  // The confirmed leader replies with an encoded ReadIndex.
// These two count and flush the keys of a range that may have split or merged. Their argument is the range's
// generation, and the reply is kReshaped if the range has a higher one.
extern const CommandSpec kCountGenerationCommand;
extern const CommandSpec kFlushGenerationCommand;
extern const CommandSpec kRequestCommand;  // Brings an encoded OperatorRequest to the system range.
// Asks what became of the write that its argument, an encoded InDoubtWrite, names. It replies with the write's own
// reply as a bulk string, or else with a WriteStatus as an integer.
extern const CommandSpec kOutcomeCommand;
// The next three are run by the node that leads the range of their first argument, and not by the replica, because they
// concern other ranges too (ReplicaReplies::run_on_node()). The first two bring transactions across ranges for that
// node to coordinate: with writes, and without. The third reads keys of all ranges that the node leads.
extern const CommandSpec kCoordinateWritesCommand;
extern const CommandSpec kCoordinateReadsCommand;
extern const CommandSpec kReadKeysCommand;
// Returns the form of a page of SCAN or CAIRN.RANGE that works during a load, or `page` if that is another command.
// These forms exist from kLoadsLevel on.
const CommandSpec& page_command_for_load(const CommandSpec& page);
// Finds a command by name, among those of clients and then among the internal ones.
const CommandSpec* find_client_or_internal_command(std::string_view name);

// Returns how a trace speaks of a call: as "the command" of a client, or as what nodes send to each other for it.
const char* call_noun(const CommandSpec& spec);

}  // namespace cairn::server
