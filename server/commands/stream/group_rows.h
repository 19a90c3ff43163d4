// One consumer group of a stream as rows (docs/internals/formats/collections.md).
#pragma once

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "server/commands/stream/id_index.h"
#include "server/commands/stream/stream_rows.h"

namespace cairn::server {

// An entry that a consumer has received and not acknowledged.
struct Delivery {
  StreamId id;
  std::string consumer;
  uint64_t time_ms = 0;
  uint64_t count = 1;

  uint64_t next_count() const {
    return std::min<uint64_t>(count, INT64_MAX - 1) + 1;
  }  // XNACK FATAL sets the highest one.
};

// The pending deliveries of a group or of a consumer.
struct Pending {
  uint64_t count = 0;
  StreamId low, high;  // All pending ids lie within these bounds.
  CountedTree::Shape index = {};
};

struct Consumer {
  uint64_t seen_ms = 0;
  std::optional<uint64_t> active_ms;  // When the consumer last got an entry.
  Pending pending;
};

// What XREADGROUP CLAIM remembers about a large group, because deliveries are indexed by id and not by time.
struct ClaimSearch {
  uint64_t oldest_ms = 0;  // No delivery of an existing entry is older, so nothing can be claimed until this is idle.
  StreamId after = {};     // The next search begins after this id and wraps around, so that no delivery starves.
};

std::vector<std::string> group_names(Stream& stream);

// One consumer group. The group and each of its consumers have an index of their pending ids, but the first consumer
// uses the group's index. Once there is a second one, the first gets its own in steps, one with each save(). A group
// that was stored without indexes builds them in the same steps, and scans its deliveries until they are complete.
class Group {
 public:
  Group(Stream& stream, std::string_view name);

  bool exists() const { return number_ != 0; }
  const Pending& pending() const { return pending_; }
  uint64_t consumer_count() const { return consumer_count_; }
  std::optional<uint64_t> lag() const;
  uint64_t age_ms(uint64_t time_ms) const;

  const Consumer* consumer(std::string_view name) { return find_consumer(name); }  // Null: there is no such consumer.
  std::map<std::string, Consumer> read_all_consumers();  // Returns the consumers as they were saved.
  std::optional<Delivery> find_pending_entry(StreamId id);
  struct Filter {
    StreamId low = kLowestId, high = kHighestId;
    uint64_t limit = kNoLimit;
    std::optional<std::string_view> consumer = {};
    uint64_t idle_ms = 0;  // Only deliveries that have been idle at least so long pass.
    End from = End::kLow;
    uint64_t* oldest_skipped_ms = nullptr;  // It is lowered to the time of each delivery that is not idle enough.
  };
  std::vector<Delivery> list_pending_entries(const Filter& filter);
  ClaimSearch load_claim_search_cursor();
  void save_claim_search_cursor(const ClaimSearch& search);

  void create();
  void destroy();  // Deletes the group. No save() is needed.
  // Notes that the consumer was seen, and creates it, with the event, if it is new.
  void touch_or_create_consumer(std::string_view name);
  // Whether a poll that finds nothing should touch its consumer. It does so only now and then, because that is a write.
  bool is_seen_time_outdated(std::string_view consumer);
  uint64_t remove_consumer(std::string_view name);  // Returns how many deliveries the consumer had.
  void advance_last_delivered_id(StreamId id);      // Notes that the group has read this entry.
  void add_or_reassign_pending_entry(const std::optional<Delivery>& before, const Delivery& updated);
  void update_consumer_active_time(std::string_view name);  // Requires: the consumer exists.
  // For RESTORE: without events, and a delivery does not count as seeing its consumer.
  void restore_consumer(std::string_view name, const Consumer& times);
  void add_pending_entry(const Delivery& delivery);  // Requires: the delivery's consumer exists.
  void acknowledge(const Delivery& delivery);
  void save();  // Writes the group. The stream needs its own save() afterwards.

  StreamId last_id;
  std::optional<uint64_t> entries_read;

 private:
  // With kPartly all indexes lack the ids from unindexed_ on. With kButFirst only that of the first consumer does.
  enum class Indexed : uint8_t { kNone, kPartly, kButFirst, kAll };
  using SeeDelivery = std::function<bool(Delivery)>;

  std::string row_prefix(char part) const;
  Consumer* find_consumer(std::string_view name);
  void register_new_consumer(std::string_view name);
  void decrement_pending_counts(const Delivery& delivery);
  void store_and_count_pending_entry(const Delivery& delivery);
  void visit_pending_by_row_scan(const Filter& filter, const Pending& among, const SeeDelivery& visit);
  void visit_pending_using_indexes(const Filter& filter, const Pending& among, const SeeDelivery& visit);
  bool visit_pending_in_one_index(std::optional<std::string_view> owner, CountedTree::Shape shape, const Filter& filter,
                                  const SeeDelivery& visit);
  std::string index_prefix(std::optional<std::string_view> consumer) const;
  bool is_index_complete(std::optional<std::string_view> consumer) const;  // Tells whether that index has all its ids.
  IdIndex& index_for_update(std::optional<std::string_view> consumer, const Pending& pending);
  void toggle_id_in_pending_indexes(const Delivery& delivery, bool also_group_index);
  void backfill_pending_indexes();
  void write_pending_index_changes(std::optional<std::string_view> consumer, Pending& pending);

  Stream& stream_;
  Collection& rows_;
  const std::string row_;
  uint64_t number_ = 0;  // The group's number, which its stream never uses again.
  uint64_t consumer_count_ = 0;
  Pending pending_;
  bool lowest_gone_ = false;
  bool has_backdated_ = false;  // A delivery has got an earlier time than now, which outdates the ClaimSearch.
  Indexed indexed_ = Indexed::kNone;
  StreamId unindexed_;
  std::string first_consumer_;                           // It counts with kButFirst, while the group has a consumer.
  uint64_t handled_ = 0;                                 // The deliveries that this command has added, moved or passed.
  std::map<std::string, IdIndex> changed_indexes_;       // The key is the prefix of the index.
  std::map<std::string, Consumer, std::less<>> loaded_;  // The consumers that save() writes.
};

// The error for an unknown group of a stream that exists.
std::string no_such_group_error(std::string_view key, std::string_view group);

}  // namespace cairn::server
