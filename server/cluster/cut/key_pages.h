// The keys of one range as records of an RDB file, a page at a time. A page may end inside a value, and any replica
// with the same rows can make the next one. These functions wait for the disk, on any thread.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/result.h"
#include "sharding/range_descriptor.h"

namespace cairn::storage {
class PinnedRows;
}

namespace cairn::server {

struct PageWish {
  std::string dialect;     // its name
  bool survey = false;     // The page has no bytes, and tells of more keys.
  uint64_t now_ms = 0;     // what is due by then is left out
  uint64_t bytes = 0;      // about so many
  uint64_t checksum = 0;   // of the file so far
  std::string place = {};  // of the page before; empty: this is the first

  std::string encode() const;
  static std::optional<PageWish> decode(std::string_view encoded);
};

struct KeyPage {
  // A key that not every server can hold.
  struct Odd {
    enum class Kind : uint8_t {
      kSeries,          // It has no record.
      kExpiringFields,  // Only a survey tells of these.
      kSiblings,        // Its record has the newest one.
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

  std::string encode() const;
  static std::optional<KeyPage> decode(std::string_view encoded);
};

Result<KeyPage> read_key_page(storage::PinnedRows& rows, const sharding::RangeDescriptor& range, const PageWish& wish);

// In a convergent range each holder reads its rows behind the place, and one merges them.
Result<std::string> read_versioned_rows(storage::PinnedRows& rows, const sharding::RangeDescriptor& range,
                                        std::string_view place);
Result<KeyPage> merge_key_page(std::span<const std::string> versioned_rows, const sharding::RangeDescriptor& range,
                               const PageWish& wish);

}  // namespace cairn::server
