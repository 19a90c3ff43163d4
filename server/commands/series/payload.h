// A series in the payload of DUMP and RESTORE (docs/internals/formats/series_rows.md).
#pragma once

#include "server/commands/series/series_format.h"

namespace cairn::server::series {

inline constexpr size_t kDumpedBlockSamples = 1024;
// A few bytes can stand for thousands of samples, so the size of a payload does not bound the work.
inline constexpr uint64_t kDumpedSamplesMax = 100'000'000;

// Appends the options, the labels and the visible samples. Equal series give equal bytes, wherever their blocks end.
void dump_series(Call& call, std::string_view key, std::string& out);
// dump_options_and_labels() and dump_blocks() are the two halves of dump_series(). dump_blocks() stops after
// `bytes_max` of output, and then returns the time at which to continue.
class Series;
void dump_options_and_labels(const Options& options, Settings settings, std::string& out);
std::optional<uint64_t> dump_blocks(Series& series, uint64_t from_ms, size_t bytes_max, std::string& out);
// As dump_blocks(), but also with the samples that RETENTION hides and a rule still needs for a bucket.
std::optional<uint64_t> dump_blocks_for_rules(Series& series, uint64_t from_ms, size_t bytes_max, std::string& out);

struct Dumped {
  Options options;
  Settings settings;
  std::string blocks;  // Each block has its length in front.
};
// Appends what dump_series() would, so without rules.
void encode_dumped_series(const Dumped& dumped, std::string& out);
// Decodes every block. Without a value the command ends, and an error was answered unless the call has failed.
std::optional<Dumped> parse_dumped_series(Call& call, std::string_view bytes);
// Requires: the key is absent. Samples that the keyspace's retention would hide are left out.
void restore_series(Call& call, std::string_view key, const Dumped& dumped, uint64_t expire_ms);
// Adds the samples to a series without rules, and replaces those of the same times. Returns false if the command must
// stop.
bool merge_dump_into_series(Call& call, std::string_view key, const Dumped& dumped);

}  // namespace cairn::server::series
