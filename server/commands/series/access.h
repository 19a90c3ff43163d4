// What commands on many series need of one series, during an evaluation.
#pragma once

#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/commands/collection/call.h"
#include "server/commands/series/query.h"

namespace cairn::server::series {

struct Label {
  std::string name, value;
  friend auto operator<=>(const Label&, const Label&) = default;
};
using Labels = std::vector<Label>;  // The labels keep the order in which they were given.

inline constexpr size_t kLabelsMax = 256;
inline constexpr size_t kLabelsBytesMax = 64 * 1024;  // This limits the names and values of one series together.

// No function of this file writes a reply. Where rows are missing, or the work must move to a background thread, `call`
// is no longer ok().

// None: the key is no series.
std::optional<Labels> read_series_labels(Call& call, std::string_view key);
std::optional<Sample> read_newest_sample(Call& call, std::string_view key, bool latest);
// `visit` gets the result in its order, in pieces, and returns false to stop.
void query_series_samples(Call& call, std::string_view key, const Query& query,
                          const std::function<bool(std::span<const Sample>)>& visit);

struct Stored {
  size_t refused = 0;
  std::string_view error;  // Why the first refused sample was refused. The text is a constant.
};
// Adds samples in any order, with the policy LAST, and sends the events of TS.ADD. A missing series is made with these
// labels, whose values may have any bytes, and keeps that policy. A key of another type refuses all samples.
Stored add_samples_creating_series(Call& call, std::string_view key, const Labels& labels,
                                   std::span<const Sample> samples);

}  // namespace cairn::server::series
