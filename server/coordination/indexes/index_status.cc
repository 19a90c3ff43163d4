#include "server/coordination/indexes/index_status.h"

#include "server/call/outcome.h"
#include "server/commands/index/index_rows.h"

namespace cairn::server {
namespace {

struct StatusChain {
  std::shared_ptr<indexing::StatusPage> all;
  std::string index;
  std::string counting_word;  // Empty: the documents are not counted.

  RangeBroadcast::Part part(const std::string& from, const std::string& to) const {
    if (from >= to) return {};
    return {&indexing::kIndexStatusCommand,
            {index, from, to, counting_word},
            static_cast<uint16_t>(indexing::slot_of_key_position(from)),
            [self = *this, from, to](std::string_view reply) -> RangeBroadcast::Part {
              const auto page = decode_bulk<indexing::StatusPage>(reply);
              if (!page || page->next <= from) return {.error = std::string(kUnreadableIndexPage)};
              self.all->merge_from(*page);
              return self.part(page->next, to);
            }};
  }
};

}  // namespace

RangeBroadcast::Part first_page_request_of(
    const sharding::RangeMap::Span& span,
    const std::function<RangeBroadcast::Part(std::string from, std::string to)>& page) {
  return page(indexing::first_key_position_in_slot(span.first_slot),
              indexing::first_key_position_in_slot(span.last_slot + 1));
}

RangeBroadcast make_index_broadcast(const CommandSpec& page, const CommandCall& call) {
  RangeBroadcast all{{&page, {}, call.place, 2, call.target}, kNever, {}, {}, true};
  if (all.call.target.consistency == Consistency::kSession) all.call.target.consistency = Consistency::kDefault;
  return all;
}

void gather_index_status_from_ranges(const IndexAsker& asker, const CommandCall& call, const search::Definition& index,
                                     bool counts_documents, IndexStatusDone done) {
  const StatusChain chain{std::make_shared<indexing::StatusPage>(), std::to_string(index.id),
                          counts_documents ? indexing::count_documents_argument(index) : ""};
  RangeBroadcast all = make_index_broadcast(indexing::kIndexStatusCommand, call);
  all.part_for = [chain](const sharding::RangeMap::Span& span) {
    return first_page_request_of(span,
                                 [&](const std::string& from, const std::string& to) { return chain.part(from, to); });
  };
  all.done = [chain, done = std::move(done)](const std::vector<std::string>& /*replies*/, std::string_view error) {
    done(*chain.all, error);
  };
  broadcast_to_ranges(asker.loop, asker.ranges, asker.router, std::move(all));
}

}  // namespace cairn::server
