// The rows of indexes (docs/internals/formats/indexes.md). Pure.
//
// A key is named here by what all its rows begin with (sharding::append_key_prefix()). Its *position* is that without
// the keyspace, so the order of positions is the order of rows.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/types.h"

namespace cairn::sharding {
struct RangeDescriptor;
}

namespace cairn::server::indexing {

inline constexpr uint32_t kSegmentSlots = 256;
inline constexpr size_t kIndexedKeyBytesMax = 1024;  // Each posting repeats the key. A longer one gets kLargeTerm.
// Every document has one of these two terms besides those of its fields. It says whether the index has taken the
// document.
inline constexpr std::string_view kTakenTerm = "\xF0", kLeftOutTerm = "\xF1";
// In a local index, a document that exceeds a limit has this term in place of those of its fields. It is a candidate of
// every query.
inline constexpr std::string_view kLargeTerm = "\xF2";
// This follows all positions in a segment's list of stale keys, once the segment has had a posting of kLargeTerm.
// Queries read that list anyway, so they need no further seek in the segments without such documents.
inline constexpr std::string_view kHasLargeMark = "\xFF";
// In a local index, a query counts hits by their postings alone. A document whose postings may be wrong from some time
// on, such as its expiry, has this further term, and is read from then on. The time is rounded down to about a minute,
// or each renewal of a TTL would move a posting.
std::string doubt_term(uint64_t from_ms);

// A global index fails with this text and a key, if a document that it is to take exceeds a limit.
inline constexpr std::string_view kTooLargeFailure = "a global index cannot take the document ";

// The byte that tells the sorts of index rows apart. It follows the row kind in the key, and its values are stored.
enum class Part : char {
  // kRecord and kPublished lie among the rows of a document. They list the terms that it has postings for.
  kRecord = 'r',
  kPublished = 'g',
  // kOwner rows are the postings of a global index. They are stored under the term's key (key_for_global_index_term()).
  kOwner = 't',
  // The remaining rows are stored per Segment, a block of slots that share their postings.
  kHead = 'h',
  kPosting = 'p',
  kStale = 's',   // These rows name keys whose postings are out of date.
  kOutbox = 'o',  // These rows name keys whose terms are not published yet.
};
std::string make_index_row_prefix(std::string_view key_prefix, Part part);
std::string term_record_row_key(std::string_view key_prefix, Part part, uint32_t index);

// The global postings of a term lie under a key that has no value, so they follow its slot and take its locks.
std::string key_for_global_index_term(uint32_t index, std::string_view term);
// Every result of key_for_global_index_term() has this prefix.
inline constexpr std::string_view kTermKey = "\x01term:";
// Returns the index to which a record or a global posting belongs, or nothing for any other row.
std::optional<uint32_t> index_id_of_row(std::string_view row_key);
bool is_posting_row(std::string_view row_key);  // Whether it is a posting of a local index.

std::string user_key_from_row_prefix(std::string_view key_prefix);
// The result points into `position` or `buffer`. Requires: the keyspace is not ordered.
std::string_view user_key_at_position(std::string_view position, std::string& buffer);
std::string_view strip_keyspace_prefix(std::string_view key_prefix);
std::string first_key_position_in_slot(uint32_t slot);
uint32_t slot_of_key_position(std::string_view position);
std::string row_key_at_position(KeyspaceId keyspace, std::string_view position);
// Returns a position that sorts after all rows of the key, and before the next key.
inline std::string behind(std::string_view position) { return std::string(position) + '\xFF'; }

// A block of slots in one range whose keys share their index postings. Its rows lie under a key that no client can
// name.
class Segment {
 public:
  Segment(KeyspaceId keyspace, const sharding::RangeDescriptor& range, uint32_t slot);

  uint32_t first_slot() const { return first_slot_; }
  uint32_t end_slot() const { return end_slot_; }

  std::string prefix_of_all_rows() const;
  std::string rows(Part part) const { return make_index_row_prefix(key_prefix_, part); }
  std::string postings_prefix(uint32_t index) const { return term_record_row_key(key_prefix_, Part::kPosting, index); }
  // The prefix of the term's postings, which a position follows.
  std::string postings_prefix(uint32_t index, std::string_view term) const;
  // A row key before the postings of this term and of all greater ones.
  std::string postings_lower_bound_key(uint32_t index, std::string_view term) const;

 private:
  uint32_t first_slot_, end_slot_;
  std::string key_prefix_;
};
// `posting_suffix` is what follows Segment::postings_prefix(index) in the key of a posting.
std::string_view key_position_from_posting(std::string_view posting_suffix);

// The build state of the indexes in one segment (a block of slots). After the index definitions have changed, a *pass*
// goes through the segment's keys once.
struct Head {
  uint32_t built = 0;    // The indexes up to this id have all their rows.
  uint64_t version = 0;  // The version of the catalog for which the present pass runs.
  std::string cursor;    // Where the pass continues: a position, with the rest of a row key. Empty: the pass has ended.
  // The indexes from this id on have all their doubt_term() postings. 0: none does, as an earlier release built them.
  uint32_t doubts_from = 0;

  bool knows_doubts_of(uint32_t index) const { return doubts_from != 0 && index >= doubts_from; }
  std::string encode() const;
  static Head decode(std::string_view row);  // Pass an empty string if the row is absent.
};

}  // namespace cairn::server::indexing
