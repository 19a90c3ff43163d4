// The rows that the coordinator of a transaction has fetched from the leaders of its keys, and the rows that it still
// has to ask for. An evaluation reads from here, and whatever it misses is noted for the next request. Pure.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <map>
#include <set>
#include <span>

#include "server/call/transaction_steps.h"
#include "server/commands/keyspaces/database_zero.h"
#include "server/coordination/transactions/key_listing.h"
#include "server/replica/evaluation/committed_rows.h"
#include "storage/rows/key_head.h"

namespace cairn::server {

// Returns a key that lies in the range of `position`, which is a row key or the bound of a range. Requests are routed
// to their range by a key, so a transaction uses this one for a range whose keys it only lists.
std::string routing_key_for_position(KeyspaceId keyspace, std::string_view position);

// Invariant: rows are fetched only under the lock of their key, so they stay right while the attempt has its locks.
// Thread safety: one thread at a time.
class TransactionReadCache {
 public:
  static constexpr size_t kNoShare = SIZE_MAX;
  // A page of rows that a command needs and the cache lacks. A page that is too long for one request is fetched in
  // several.
  struct WantedPage {
    storage::RowPage whole;
    storage::RowPage rest;  // The part of `whole` that has not come yet.
    PageRows rows = {};
  };
  // What is known and what is wanted of one key of the transaction.
  struct Key {
    std::string name;
    std::string_view prefix = {};  // All row keys of the key begin with these bytes, as the evaluation sees them.
    KeyspaceId keyspace = {};      // The keyspace that stores the key.
    size_t share = kNoShare;       // The index of the key's range among the ranges of the attempt.
    bool locked = false;
    uint64_t versions = 0;  // The version counter of the key's range when it was locked. No row has a higher version.
    // The point in the range's history since which its leader watches the key for changes.
    RowView::Moment moment = {};

    // `has_meta`: the leader has sent the meta row, or said that there is none.
    bool has_meta = false, has_more_rows = false;
    std::optional<std::string> meta = {};
    std::map<std::string, std::optional<std::string>, std::less<>> rows = {};
    std::map<std::string, RowAnswer::Page, std::less<>> pages = {};  // The map's key is encode_row_page_request().
    // The rows of the key that were read ahead, from its first row on. Reads use them only once they are complete.
    RowAnswer::Page all = {};
    uint64_t all_bytes = 0;
    uint64_t seen_bytes = 0;        // About how many bytes of the key the current evaluation has looked at.
    RowView::Effects fetched = {};  // The sum of all pages that have come.
    bool has_written_rows = false;  // The current evaluation has written rows of the key besides its meta row.

    bool listed = false;  // The key is in missed_, the list of keys for which rows have to be fetched.
    std::set<std::string> wanted_rows = {};
    // The pages still to be fetched. The map's key is encode_row_page_request() of the next request for each.
    std::map<std::string, WantedPage> wanted_pages = {};
    uint64_t wanted_bytes = 0;  // This many bytes are to be read ahead into `all`.
  };
  // Orders row keys by their bytes. The first eight contain the slot, so they decide most comparisons.
  struct RowKeyLess {
    using is_transparent = void;
    [[gnu::always_inline]] bool operator()(std::string_view a, std::string_view b) const {
      return storage::compare_keys(a, b) < 0;
    }
  };
  // The map's key is Key::prefix, so the keys are in the order of their ranges.
  using Keys = std::map<std::string, Key, RowKeyLess>;

  // `rows_max` is ReplicaOptions::origin_rows_max. With a `database`, each key is stored where its routes say, but its
  // rows have the row keys of `keyspace` here. The database must outlive the cache.
  TransactionReadCache(KeyspaceId keyspace, uint32_t rows_max, const DatabaseZero* database);

  const Keys& keys() const { return keys_; }
  size_t name_bytes() const { return name_bytes_; }
  uint64_t bytes() const { return bytes_ + listing_.bytes(); }
  KeyListing& listing() { return listing_; }
  // Adds the key to the transaction if it is new, and counts it as missed then.
  Key& find_or_add_key(std::string_view name);
  // Adds a key that only stands for its range in that keyspace, wherever the prefix rules would send it.
  void add_stand_in(KeyspaceId keyspace, std::string_view name);
  KeyspaceId keyspace_of(std::string_view key) const;
  // The keys that hold the terms of global indexes belong to the own keyspace, whatever the prefix rules say.
  void keep_terms_in_own_keyspace() { has_own_terms_ = true; }
  // Returns the key that the row belongs to, and calls find_or_add_key() for it. Null: the row belongs to no key.
  Key* find_or_add_key_of_row(std::string_view row_key);

  // During an evaluation, a key that is not locked yet seems absent. So one evaluation can name many such keys, but its
  // result does not count.
  void reset_read_and_expiry_tracking();
  RowResult get_or_mark_for_fetch(std::string_view row_key);
  RowState visit_page_or_mark_for_fetch(const storage::RowPage& page, const RowVisit& visit, RowView::PageEnd& end);
  size_t misses() const { return missed_.size() + (listing_.wanted() ? 1 : 0); }
  // Returns the keys of which something was missed, in the order of their rows. Reading ahead saves round trips.
  std::vector<Key*> take_keys_to_fetch(bool reads_ahead = true);
  void mark_key_for_fetch(Key& key);
  // Asks once for the first rows of each collection that has rows besides its meta row. False: nothing is left to
  // fetch.
  bool mark_first_pages_for_fetch();
  bool has_missing_rows(const Key& key) const;
  // True: a key whose meta row has come since the last call, or since reset_read_and_expiry_tracking(), expires in
  // (`after_ms`, `until_ms`].
  bool has_newly_expired_key(uint64_t after_ms, uint64_t until_ms);

  // Adds to the request what these keys lack. What exceeds the limits of one request is left to the next one.
  void add_missing_rows_to_request(std::span<Key* const> keys, RowRequest& request) const;
  // Stores a leader's answer to the request. True: it has brought the meta row of a key that exists.
  bool store_fetched_rows(const RowRequest& request, RowAnswer& answer);
  void clear();  // Frees all keys and rows.

 private:
  Key& add_key(std::string prefix, std::string_view name, KeyspaceId keyspace);
  Key* find_key_of_row(std::string_view row_key);
  storage::RowPage clamp_page_limits(storage::RowPage page) const;
  bool should_read_ahead(const Key& key) const;
  void mark_page_for_fetch(Key& key, WantedPage page) const;
  void store_fetched_page(const storage::RowPage& asked, RowAnswer::Page page);

  const KeyspaceId keyspace_;
  const DatabaseZero* const database_;
  bool has_own_terms_ = false;
  const uint64_t rows_at_once_, pages_at_once_, page_rows_, read_ahead_from_;
  Keys keys_;
  // The same keys. Each row of a key is looked up several times, which in the tree took a tenth of a pipeline's time.
  boost::unordered_flat_map<std::string_view, Key*, std::hash<std::string_view>> by_prefix_;
  std::vector<Key*> missed_;
  std::vector<uint64_t> new_due_ms_;  // The expiry times that has_newly_expired_key() looks at.
  KeyListing listing_{page_rows_};
  size_t name_bytes_ = 0;
  uint64_t bytes_ = 0;
};

}  // namespace cairn::server
