// The second step of a search: a range reads series whose keys the first step has found.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "server/commands/command.h"

namespace cairn::server::series {

// Reads the samples of several series. Its arguments are the encoded matchers, an encoded Reading, LATEST if that has
// it or else nothing, and keys. It goes to the range of the first key. Its reply is a bulk string: how many of the keys
// it has dealt with, at least one (u32), and a page of the series among them. A page ends after 1 MiB, but each series
// in it is whole.
extern const CommandSpec kSamplePageCommand;

// One series of a page. Its views point into the page, and packed.h has the form of labels and samples.
struct Found {
  std::string_view key, labels, samples;
};
using SamplePages = std::vector<std::string>;
std::vector<Found> decode_series_sorted_by_key(const SamplePages& pages);

}  // namespace cairn::server::series
