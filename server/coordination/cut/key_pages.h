// Turns the keys of one range into records of an RDB file, a page at a time. A page may end inside a value, and any
// replica with the same rows can make the next page. These functions wait for the disk, and run on any thread.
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
  std::string dialect;  // The name of the RDB dialect to write.
  // Asks for a page of the first pass of an export, which only counts and inspects keys, and so covers more of them.
  bool survey = false;
  uint64_t now_ms = 0;    // Keys that have expired by this time are left out.
  uint64_t bytes = 0;     // The page shall have about this many bytes.
  uint64_t checksum = 0;  // The checksum of the file before this page.
  // Where this page begins, as KeyPage::place of the previous page has said. Empty: the first page is wanted.
  std::string place = {};

  // True: a key with corrupt rows is left out and named. False: such a key is an error.
  bool skips_unreadable = false;
  bool counts = false;       // The page gets a count and a digest of its keys, and no checksum.
  bool only_counts = false;  // With `counts`: the page has no records.
  // For how long the keyspace keeps samples, which the record of a time series depends on.
  uint64_t retention_ms = 0;
  // If this is not empty, only the keys of the first database with one of these prefixes count.
  std::vector<std::string> prefixes = {};
  // The keys with these prefixes are written into database 0, through which prefix rules let applications reach them.
  std::vector<std::string> ruled_prefixes = {};
  std::vector<std::string> left_out = {};  // See CutPart::left_out.

  std::string encode() const;
  static std::optional<ExportPageRequest> decode(std::string_view encoded);
};

struct KeyPage {
  // A key that has no record in the file, or a record that not every server can load.
  struct Odd {
    enum class Kind : uint8_t {
      kSeries,          // A time series, which has a record only in an export for Cairn.
      kExpiringFields,  // A hash with fields that expire. Only the first pass of an export reports this kind.
      kSiblings,        // A string with concurrent values. Its record has only the newest one.
      kUnreadable,      // A key whose rows are corrupt, and which has no record.
      // Only the first pass of an export reports the next two kinds.
      kDocument,     // A JSON document, which has a record if the dialect has documents.
      kBloomFilter,  // A Bloom filter, which has a record only in a backup or an export for Cairn.
      // A stream with an item that some servers of the dialect would crash on. Only the second pass reads the items.
      kDisputedStream,
      // The page has a key without one of ExportPageRequest::ruled_prefixes. Only the first pass says so, and names
      // none.
      kBesideRules,
    };
    Kind kind = Kind::kSeries;
    uint64_t database = 0;
    std::string name;
  };
  std::string bytes;
  std::string place;        // Where the next page begins. Empty: this is the last page.
  bool inside_key = false;  // The page ends in the middle of a key's record.
  uint64_t keys = 0;        // The number of keys that end in this page.
  uint64_t checksum = 0;    // The checksum of the file up to the end of this page.
  std::vector<Odd> odd;
  Census census = {};  // The count and the digest of the keys that end in this page. encode() leaves it out.

  std::string encode() const;
  static std::optional<KeyPage> decode(std::string_view encoded);
};

Result<KeyPage> read_key_page(storage::PinnedRows& rows, const sharding::RangeDescriptor& range,
                              const ExportPageRequest& page_request);

// Reads the rows of one replica of a convergent range from `start_position` on. merge_replica_rows_into_page() makes
// one page of the results of all replicas.
Result<std::string> read_versioned_rows(storage::PinnedRows& rows, const sharding::RangeDescriptor& range,
                                        std::string_view start_position);
Result<KeyPage> merge_replica_rows_into_page(std::span<const std::string> versioned_rows,
                                             const sharding::RangeDescriptor& range,
                                             const ExportPageRequest& page_request);

// Makes one page of a range whose rows are all on this node: one copy, or all copies of a convergent range.
Result<KeyPage> read_local_page(std::span<storage::PinnedRows* const> replicas, const sharding::RangeDescriptor& range,
                                const ExportPageRequest& page_request);
// Returns the request for the first page of a pass that only counts and digests keys. It skips unreadable keys.
ExportPageRequest make_count_and_digest_request(uint64_t now_ms);

}  // namespace cairn::server
