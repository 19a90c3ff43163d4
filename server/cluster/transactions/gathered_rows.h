// What the origin of a transaction knows of the rows of its keys, and what it has to ask their leaders for. Pure.
#pragma once

#include <map>
#include <set>
#include <span>

#include "server/call/transaction_steps.h"
#include "server/replica/evaluation/committed_rows.h"

namespace cairn::server {

// Nobody changes a key while it is locked, so what was read stays right. Thread safety: one thread at a time.
class GatheredRows {
 public:
  static constexpr size_t kNoShare = SIZE_MAX;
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
    std::map<std::string, storage::RowPage> wanted_pages = {};
    uint64_t wanted_bytes = 0;  // of `all`
    bool lacks_something() const;
  };
  using Keys = std::map<std::string, Key, std::less<>>;  // by prefix, which is the order of the ranges

  GatheredRows(KeyspaceId keyspace, uint32_t rows_max);  // `rows_max` is ReplicaOptions::origin_rows_max.

  const Keys& keys() const { return keys_; }
  size_t name_bytes() const { return name_bytes_; }
  uint64_t bytes() const { return bytes_; }
  Key& want(std::string_view name);
  Key* key_of(std::string_view row_key);  // it is wanted from now on. Null: the row belongs to no key

  // A key that is not locked yet seems absent. So one evaluation names many such keys, and its result is void.
  void begin_evaluation();
  RowResult get(std::string_view row_key);
  RowState page(const storage::RowPage& page, const RowVisit& visit, RowView::PageEnd& end);
  size_t misses() const { return missed_.size(); }
  std::vector<Key*> take_missed();  // in the order of their rows

  // A request may leave some of what these keys lack to the next one.
  void ask_for(std::span<Key* const> keys, RowRequest& request) const;
  void take(const RowRequest& request, RowAnswer& answer);
  void drop_rows();  // the names of the keys stay

 private:
  Key* find(std::string_view row_key);
  void miss(Key& key);
  storage::RowPage bounded(storage::RowPage page) const;
  void take_page(const storage::RowPage& asked, RowAnswer::Page page);

  const KeyspaceId keyspace_;
  const uint64_t rows_at_once_, pages_at_once_, page_rows_, read_ahead_from_;
  Keys keys_;
  std::vector<Key*> missed_;
  size_t name_bytes_ = 0;
  uint64_t bytes_ = 0;
};

}  // namespace cairn::server
