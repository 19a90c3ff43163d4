// The bodies of Prometheus' remote write, versions 1 and 2, and of its remote read: protobuf in snappy's block format
// (docs/using/time-series.md#prometheus-remote-storage). Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "server/commands/series/search/delivery.h"
#include "server/commands/series/search/sample_page.h"
#include "server/commands/series/search/search.h"

namespace cairn::server::prometheus {

// Returns the uncompressed size of a body without decompressing it. It fails if the body is no snappy, or above 32 MiB.
Result<size_t> uncompressed_body_size(std::string_view body);

struct WriteRequest {
  std::vector<series::SampleBatch> sample_batches;  // one for each series, sorted by slot
  uint64_t samples = 0;                             // All samples, including the refused ones.
  uint64_t skipped = 0;                             // Exemplars and native histograms, and in version 1 metadata.
  uint64_t skipped_data = 0;                        // Those of `skipped` that are no metadata.
  series::Refusals refusals;                        // The refused samples, which are in no batch.
};
// In version 2 a request has each text once, and labels are pairs of indexes into those symbols.
enum class WriteVersion : uint8_t { kOne, kTwo };
Result<WriteRequest> decode_remote_write_request(std::string_view body, WriteVersion version = WriteVersion::kOne);

Result<std::vector<series::Search>> decode_remote_read_request(std::string_view body);  // one for each query
std::string encode_remote_read_response(const std::vector<series::SamplePages>& results);

}  // namespace cairn::server::prometheus
