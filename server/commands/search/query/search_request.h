// An FT.SEARCH, FT.AGGREGATE or FT.TAGVALS. The ranges make pages of their documents, and the node of the connection
// makes the reply of these. Both parse the same words. Pure.
#pragma once

#include <memory>

#include "server/commands/search/terms.h"

namespace cairn::server::search {

inline constexpr size_t kGatheredBytesMax = size_t{256} << 20;  // that the node of the connection holds for one reply

// In a range, for one page. It gets each document at most once.
class PageMaker {
 public:
  virtual ~PageMaker() = default;
  // The index covers its key. It may match or not. Returns the work that it took, in units of 0.1 us.
  virtual uint64_t offer(Document& document) = 0;
  virtual size_t bytes() const = 0;  // Estimates the size of the page so far.
  virtual Result<std::string> finish() = 0;
};

// On the node of the connection. Pages come in any order, and the reply does not depend on it or on their bounds.
class ReplyMaker {
 public:
  virtual ~ReplyMaker() = default;
  virtual Result<void> take(std::string_view page) = 0;  // its work grows only with the page
  virtual std::string hint() const = 0;                  // for later pages: what can no longer enter the reply
  virtual size_t bytes() const = 0;                      // that it holds, roughly
  virtual bool computes() const = 0;                     // finish() may take long however little it holds
  // The whole reply, which may be an error. It may run on another thread.
  virtual std::string finish(int proto) = 0;
};

// Thread safety: immutable. It outlives its makers.
class SearchRequest {
 public:
  // `argv` is the whole command, and has its arity. The question keeps no view of either argument.
  static Result<std::shared_ptr<const SearchRequest>> parse(const Definition& index, Words argv);
  virtual ~SearchRequest() = default;

  virtual const Definition& index() const = 0;
  virtual const Lookup& lookup() const = 0;
  // Returns the keys that INKEYS names, each once.
  virtual const std::optional<std::vector<std::string>>& keys() const = 0;
  virtual bool by_scan() const = 0;
  virtual uint64_t timeout_ms() const = 0;  // 0: none
  virtual std::string explain() const = 0;  // the tree of the query, as lines that each end with \n

  virtual std::unique_ptr<PageMaker> page_maker(std::string_view hint) const = 0;
  virtual std::unique_ptr<ReplyMaker> reply_maker() const = 0;
};

}  // namespace cairn::server::search
