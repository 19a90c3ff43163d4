// The meta row of a series and its row of settings (docs/internals/formats/series_rows.md). Pure.
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "server/commands/series/access.h"
#include "server/commands/series/buckets.h"
#include "server/commands/series/codec/gorilla.h"

namespace cairn::server::series {

// The numbers of Policy and Packing are stored, and must not change.
// What happens to a second sample at one time.
enum class Policy : uint8_t { kBlock, kFirst, kLast, kMin, kMax, kSum };
enum class Packing : uint8_t { kCompressed, kUncompressed, kGorilla };  // The option ENCODING.

// These options concern every sample.
struct Options {
  uint64_t retention_ms = 0;  // The retention counts back from the newest sample. 0: samples stay for ever.
  Policy policy = Policy::kBlock;
  Packing packing = Packing::kCompressed;
  uint64_t ignore_ms = 0;
  double ignore_value = 0;

  bool ignores() const { return ignore_ms != 0 || ignore_value != 0; }
  void encode(std::string& out) const;
  void decode(Decoder& in);
};

inline constexpr char kOpenRow = 'o', kSettingsRow = 'l';  // The names of a series' two collection rows.

// The payload of a series' meta row. It has all that appending a sample in time order needs to read and write.
struct Head {
  uint64_t version = 0;
  uint64_t idle_ms = 0;  // see MetaRow
  Options options;
  bool has_rules = false;
  uint64_t closes_ms = 0;  // Only a sample at or after this time can close a bucket of a compaction rule.
  bool was_ahead = false;  // The range's clock was set back, so samples may lie far in its future.

  // All sealed blocks end in [oldest_ms, sealed_end_ms). All other samples are later than those blocks.
  uint64_t oldest_ms = 0;
  uint64_t sealed_end_ms = 0;
  uint64_t emptied_death_ms = 0;  // The latest expiry of a block that was emptied.

  // The open block has the samples between the sealed ones and the newest.
  GorillaEncoder open;
  uint64_t earlier_bytes = 0;  // This many bytes of the open block's stream are in a row of their own.
  std::string tail;            // The rest of the open block's stream.
  std::optional<Sample> newest;

  // Keeps the series for a whole retention of its keyspace from now on, or from its newest sample if that is later.
  void extend_idle_expiry(uint64_t now_ms, uint64_t retention_ms, uint64_t block_period_ms);
  void encode(std::string& out) const;
  bool decode(std::string_view payload);  // False: the payload is corrupt.
};

struct Rule {
  std::string destination;
  Aggregator aggregator = Aggregator::kAvg;
  uint64_t bucket_ms = 1;
  uint64_t align_ms = 0;
  // The rule ignores samples before this time, and computes no earlier bucket. The time rises when the source series
  // turns out to be complete only from a later time on.
  uint64_t since_ms = 0;

  Bucket bucket(uint64_t ms) const { return bucket_of(ms, bucket_ms, align_ms); }
  // A rule sees the whole bucket in which RETENTION ends, so a short retention cuts no bucket.
  uint64_t seen_from_ms(uint64_t retained_from_ms) const {
    return std::max(since_ms, bucket(retained_from_ms).start_ms);
  }
  // Whether the rule would compute a bucket from a part of its samples, if those before `ms` were lost.
  bool is_cut_at(uint64_t ms) const { return seen_from_ms(ms) < ms; }
};

inline constexpr size_t kRulesMax = 64;  // The limit on the compaction rules of one source series.
inline constexpr uint64_t kChunkSizeDefault = 4096;
inline bool is_chunk_size(uint64_t bytes) { return bytes >= 48 && bytes <= 1024 * 1024 && bytes % 8 == 0; }
bool are_labels_within_limits(const Labels& labels);

// A rule holds only while its source and its destination name each other.
struct Settings {
  uint64_t chunk_size = kChunkSizeDefault;  // CHUNK_SIZE is only shown, and has no effect.
  Labels labels;
  std::optional<std::string> source;
  std::vector<Rule> rules;

  void encode(std::string& out) const;
  bool decode(std::string_view row);  // False: the row is corrupt.
};

}  // namespace cairn::server::series
