// What the node of a connection asks the ranges for one query. A page is short, and continues where the last one ended.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "server/commands/command.h"
#include "server/commands/search/definition.h"

namespace cairn::server::indexing {

std::string encode_search_request(const search::Definition& index, Argv argv);

struct QueryPage {
  std::string next;   // The position at which the next page begins.
  uint64_t keys = 0;  // This many of the keys that the request has named are done.
  uint64_t range = 0, documents = 0;
  bool by_scan = false;
  std::string result = {};  // What a search::SearchPageBuilder has made of the page's documents.

  std::string encode() const;
  static std::optional<QueryPage> decode(std::string_view bytes);
};

// The arguments of the next four commands begin with encode_search_request() and the SearchReplyBuilder's hint. Their
// reply is a bulk string with a QueryPage.
extern const CommandSpec kQueryPageCommand;   // Two positions follow the hint.
extern const CommandSpec kQueryRanksCommand;  // Works as kQueryPageCommand, but sends only ranks and keys.
extern const CommandSpec kQueryKeysCommand;   // Keys follow the hint, sorted by slot.
extern const CommandSpec kDeletePageCommand;  // Works as kQueryPageCommand, but deletes the documents of the index.

inline constexpr size_t kTermOwnersMax = 256;
// Its arguments are the key of a term and the id of its index. Its reply is an array of keys; nil: they are too many,
// or the index is gone.
extern const CommandSpec kTermOwnersCommand;

}  // namespace cairn::server::indexing
