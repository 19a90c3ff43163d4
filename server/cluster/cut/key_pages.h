// The keys of one range as records of an RDB file, a page at a time. A page may end inside a value, and any replica
// with the same rows can make the next one. These functions wait for the disk, on any thread.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/result.h"
#include "server/cluster/backups/census.h"
#include "sharding/range_descriptor.h"

namespace cairn::storage {
class PinnedRows;
}

namespace cairn::server {

struct ExportPageRequest {
  std::string dialect;     // its name
  bool survey = false;     // The page has no bytes, and tells of more keys.
  uint64_t now_ms = 0;     // what is due by then is left out
  uint64_t bytes = 0;      // about so many
  uint64_t checksum = 0;   // of the file so far
  std::string place = {};  // of the page before; empty: this is the first

  // Another node may be asked for these only from kSafetyLevel on.
  bool skips_unreadable = false;  // Such a key is left out and named; otherwise it is an error.
  bool counts = false;            // The page has a census, and no checksum.
  bool only_counts = false;       // With `counts`: the page has no bytes.
  uint64_t retention_ms = 0;      // of the keyspace, for the census of series; it is not sent to another node

  std::string encode() const;
  static std::optional<ExportPageRequest> decode(std::string_view encoded);
};

struct KeyPage {
  // A key that has no record, or one that not every server can hold.
  struct Odd {
    enum class Kind : uint8_t {
      kSeries,          // It has no record.
      kExpiringFields,  // Only a survey tells of these.
      kSiblings,        // Its record has the newest one.
      kUnreadable,      // Its rows are damaged, and it has no record.
    };
    Kind kind = Kind::kSeries;
    uint64_t database = 0;
    std::string name;
  };
  std::string bytes;
  std::string place;  // empty: this was the last page
  bool inside_key = false;
  uint64_t keys = 0;      // that end in it
  uint64_t checksum = 0;  // of the file with it
  std::vector<Odd> odd;
  Census census = {};  // of the keys that end in it; it is not encoded

  std::string encode() const;
  static std::optional<KeyPage> decode(std::string_view encoded);
};

Result<KeyPage> read_key_page(storage::PinnedRows& rows, const sharding::RangeDescriptor& range,
                              const ExportPageRequest& page_request);

// In a convergent range each holder reads its rows behind the place, and one merges them.
Result<std::string> read_versioned_rows(storage::PinnedRows& rows, const sharding::RangeDescriptor& range,
                                        std::string_view place);
Result<KeyPage> merge_key_page(std::span<const std::string> versioned_rows, const sharding::RangeDescriptor& range,
                               const ExportPageRequest& page_request);

// One page of a range whose rows are all at hand: one copy, or the copies of a convergent range.
Result<KeyPage> read_local_page(std::span<storage::PinnedRows* const> copies, const sharding::RangeDescriptor& range,
                                const ExportPageRequest& page_request);
ExportPageRequest census_request(
    uint64_t now_ms);  // for the first page of a census, which goes on behind unreadable keys

}  // namespace cairn::server
