#include "server/coordination/indexes/index_query.h"

#include <algorithm>

#include "server/call/outcome.h"
#include "server/commands/index/index_rows.h"
#include "server/commands/index/query_pages.h"
#include "server/resp/messages.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {
constexpr size_t kTermsTried = 3, kKeysOfQueryPage = 256;
// If more bytes were collected, the reply is built on a background thread.
constexpr size_t kReplyOnLoopMax = 32U << 10;
// If the hits change their order this often before their documents are read, the query reads ranks and documents
// together.
constexpr uint32_t kRankingsMax = 3;
constexpr uint64_t kTimeoutMaxMs = 24ULL * 3600 * 1000;
constexpr std::string_view kQueryTimedOut = "-ERR Timeout limit was reached\r\n";
}  // namespace

std::vector<std::string> required_terms_for_routing(const search::SearchRequest& question) {
  using Kind = search::Lookup::Kind;
  const search::Lookup& lookup = question.lookup();
  std::vector<std::string> terms;
  for (const search::Lookup& part : lookup.kind == Kind::kEach ? std::span(lookup.parts) : std::span(&lookup, 1)) {
    if (part.kind != Kind::kTerm) continue;
    const auto field = static_cast<uint8_t>(part.from.front());
    if (question.index().fields.at(field).type != search::FieldType::kGeo) terms.push_back(part.from);
  }
  std::ranges::stable_partition(
      terms, [&](const std::string& term) { return is_term_of_unique_field(question.index(), term); });
  terms.resize(std::min(terms.size(), kTermsTried));
  return terms;
}

IndexQuery::IndexQuery(const IndexAsker& asker, const CommandCall& call, Plan plan, ReplyDone done)
    : asker_(asker),
      call_{call.spec, {}, call.place, call.proto, call.target},
      plan_(std::move(plan)),
      done_(std::move(done)),
      maker_(plan_.question->reply_maker()),
      began_(asker.loop.now()) {}

void IndexQuery::start() {
  const search::SearchRequest& question = *plan_.question;
  if (const uint64_t ms = std::min(question.timeout_ms(), kTimeoutMaxMs); ms != 0)
    timeout_ = asker_.loop.run_after(ms * kMillisecond,
                                     [self = shared_from_this()] { self->finish_with_reply(kQueryTimedOut); });
  if (question.keys()) {
    way_ = "keys";
    return query_candidate_keys(*question.keys());
  }
  if (plan_.by_terms && !question.by_scan()) terms_ = required_terms_for_routing(question);
  std::ranges::reverse(terms_);
  route_query_by_next_term();
}

// Looks up which ranges have documents with the next term. For a frequent term, all ranges are asked anyway.
void IndexQuery::route_query_by_next_term() {
  if (terms_.empty()) return query_all_ranges();
  const uint32_t index = plan_.question->index().id;
  const std::string key = indexing::key_for_global_index_term(index, terms_.back()), id = std::to_string(index);
  terms_.pop_back();
  const std::array<std::string_view, 3> argv{indexing::kTermOwnersCommand.name, key, id};
  CommandCall call{&indexing::kTermOwnersCommand, argv, {call_.place.keyspace, sharding::key_slot(key)}, 2, {}};
  call.target.trace = call_.target.trace;
  if (const std::optional<RangeId> range = asker_.router.range_at(call)) asked_for_terms_.push_back(*range);
  asker_.router.ask(call, [self = shared_from_this()](std::string_view reply) {
    if (reply.starts_with('-'))
      return self->asker_.loop.run_later([self, error = std::string(reply)] { self->finish_with_reply(error); });
    if (take_head(reply).type != '*') return self->route_query_by_next_term();
    std::vector<std::string> keys;
    for (ReplyHead head = take_head(reply); head.type == '$'; head = take_head(reply)) keys.emplace_back(head.text);
    self->way_ = "term";
    self->query_candidate_keys(std::move(keys));
  });
}

void IndexQuery::query_candidate_keys(std::vector<std::string> keys) {
  std::vector<std::pair<uint16_t, std::string>> placed;
  placed.reserve(keys.size());
  for (std::string& key : keys) placed.emplace_back(sharding::key_slot(key), std::move(key));
  std::ranges::sort(placed);
  std::vector<uint16_t> slots(placed.size());
  for (size_t i = 0; i < placed.size(); ++i) std::tie(slots[i], keys[i]) = std::move(placed[i]);
  const Keys sorted = std::make_shared<const std::vector<std::string>>(std::move(keys));
  broadcast_page_requests(
      indexing::kQueryKeysCommand, [this, sorted, slots = std::move(slots)](const sharding::RangeMap::Span& span) {
        const auto first_from = [&](uint32_t slot) { return std::ranges::lower_bound(slots, slot) - slots.begin(); };
        return page_request_for_keys(sorted, static_cast<size_t>(first_from(span.first_slot)),
                                     static_cast<size_t>(first_from(span.last_slot + 1)));
      });
}

const CommandSpec& IndexQuery::page_command() const {
  if (plan_.deletes) return indexing::kDeletePageCommand;
  return pass_ == Pass::kRanks ? indexing::kQueryRanksCommand : indexing::kQueryPageCommand;
}

void IndexQuery::query_all_ranges() {
  const bool ranks = !plan_.deletes && plan_.question->skips_content() && rankings_++ < kRankingsMax;
  pass_ = ranks ? Pass::kRanks : Pass::kOnly;
  broadcast_page_requests(page_command(), [this](const sharding::RangeMap::Span& span) {
    return first_page_request_of(
        span, [this](const std::string& from, const std::string& to) { return page_request_for_interval(from, to); });
  });
}

void IndexQuery::broadcast_page_requests(
    const CommandSpec& spec, std::function<RangeBroadcast::Part(const sharding::RangeMap::Span&)> part_for) {
  RangeBroadcast all = make_index_broadcast(spec, call_);
  all.part_for = std::move(part_for);
  all.done = [self = shared_from_this()](const std::vector<std::string>& /*replies*/, std::string_view error) {
    error.empty() ? self->run_next_pass_or_reply() : self->finish_with_reply(error);
  };
  broadcast_to_ranges(asker_.loop, asker_.ranges, asker_.router, std::move(all));
}

RangeBroadcast::Part IndexQuery::page_request_for_interval(const std::string& from, const std::string& to) {
  if (from >= to) return {};
  return {&page_command(),
          {plan_.encoded, maker_->hint(), from, to},
          static_cast<uint16_t>(indexing::slot_of_key_position(from)),
          [this, from, to](std::string_view reply) -> RangeBroadcast::Part {
            std::string next;
            uint64_t keys = 0;
            std::string error = merge_page_into_result(reply, next, keys);
            if (error.empty() && next <= from) error = kUnreadableIndexPage;
            return error.empty() ? page_request_for_interval(next, to)
                                 : RangeBroadcast::Part{.error = std::move(error)};
          }};
}

RangeBroadcast::Part IndexQuery::page_request_for_keys(const Keys& keys, size_t first, size_t end) {
  if (first >= end) return {};
  std::vector<std::string> arguments{plan_.encoded, maker_->hint()};
  std::copy_n(keys->begin() + static_cast<ptrdiff_t>(first), std::min(end - first, kKeysOfQueryPage),
              std::back_inserter(arguments));
  return {&indexing::kQueryKeysCommand, std::move(arguments), sharding::key_slot((*keys)[first]),
          [this, keys, first, end](std::string_view reply) -> RangeBroadcast::Part {
            std::string next;
            uint64_t done = 0;
            std::string error = merge_page_into_result(reply, next, done);
            if (error.empty() && done == 0) error = kUnreadableIndexPage;
            return error.empty() ? page_request_for_keys(keys, first + done, end)
                                 : RangeBroadcast::Part{.error = std::move(error)};
          }};
}

std::string IndexQuery::merge_page_into_result(std::string_view reply, std::string& next, uint64_t& keys) {
  if (!done_) return std::string(kQueryTimedOut);
  auto page = decode_bulk<indexing::QueryPage>(reply);
  if (!page) return std::string(kUnreadableIndexPage);
  next = std::move(page->next);
  keys = page->keys;
  if (plan_.profiles) {
    Asked& asked = asked_[page->range];
    asked = {asked.pages + 1, asked.documents + page->documents, asked.by_scan || page->by_scan};
  }
  const Result<void> taken = maker_->take(page->result);
  if (!taken) return error_reply(taken.error().message);
  MemoryBudget& budget = MemoryBudget::or_unlimited(plan_.memory);
  while (!budget.try_reserve(memory_, MemoryConsumer::kQueries, maker_->bytes())) {
    if (!plan_.make_room || !plan_.make_room()) return error_reply(budget.refuse(MemoryConsumer::kQueries));
  }
  return {};
}

void IndexQuery::fetch_top_ranked_documents() {
  pass_ = Pass::kRankedRows;
  const auto keys = std::make_shared<std::vector<std::string>>();
  asker_.loop.run_command_in_background(
      [self = shared_from_this(), keys] { *keys = self->maker_->end_ranks(); },
      [self = shared_from_this(), keys] { self->query_candidate_keys(std::move(*keys)); });
}

void IndexQuery::run_next_pass_or_reply() {
  if (!done_) return;
  if (pass_ == Pass::kRanks) return fetch_top_ranked_documents();
  if (pass_ == Pass::kRankedRows && !maker_->has_ranked_rows()) {
    maker_ = plan_.question->reply_maker();
    return query_all_ranges();
  }
  if (plan_.hand_over) {
    if (timeout_ != 0) asker_.loop.cancel(std::exchange(timeout_, 0));
    return plan_.hand_over(std::move(maker_), std::move(memory_), std::exchange(done_, {}));
  }
  if (maker_->bytes() <= kReplyOnLoopMax && !maker_->computes())
    return finish_with_reply(wrap_reply_with_profile(maker_->finish(call_.proto)));
  const auto reply = std::make_shared<std::string>();
  asker_.loop.run_command_in_background(
      [self = shared_from_this(), reply] { *reply = self->maker_->finish(self->call_.proto); },
      [self = shared_from_this(), reply] { self->finish_with_reply(self->wrap_reply_with_profile(*reply)); });
}

std::string IndexQuery::wrap_reply_with_profile(const std::string& reply) const {
  if (!plan_.profiles || reply.starts_with('-')) return reply;
  std::string out;
  RespWriter writer(out, call_.proto);
  const auto number = [&](std::string_view name, uint64_t value) {
    writer.bulk(name);
    writer.integer(static_cast<int64_t>(value));
  };
  const auto range = [&](uint64_t id, std::string_view role, const Asked& asked) {
    writer.map(5);
    number("range", id);
    writer.bulk("role");
    writer.bulk(role);
    number("pages", asked.pages);
    number("documents", asked.documents);
    number("by_scan", asked.by_scan ? 1 : 0);
  };
  call_.proto == 3 ? writer.map(2) : writer.array(2);
  if (call_.proto == 3) writer.bulk("Results");
  writer.raw(reply);
  if (call_.proto == 3) writer.bulk("Profile");
  writer.map(3);
  writer.bulk("way");
  writer.bulk(way_);
  number("time_us", (asker_.loop.now() - began_) / kMicrosecond);
  writer.bulk("ranges");
  writer.array(asked_for_terms_.size() + asked_.size());
  for (const RangeId id : asked_for_terms_) range(id.value, "term", {.pages = 1});
  for (const auto& [id, asked] : asked_) range(id, "documents", asked);
  return out;
}

void IndexQuery::finish_with_reply(std::string_view reply) {
  const auto self = shared_from_this();
  if (timeout_ != 0) asker_.loop.cancel(std::exchange(timeout_, 0));
  const ReplyDone done = std::exchange(done_, {});
  if (done) done(plan_.deletes && reply == kQueryTimedOut ? error_of_parts(reply, true) : reply);
}

}  // namespace cairn::server
