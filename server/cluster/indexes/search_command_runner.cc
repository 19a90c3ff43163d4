#include "server/cluster/indexes/search_command_runner.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>

#include "server/call/outcome.h"
#include "server/cluster/indexes/index_query.h"
#include "server/cluster/ranges/ranges.h"
#include "server/cluster/router/system_row_store.h"
#include "server/cluster/state/node_state.h"
#include "server/cluster/state/shard_metrics.h"
#include "server/commands/index/query_pages.h"
#include "server/commands/key_access.h"
#include "server/commands/search/index_info.h"
#include "server/resp/messages.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {
constexpr Duration kLabelsAskedFor = 10 * kSecond;

bool is_named(const IndexRecord::Index& index) { return !index.definition.of_labels(); }

bool finds_by_terms(const IndexRecord::Index& index) {
  return index.definition.scope != search::Scope::kLocal && index.percent == IndexRecord::kBuilt;
}

// FT.PROFILE and FT.EXPLAIN hold the words of another command. Empty: they are malformed.
std::vector<std::string_view> words_of_question(const CommandSpec& spec, Argv argv) {
  std::vector<std::string_view> words(argv.begin(), argv.end());
  words[0] = spec.name.starts_with("FT.EXPLAIN") ? "FT.SEARCH" : spec.name;
  if (spec.name != "FT.PROFILE") return words;
  const bool searches = equals_ignoring_case(argv[2], "SEARCH");
  const size_t query = equals_ignoring_case(argv[3], "LIMITED") ? 5 : 4;
  if (!(searches || equals_ignoring_case(argv[2], "AGGREGATE")) || query >= argv.size() ||
      !equals_ignoring_case(argv[query - 1], "QUERY"))
    return {};
  words[0] = searches ? "FT.SEARCH" : "FT.AGGREGATE";
  words.erase(words.begin() + 2, words.begin() + static_cast<ptrdiff_t>(query));
  return words;
}

// Group 0 keeps no receipts. But no id is given twice, so a drop in doubt is asked again.
void ask_group_zero(SystemRowStore& shared, const Loop& loop, const Request& request, Instant deadline,
                    ReplyDone done) {
  shared.request(request, [&shared, &loop, request, deadline, done = std::move(done)](std::string_view reply) {
    if (request.kind != Request::Kind::kDropIndex || outcome_of(reply) != Outcome::kUnknown || loop.now() >= deadline)
      return done(reply);
    const auto settle = [&shared, done, doubt = std::string(reply)](std::string_view second) {
      second.starts_with(kNoSuchThing) ? shared.spread(done) : done(second.starts_with('-') ? doubt : second);
    };
    loop.run_later(
        [&shared, &loop, request, deadline, settle] { ask_group_zero(shared, loop, request, deadline, settle); });
  });
}
}  // namespace

const IndexRecord& SearchCommandRunner::record_of(KeyPlace place) const {
  static const IndexRecord none;
  return place.database == 0 ? node_.directory.indexes(place.keyspace).record : none;
}

// A name is unknown only if group 0 says so.
void SearchCommandRunner::execute(const CommandCall& call, bool is_current) {
  const std::string_view name = call.spec->name;
  if (name == "FT.CREATE") return create(call);
  const Index* index =
      call.argv.size() > 1 && !call.argv[1].empty() ? record_of(call.place).find(call.argv[1]) : nullptr;
  if (!is_current && (index == nullptr || !index->failure.empty() || name.starts_with("FT.DROP"))) {
    return shared_rows_.learn_keyspaces([this, command = OwnedCommand(call)](std::string_view reply) {
      std::vector<std::string_view> argv;
      reply.starts_with('-') ? asker_.router.deliver(command.target(), reply) : execute(command.call(argv), true);
    });
  }
  if (name == "FT._LIST") return list(call);
  // Clients compare these words.
  if (index == nullptr) return refuse(call, name.starts_with("FT.DROP") ? "Unknown Index name" : "Unknown index name");
  if (name.starts_with("FT.DROP")) return drop(call, *index);
  if (name == "FT.INFO") return inform(call, *index);
  if (!index->failure.empty())
    return refuse(call, "ERR the index has failed, because " + index->failure + "; drop it, and make it again");
  name.starts_with("FT.EXPLAIN") ? explain(call, *index) : query(call, *index);
}

// The reply for a UNIQUE field waits until the ranges check it.
void SearchCommandRunner::create(const CommandCall& call) {
  const Result<search::Definition> index = search::parse_definition(call.argv);
  if (!index) return refuse(call, index.error().message);
  if (call.place.database != 0) return refuse(call, "ERR Cannot create index on db != 0");
  request({.kind = Request::Kind::kCreateIndex, .slot = call.place.keyspace.value, .text = index->encode()},
          delivery(call), index->scope == search::Scope::kGlobal);
}

void SearchCommandRunner::drop(const CommandCall& call, const Index& index) {
  const bool older = call.spec->name == "FT.DROP", has_option = call.argv.size() > 2 && !call.argv[2].empty();
  if (call.argv.size() > 3 || (has_option && !equals_ignoring_case(call.argv[2], older ? "KEEPDOCS" : "DD")))
    return refuse(call, kSyntaxError);
  const bool deletes = has_option != older;
  const Request dropped{
      .kind = Request::Kind::kDropIndex, .slot = call.place.keyspace.value, .serial = index.definition.id};
  if (!deletes) return request(dropped, delivery(call));
  const std::array<std::string_view, 3> words{"FT.SEARCH", call.argv[1], "*"};
  auto question = search::SearchRequest::parse(index.definition, words);
  if (!question) return refuse(call, question.error().message);
  IndexQuery::Plan plan{std::move(*question), indexing::encode_question(index.definition, words)};
  plan.deletes = true;
  std::make_shared<IndexQuery>(asker_, call, std::move(plan), [this, dropped, deliver = delivery(call)](auto reply) {
    if (reply.starts_with('-')) return deliver(reply);
    request(dropped, [deliver](std::string_view second) {
      // Another client may have dropped the index first. Any other error leaves it without its documents.
      const bool failed = outcome_of(second) != Outcome::kDone;
      deliver(failed ? error_of_parts(second, true) : second);
    });
  })->start();
}

void SearchCommandRunner::list(const CommandCall& call) {
  const std::vector<Index>& all = record_of(call.place).indexes;
  std::string bytes;
  RespWriter reply(bytes, call.proto);
  reply.set(static_cast<size_t>(std::ranges::count_if(all, is_named)));
  for (const Index& index : all | std::views::filter(is_named)) reply.bulk(index.definition.name);
  answer(call, std::move(bytes));
}

void SearchCommandRunner::inform(const CommandCall& call, const Index& index) {
  if (!index.failure.empty())
    return answer(call, search::info_reply(index.definition, {.building = false, .broken = index.failure}, call.proto));
  const auto tell = [index, proto = call.proto, deliver = delivery(call)](const indexing::StatusPage& all,
                                                                          std::string_view error) {
    if (!error.empty()) return deliver(error);
    // A global index counts as built when this node uses its terms.
    const bool built = all.slots_built == sharding::kSlots &&
                       (index.definition.scope == search::Scope::kLocal || finds_by_terms(index));
    constexpr double kNearlyBuilt = 0.99;
    const double share = built ? 1 : std::min(static_cast<double>(all.slots_passed) / sharding::kSlots, kNearlyBuilt);
    deliver(search::info_reply(index.definition,
                               {all.documents, all.failures, all.failure, all.failed_key, share, !built, all.lag_ms},
                               proto));
  };
  ask_index_status(asker_, call, index.definition.id, true, tell);
}

void SearchCommandRunner::explain(const CommandCall& call, const Index& index) {
  const auto parsed = search::SearchRequest::parse(index.definition, words_of_question(*call.spec, call.argv));
  if (!parsed) return refuse(call, parsed.error().message);
  const search::SearchRequest& question = **parsed;
  const size_t ranges = asker_.ranges.map().spans(call.place.keyspace).size();
  std::string text = question.explain(), bytes;
  if (question.keys()) {
    text += "It asks the ranges of its keys.\n";
  } else if (finds_by_terms(index) && !question.by_scan() && !required_terms(question).empty()) {
    text += "It asks the range of a term, and then those of its documents.\n";
  } else {
    text += fmt::format("It asks all {} ranges.\n", ranges);
  }
  RespWriter reply(bytes, call.proto);
  if (call.spec->name == "FT.EXPLAIN") {
    reply.bulk(text);
  } else {
    text.pop_back();
    reply.array(static_cast<size_t>(std::ranges::count(text, '\n')) + 1);
    for (const auto line : std::views::split(text, '\n')) reply.bulk({line.begin(), line.end()});
  }
  answer(call, std::move(bytes));
}

void SearchCommandRunner::query(const CommandCall& call, const Index& index) {
  counters_.indexes.queries.add_owned();
  const std::vector<std::string_view> words = words_of_question(*call.spec, call.argv);
  if (words.empty())
    return refuse(call, "ERR FT.PROFILE takes: index SEARCH|AGGREGATE [LIMITED] QUERY query [options]");
  auto question = search::SearchRequest::parse(index.definition, words);
  if (!question) return refuse(call, question.error().message);
  IndexQuery::Plan plan{std::move(*question), indexing::encode_question(index.definition, words), finds_by_terms(index),
                        call.spec->name == "FT.PROFILE"};
  plan.may_rank_first = node_.level() >= kEvictionLevel;
  plan.memory = node_.memory.get();
  std::make_shared<IndexQuery>(asker_, call, std::move(plan), delivery(call))->start();
}

bool SearchCommandRunner::has_named(KeyspaceId keyspace) const {
  return std::ranges::any_of(node_.directory.indexes(keyspace).record.indexes, is_named);
}

void SearchCommandRunner::drop_named(KeyspaceId keyspace, ReplyDone done) {
  request({.kind = Request::Kind::kDropIndex, .slot = keyspace.value},
          [done = std::move(done)](std::string_view reply) { done(reply.starts_with('-') ? reply : ""); });
}

// With databases the index would forbid SWAPDB.
void SearchCommandRunner::want_labels(KeyspaceId keyspace) {
  if (node_.level() < kIndexesLevel || is_ordered(keyspace) || (is_default(keyspace) && node_.directory.whole()))
    return;
  if (node_.directory.indexes(keyspace).record.find("") != nullptr || !labels_asked_.insert(keyspace).second) return;
  loop_.run_after(kLabelsAskedFor, [this, keyspace] { labels_asked_.erase(keyspace); });
  request({.kind = Request::Kind::kCreateIndex, .slot = keyspace.value, .text = search::Definition().encode()},
          [](std::string_view /*reply*/) {});
}

// With databases the ranges are always awaited, because they decide about SWAPDB.
void SearchCommandRunner::request(const Request& request, ReplyDone done, bool awaits_ranges) {
  const KeyspaceId keyspace{static_cast<uint32_t>(request.slot)};
  awaits_ranges = awaits_ranges || (is_default(keyspace) && node_.directory.whole());
  ask_group_zero(shared_rows_, loop_, request, loop_.now() + node_.options.wait_for_leader,
                 [this, keyspace, awaits_ranges, done = std::move(done)](std::string_view reply) {
                   std::string text(reply.starts_with('+') ? "+OK\r\n" : reply);
                   if (reply.starts_with(kNoSuchThing) || reply.starts_with(kCannotBe)) text.erase(1, text.find(' '));
                   if (!awaits_ranges || reply.starts_with('-')) return loop_.run_later([done, text] { done(text); });
                   const auto all_follow = [this, keyspace,
                                            version = node_.directory.indexes(keyspace).record.version] {
                     return std::ranges::all_of(node_.directory.range_map().spans(keyspace), [&](const auto& span) {
                       const sharding::RangeDescriptor& row = *node_.directory.find_range(span.range);
                       return row.index_version >= version && !row.order.fences;
                     });
                   };
                   loop_.poll_until(loop_.now() + node_.options.wait_for_leader, all_follow,
                                    [this, done, text] { loop_.run_later([done, text] { done(text); }); });
                 });
}

ReplyDone SearchCommandRunner::delivery(const CommandCall& call) {
  return [&router = asker_.router, target = call.target](std::string_view reply) { router.deliver(target, reply); };
}

void SearchCommandRunner::answer(const CommandCall& call, std::string reply) {
  loop_.run_later([deliver = delivery(call), reply = std::move(reply)] { deliver(reply); });
}

void SearchCommandRunner::refuse(const CommandCall& call, std::string_view error) { answer(call, error_reply(error)); }

}  // namespace cairn::server
