// What TS.MRANGE, TS.MREVRANGE, TS.MGET, TS.QUERYINDEX and Prometheus ask of many series. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/commands/series/search/filter.h"

namespace cairn::server::series {

// What a range sends of each series that passes the filter.
struct Reading {
  enum class Kind : uint8_t { kKey, kNewest, kSamples };
  Kind kind = Kind::kKey;
  std::vector<std::string> query = {};  // For kSamples, the words for parse_query().
  bool reverse = false;                 // For kSamples, the newest sample comes first.
  bool skips_empty = false;             // For kSamples, a series without samples is left out.
  bool latest = false;
  bool all_labels = false;
  std::vector<std::string> labels = {};  // The labels to send, unless `all_labels` is set.

  std::string encode() const;
  static std::optional<Reading> decode(std::string_view bytes);
};

struct Search {
  Matchers matchers;
  Reading reading;
};

// What the connection's node needs to make the reply of a search.
struct ReplyShape {
  struct Grouping {
    std::string label;
    Aggregator reducer = Aggregator::kSum;
  };
  Reading::Kind kind = Reading::Kind::kKey;
  Query query;
  bool with_labels = false;
  std::vector<std::string> selected_labels;
  std::optional<Grouping> grouping;
};

// `argv` is one of kSearchCommands, with its arity. Returns an error text, which is empty on success.
std::string parse_multi_series_command(Argv argv, Search& search, ReplyShape& shape);

}  // namespace cairn::server::series
