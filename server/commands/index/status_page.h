// The build progress and the counts of an index in one range.
#pragma once

#include <optional>
#include <string>

#include "server/commands/command.h"
#include "server/commands/search/definition.h"

namespace cairn::server::indexing {

struct StatusPage {
  std::string next = {};                       // The position at which the next page begins.
  uint64_t slots_built = 0, slots_passed = 0;  // `slots_passed` also counts the done part of a segment
  uint64_t documents = 0, failures = 0, lag_ms = 0;
  std::string failed_key = {}, failure = {};

  void merge_from(const StatusPage& other);
  std::string encode() const;
  static std::optional<StatusPage> decode(std::string_view bytes);
};

// Asks a range for the status of an index. Its arguments are the id of the index, the start and end positions, and
// count_documents_argument() or, to skip the counting, an empty word. Its reply is a bulk string with a StatusPage.
extern const CommandSpec kIndexStatusCommand;
// The word brings the definition, for a range that does not have the index yet.
std::string count_documents_argument(const search::Definition& index);

}  // namespace cairn::server::indexing
