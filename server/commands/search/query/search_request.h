// An FT.SEARCH, FT.AGGREGATE or FT.TAGVALS. The ranges make pages of their documents, and the node of the connection
// makes the reply of these. Both parse the same words. Pure.
#pragma once

#include <memory>

#include "server/commands/search/terms.h"

namespace cairn::server::search {

// The most that the node of the connection holds for one reply.
inline constexpr size_t kGatheredBytesMax = size_t{256} << 20;

// What WITHCURSOR asks for.
struct CursorOptions {
  static constexpr uint64_t kIdleMsMax = 300'000;
  uint64_t rows = 1000;  // The number of rows in each reply.
  uint64_t idle_ms = kIdleMsMax;
};

class QueryVector;

// What the KNN of a query asks for.
struct Neighbours {
  const QueryVector* vector = nullptr;  // Null: the query has no KNN.
  size_t count = 0;
};

// Says how postings can tell that a hit lies beyond the LIMIT, so that it is counted and not read.
struct HitCounting {
  enum class Order : uint8_t { kUnknown, kByKey, kByNumber };
  Order order = Order::kUnknown;  // kUnknown: they cannot, or they do not prove a match.
  size_t rows = 0;                // The end of the LIMIT.
};

// With kRanks a page has only the rank and the key of each hit.
enum class PageContent : uint8_t { kRows, kRanks };

// Makes one page of a search in a range. It gets each document at most once.
class SearchPageBuilder {
 public:
  virtual ~SearchPageBuilder() = default;
  // Offers a document whose key the index covers, whether it matches or not. Returns the work that this took, in units
  // of 0.1 us.
  virtual uint64_t offer(Document& document) = 0;
  virtual size_t bytes() const = 0;     // Estimates the size of the page so far.
  virtual double farthest() const = 0;  // For KNN: no document at a greater distance can enter the reply.
  virtual Result<std::string> finish() = 0;

  // The remaining functions require a HitCounting with a known order.
  virtual uint64_t hits() const = 0;
  virtual void count_hits_beyond_limit(uint64_t hits) = 0;
  virtual bool is_key_within_limit(std::string_view key) const = 0;  // Requires: Order::kByKey.
  // For Order::kByNumber: only a hit with a term in this interval can still enter the reply. None: any hit can.
  virtual std::optional<Lookup> terms_within_limit() const = 0;
};

// Makes the reply of a search on the node of the connection. Pages come in any order, and the reply depends neither on
// that nor on their bounds.
class SearchReplyBuilder {
 public:
  virtual ~SearchReplyBuilder() = default;
  // Adds a page. The work for that grows only with the page's size.
  virtual Result<void> take(std::string_view page) = 0;
  virtual std::string hint() const = 0;  // Tells later pages which rows can no longer enter the reply.
  virtual size_t bytes() const = 0;      // Estimates the memory that this builder holds.
  virtual bool computes() const = 0;     // True: finish() may take long, however little this builder holds.
  // These two are for a builder that has begun with ranks. end_ranks() returns the keys of the reply, and may run on
  // another thread. The builder then takes whole pages of these keys. False: the documents have changed in between.
  virtual std::vector<std::string> end_ranks() = 0;
  virtual bool has_ranked_rows() const = 0;
  // The whole reply, which may be an error. It may run on another thread.
  virtual std::string finish(int proto) = 0;
  // A cursor calls this in place of finish(), for one reply after another. It may run on another thread. Afterwards
  // bytes() counts the rows that are left, and is 0 behind the last row or an error.
  virtual std::string next_rows(uint64_t count, int proto) = 0;
};

// Thread safety: immutable. A request must outlive its SearchPageBuilder and SearchReplyBuilder.
class SearchRequest {
 public:
  // `argv` is the whole command, with a valid number of arguments. The request keeps no view of `index` or `argv`.
  static Result<std::shared_ptr<const SearchRequest>> parse(const Definition& index, Words argv);
  virtual ~SearchRequest() = default;

  virtual const Definition& index() const = 0;
  virtual const Lookup& lookup() const = 0;
  // Returns the keys that INKEYS names, each once.
  virtual const std::optional<std::vector<std::string>>& keys() const = 0;
  virtual Neighbours neighbours() const = 0;
  virtual HitCounting counting() const = 0;
  virtual bool by_scan() const = 0;
  virtual uint64_t timeout_ms() const = 0;  // 0: there is no timeout.
  virtual const std::optional<CursorOptions>& cursor() const = 0;
  virtual std::string explain() const = 0;  // Returns the tree of the query, as lines that each end with \n.

  // True: LIMIT skips many hits whose content would be read. It pays to find the ranks of all hits first.
  virtual bool skips_content() const = 0;

  virtual std::unique_ptr<SearchPageBuilder> page_maker(std::string_view hint,
                                                        PageContent content = PageContent::kRows) const = 0;
  virtual std::unique_ptr<SearchReplyBuilder> reply_maker() const = 0;
};

}  // namespace cairn::server::search
