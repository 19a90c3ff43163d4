// What the origin of a transaction knows of the rows of its keys, and what it has to ask their leaders for. Pure.
#pragma once

#include <map>
#include <set>
#include <span>

#include "server/call/transaction_steps.h"
#include "server/cluster/transactions/key_listing.h"
#include "server/replica/evaluation/committed_rows.h"

namespace cairn::server {

// Steps find their range by a key, and a range that is only listed has none of the transaction. This key stands in: it
// lies in the range of `position`, which is a row key or the bound of a range.
std::string stand_in_key(KeyspaceId keyspace, std::string_view position);

// Nobody changes a key while it is locked, so what was read stays right. Thread safety: one thread at a time.
class GatheredRows {
 public:
  static constexpr size_t kNoShare = SIZE_MAX;
  // A page that is too long for one trip comes in pieces.
  struct WantedPage {
    storage::RowPage whole;
    storage::RowPage rest;  // what has not come yet
    PageRows rows = {};
  };
  struct Key {
    std::string name;
    std::string_view prefix = {};
    size_t share = kNoShare;
    bool locked = false;
    uint64_t versions = 0;  // of its range when it was locked: no row has a higher one
    RowView::Moment moment = {};

    bool has_meta = false, has_more_rows = false;
    std::optional<std::string> meta = {};
    std::map<std::string, std::optional<std::string>, std::less<>> rows = {};
    std::map<std::string, RowAnswer::Page, std::less<>> pages = {};  // by encode_page()
    RowAnswer::Page all = {};                                        // from its first row on; of use once complete
    uint64_t all_bytes = 0;
    uint64_t seen_bytes = 0;  // by the present evaluation

    bool listed = false;  // in missed_
    std::set<std::string> wanted_rows = {};
    std::map<std::string, WantedPage> wanted_pages = {};  // by encode_page() of the next piece
    uint64_t wanted_bytes = 0;                            // of `all`, which is read ahead
  };
  using Keys = std::map<std::string, Key, std::less<>>;  // by prefix, which is the order of the ranges

  GatheredRows(KeyspaceId keyspace, uint32_t rows_max);  // `rows_max` is ReplicaOptions::origin_rows_max.

  const Keys& keys() const { return keys_; }
  size_t name_bytes() const { return name_bytes_; }
  uint64_t bytes() const { return bytes_ + listing_.bytes(); }
  KeyListing& listing() { return listing_; }
  Key& want(std::string_view name);
  Key* key_of(std::string_view row_key);  // it is wanted from now on. Null: the row belongs to no key

  // A key that is not locked yet seems absent. So one evaluation names many such keys, and its result is void.
  void begin_evaluation();
  RowResult get(std::string_view row_key);
  RowState page(const storage::RowPage& page, const RowVisit& visit, RowView::PageEnd& end);
  size_t misses() const { return missed_.size() + (listing_.wanted() ? 1 : 0); }
  std::vector<Key*> take_missed();  // in the order of their rows
  // Wants the first rows of each key that has rows beside its meta row, once. False: there is no such key left.
  bool want_first_pages();
  bool lacks_something(const Key& key) const;
  // True: a key expires in (`after_ms`, `until_ms`] whose meta row has come since the last call or begin_evaluation().
  bool has_new_key_due(uint64_t after_ms, uint64_t until_ms);

  // A request may leave some of what these keys lack to the next one.
  void ask_for(std::span<Key* const> keys, RowRequest& request) const;
  bool take(const RowRequest& request, RowAnswer& answer);  // True: it has brought the meta row of a key that exists.
  void clear();                                             // Frees all keys and rows.

 private:
  Key* find(std::string_view row_key);
  void miss(Key& key);
  storage::RowPage bounded(storage::RowPage page) const;
  bool reads_ahead(const Key& key) const;
  void want_page(Key& key, WantedPage page) const;
  void take_page(const storage::RowPage& asked, RowAnswer::Page page);

  const KeyspaceId keyspace_;
  const uint64_t rows_at_once_, pages_at_once_, page_rows_, read_ahead_from_;
  Keys keys_;
  std::vector<Key*> missed_;
  std::vector<uint64_t> new_due_ms_;
  KeyListing listing_{page_rows_};
  size_t name_bytes_ = 0;
  uint64_t bytes_ = 0;
};

}  // namespace cairn::server
