// The errors that Cairn both writes and reads, as an import does with the replies of its cluster. Redis has the same
// texts, and clients compare them, so they never change.
#pragma once

#include <string_view>

namespace cairn::server {

inline constexpr std::string_view kNoSuchKey = "ERR no such key";
inline constexpr std::string_view kNoSuchDatabase = "ERR DB index is out of range";
inline constexpr std::string_view kTooManyClients = "ERR max number of clients reached";
inline constexpr std::string_view kNoSuchLibrary = "ERR Library not found";
inline constexpr std::string_view kStreamIdTooSmall =
    "ERR The ID specified in XADD is equal or smaller than the target stream top item";

inline constexpr std::string_view kNoSuchSeries = "ERR TSDB: the key does not exist";
inline constexpr std::string_view kOlderThanRetention = "ERR TSDB: Timestamp is older than retention";
inline constexpr std::string_view kHasSourceRule = "ERR TSDB: the destination key already has a src rule";

inline constexpr std::string_view kIndexExists = "Index already exists";
inline constexpr std::string_view kAliasExists = "Alias already exists";
inline constexpr std::string_view kNoSuchAlias = "Alias does not exist";
inline constexpr std::string_view kNoSuchIndex = "Unknown index name";
inline constexpr std::string_view kNoSuchIndexToDrop = "Unknown Index name";

// A name follows each of these.
inline constexpr std::string_view kUnknownCommand = "ERR unknown command";
inline constexpr std::string_view kWrongArgumentCount = "ERR wrong number of arguments for";
inline constexpr std::string_view kDuplicateField = "Duplicate field in schema - ";

// Whether `reply` is an error that begins with `text`.
constexpr bool is_error(std::string_view reply, std::string_view text) {
  return reply.starts_with('-') && reply.substr(1).starts_with(text);
}

inline constexpr std::string_view kNotMemberYet = "CLUSTERDOWN this node is not a member of its cluster yet";

}  // namespace cairn::server
