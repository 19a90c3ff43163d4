// Runs one index query on the node of its connection: it chooses the ranges to ask, and makes the reply of their pages.
#pragma once

#include <map>

#include "base/memory_budget.h"
#include "server/commands/search/query/search_request.h"
#include "server/coordination/indexes/index_status.h"

namespace cairn::server {

// The exact terms that every hit has. A global index finds its documents by any one of them; the unique ones are first.
std::vector<std::string> required_terms_for_routing(const search::SearchRequest& question);

// The query's callbacks keep it alive. Thread safety: on the range loop.
class IndexQuery : public std::enable_shared_from_this<IndexQuery> {
 public:
  struct Plan {
    std::shared_ptr<const search::SearchRequest> question;
    std::string encoded;
    bool by_terms = false;  // The index is global and built, so documents can be found by their terms.
    bool profiles = false, deletes = false;
    MemoryBudget* memory = nullptr;
    std::function<bool()> make_room = {};  // Frees memory of other queries. False: it has found none.
    // If this is set, it takes the gathered rows and answers in the query's place.
    std::function<void(std::unique_ptr<search::SearchReplyBuilder> rows, MemoryReservation memory, ReplyDone done)>
        hand_over = {};
  };

  // `done` gets the reply once, in a later iteration of the event loop.
  IndexQuery(const IndexAsker& asker, const CommandCall& call, Plan plan, ReplyDone done);
  void start();

 private:
  struct Asked {
    uint64_t pages = 0, documents = 0;
    bool by_scan = false;
  };
  using Keys = std::shared_ptr<const std::vector<std::string>>;  // The keys are sorted by slot.

  void route_query_by_next_term();
  void query_candidate_keys(std::vector<std::string> keys);
  void query_all_ranges();
  const CommandSpec& page_command() const;
  void broadcast_page_requests(const CommandSpec& spec,
                               std::function<RangeBroadcast::Part(const sharding::RangeMap::Span&)> part_for);
  RangeBroadcast::Part page_request_for_interval(const std::string& from, const std::string& to);
  RangeBroadcast::Part page_request_for_keys(const Keys& keys, size_t first, size_t end);
  // Adds one page to the result. Returns an error reply, or nothing.
  std::string merge_page_into_result(std::string_view reply, std::string& next, uint64_t& keys);
  void fetch_top_ranked_documents();
  void run_next_pass_or_reply();
  std::string wrap_reply_with_profile(const std::string& reply) const;
  void finish_with_reply(std::string_view reply);

  const IndexAsker asker_;
  const CommandCall call_;  // The client's call, without its arguments.
  const Plan plan_;
  ReplyDone done_;
  std::unique_ptr<search::SearchReplyBuilder> maker_;
  MemoryReservation memory_;  // Counts what `maker_` holds.
  enum class Pass : uint8_t { kOnly, kRanks, kRankedRows };
  Pass pass_ = Pass::kOnly;
  uint32_t rankings_ = 0;  // How often the query has asked for ranks.
  const Instant began_;
  TimerId timeout_ = 0;
  std::vector<std::string> terms_;  // The terms that are still to be tried, the next one last.
  std::string_view way_ = "all ranges";
  std::vector<RangeId> asked_for_terms_;
  std::map<uint64_t, Asked> asked_;  // What FT.PROFILE shows for each range id.
};

}  // namespace cairn::server
