#include "server/coordination/indexes/search_command_runner.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>

#include "server/call/outcome.h"
#include "server/cluster/planner/index_grants.h"
#include "server/cluster/planner/quorum_loss_planner.h"
#include "server/cluster/state/data_plane_metrics.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/acl/authorize.h"
#include "server/commands/index/query_pages.h"
#include "server/commands/index/tolerance.h"
#include "server/commands/key_access.h"
#include "server/commands/search/index_info.h"
#include "server/commands/search/words.h"
#include "server/coordination/indexes/index_query.h"
#include "server/coordination/indexes/index_status.h"
#include "server/coordination/shared/system_row_store.h"
#include "server/ranges/ranges.h"
#include "server/resp/messages.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {
constexpr Duration kLabelsAskedFor = 10 * kSecond;
// FT.CREATE waits this long for the build. Some clients give up on a command after one second.
constexpr Duration kBuildAwaitedFor = 600 * kMillisecond;

bool is_user_defined_index(const IndexRecord::Index& index) { return !index.definition.of_labels(); }

bool can_route_by_terms(const IndexRecord::Index& index) {
  return index.definition.scope != search::Scope::kLocal && index.percent == IndexRecord::kBuilt;
}

// Returns the arguments of the query. FT.PROFILE and FT.EXPLAIN wrap another command, which this extracts.
Result<std::vector<std::string_view>> unwrap_profile_or_explain_query(const CommandSpec& spec, Argv argv) {
  std::vector<std::string_view> words(argv.begin(), argv.end());
  words[0] = spec.name.starts_with("FT.EXPLAIN") ? "FT.SEARCH" : spec.name;
  if (spec.name != "FT.PROFILE") return words;
  search::Failure failure;
  search::ArgumentReader in(argv.subspan(2), failure);
  const bool searches = in.try_consume("SEARCH");
  if (!searches && !in.try_consume("AGGREGATE")) in.reject_next_argument();
  in.try_consume("LIMITED");
  if (!in.try_consume("QUERY")) in.reject_next_argument();
  if (!in.more()) failure.fail("ERR FT.PROFILE needs a query behind QUERY");
  if (failure.failed()) return failure.error();
  words[0] = searches ? "FT.SEARCH" : "FT.AGGREGATE";
  words.erase(words.begin() + 2, words.end() - std::ssize(in.rest()));
  return words;
}

SearchCursors::Owner owner_of_cursors(const CommandCall& call, const IndexRecord::Index& index) {
  return {call.place.keyspace, index.definition.name, index.definition.prefixes, index.lasting_id()};
}

// The system range keeps no receipts, so a lost reply leaves the outcome unknown. Dropping an index can safely be
// retried, because index ids are never reused.
void send_index_request_retrying_drop(SystemRowStore& shared, const Loop& loop, const Request& request,
                                      Instant deadline, ReplyDone done) {
  shared.submit_to_system_leader(request, [&shared, &loop, request, deadline,
                                           done = std::move(done)](std::string_view reply) {
    if (request.kind != Request::Kind::kDropIndex || outcome_of(reply) != Outcome::kUnknown || loop.now() >= deadline)
      return done(reply);
    const auto settle = [&shared, done, doubt = std::string(reply)](std::string_view second) {
      second.starts_with(kNoSuchThing) ? shared.await_visible_on_all_nodes(done)
                                       : done(second.starts_with('-') ? doubt : second);
    };
    loop.run_later([&shared, &loop, request, deadline, settle] {
      send_index_request_retrying_drop(shared, loop, request, deadline, settle);
    });
  });
}
}  // namespace

SearchCommandRunner::SearchCommandRunner(const DataPlanePart& part, const Ranges& ranges, RangeRouter& range_router,
                                         SystemRowStore& system_rows)
    : DataPlanePart(part),
      asker_{loop_, ranges, range_router},
      system_rows_(system_rows),
      cursors_(loop_, *node_.memory) {}

const IndexRecord& SearchCommandRunner::index_record_of(KeyPlace place) const {
  static const IndexRecord none;
  return place.database == 0 ? node_.directory.indexes(place.keyspace).record : none;
}

void SearchCommandRunner::close_orphaned_or_idle_cursors() {
  // A snapshot of the system range empties the directory for a moment.
  if (cursors_.size() == 0 || !node_.directory_loaded || !node_.directory.cluster()) return;
  cursors_.close_cursors_of_dropped_indexes([this](const SearchCursors::Owner& owner) {
    const Index* index = node_.directory.indexes(owner.keyspace).record.find(owner.index);
    return index != nullptr && index->lasting_id() == owner.index_id;
  });
  const MemoryBudget& budget = *node_.memory;
  const bool worth_closing = budget.used(MemoryConsumer::kQueries) > budget.total() / 16;
  if (worth_closing && (budget.left() == 0 || budget.has_waiting_turns())) cursors_.close_oldest_abandoned();
}

// An index is reported as unknown only after this node has caught up with the system range (`is_metadata_current`).
void SearchCommandRunner::execute(const CommandCall& call, bool is_metadata_current) {
  const std::string_view name = call.spec->name;
  if (name == "FT.CREATE") return create_index(call);
  const std::string_view named = acl::search_index_name_argument(name, call.argv);
  const Index* index = named.empty() ? nullptr : index_record_of(call.place).find_by_name_or_alias(named);
  if (!is_metadata_current && (index == nullptr || !index->failure.empty() || name.starts_with("FT.DROP"))) {
    return system_rows_.refresh_keyspaces([this, command = OwnedCommand(call)](std::string_view reply) {
      std::vector<std::string_view> argv;
      reply.starts_with('-') ? asker_.router.deliver(command.target(), reply) : execute(command.call(argv), true);
    });
  }
  if (name == "FT._LIST") return list_indexes(call);
  if (index == nullptr) return deliver_error_later(call, acl::unknown_index_error(name, named));
  if (name.starts_with("FT.DROP")) return drop_index(call, *index);
  if (name == "FT.ALTER" || name.starts_with("FT.ALIAS")) return alter_index(call, *index);
  if (name == "FT.CURSOR") return read_or_delete_cursor(call, *index);
  if (name == "FT.INFO") return answer_ft_info(call, *index);
  if (!index->failure.empty())
    return deliver_error_later(call,
                               "ERR the index has failed, because " + index->failure + "; drop it, and make it again");
  name.starts_with("FT.EXPLAIN") ? explain(call, *index) : start_query(call, *index);
}

// With a UNIQUE field, the reply waits until all ranges enforce the constraint. It also waits for a short build.
// Applications load their documents right after FT.CREATE. The build would then have to yield to that load and go
// through all of it, and queries would scan meanwhile.
void SearchCommandRunner::create_index(const CommandCall& call) {
  const Result<search::Definition> index = search::parse_definition(call.argv);
  if (!index) return deliver_error_later(call, index.error().message);
  if (call.place.database != 0) return deliver_error_later(call, "ERR Cannot create index on db != 0");
  const auto build_has_ended = [this, place = call.place, name = index->name] {
    const Index* made = index_record_of(place).find(name);
    return made == nullptr || made->percent == IndexRecord::kBuilt || !made->failure.empty();
  };
  // NOLINTNEXTLINE(clang-analyzer-cplusplus.NewDeleteLeaks): the std::function frees its target
  auto await_build = [this, build_has_ended, deadline = loop_.now() + kBuildAwaitedFor,
                      deliver = reply_callback(call)](std::string_view reply) {
    if (reply.starts_with('-')) return deliver(reply);
    loop_.poll_until(deadline, build_has_ended, [deliver, text = std::string(reply)] { deliver(text); });
  };
  submit_index_change({.kind = Request::Kind::kCreateIndex, .slot = call.place.keyspace.value, .text = index->encode()},
                      std::move(await_build), index->scope == search::Scope::kGlobal);
}

void SearchCommandRunner::drop_index(const CommandCall& call, const Index& index) {
  const bool older = call.spec->name == "FT.DROP", has_option = call.argv.size() > 2 && !call.argv[2].empty();
  const bool is_known = !has_option || equals_ignoring_case(call.argv[2], older ? "KEEPDOCS" : "DD");
  if (!is_known || call.argv.size() > 3)
    return deliver_error_later(call, "ERR unknown argument " + quote_for_error(call.argv[is_known ? 3 : 2]));
  const bool deletes = has_option != older;
  const Request dropped{
      .kind = Request::Kind::kDropIndex, .slot = call.place.keyspace.value, .serial = index.lasting_id()};
  if (!deletes) return submit_index_change(dropped, reply_callback(call));
  const std::array<std::string_view, 3> words{"FT.SEARCH", call.argv[1], "*"};
  auto question = search::SearchRequest::parse(index.definition, words);
  if (!question) return deliver_error_later(call, question.error().message);
  IndexQuery::Plan plan{std::move(*question), indexing::encode_search_request(index.definition, words)};
  plan.deletes = true;
  std::make_shared<IndexQuery>(asker_, call, std::move(plan),
                               [this, dropped, deliver = reply_callback(call)](auto reply) {
                                 if (reply.starts_with('-')) return deliver(reply);
                                 submit_index_change(dropped, [deliver](std::string_view second) {
                                   // It is fine if another client has dropped the index first. After any other error,
                                   // the index remains but its documents are deleted.
                                   const bool failed = outcome_of(second) != Outcome::kDone;
                                   deliver(failed ? error_of_parts(second, true) : second);
                                 });
                               })
      ->start();
}

// The leader of the system range applies the change to the latest definition, so no concurrent change is lost.
void SearchCommandRunner::alter_index(const CommandCall& call, const Index& index) {
  std::vector<std::string_view> words(call.argv.begin(), call.argv.end());
  words[0] = call.spec->name;
  const Request wanted = make_index_change_request(call.place.keyspace, words);
  if (wanted.text.size() > kIndexRecordBytesMax)
    return deliver_error_later(call, fmt::format("ERR more than {} bytes in the command", kIndexRecordBytesMax));
  submit_index_change(wanted, reply_callback(call),
                      words[0] == "FT.ALTER" && index.definition.scope == search::Scope::kGlobal);
}

void SearchCommandRunner::read_or_delete_cursor(const CommandCall& call, const Index& index) {
  search::Failure failure;
  search::ArgumentReader in(call.argv.subspan(1), failure);
  const bool reads = in.try_consume("READ");
  if (!reads && !in.try_consume("DEL")) in.reject_next_argument();
  in.read_word();
  const uint64_t id = in.read_count();
  // A COUNT of 0 keeps that of WITHCURSOR.
  const uint64_t rows = reads && in.try_consume("COUNT") ? in.read_count() : 0;
  if (in.more()) in.reject_next_argument();
  if (failure.failed()) return deliver_error_later(call, failure.error().message);
  const SearchCursors::Owner owner = owner_of_cursors(call, index);
  if (reads) return cursors_.read_next_rows(owner, id, rows, call.proto, reply_callback(call));
  cursors_.remove(owner, id) ? deliver_reply_later(call, "+OK\r\n")
                             : deliver_error_later(call, "Cursor does not exist");
}

void SearchCommandRunner::list_indexes(const CommandCall& call) {
  const std::vector<Index>& all = index_record_of(call.place).indexes;
  std::string bytes;
  RespWriter reply(bytes, call.proto);
  reply.set(static_cast<size_t>(std::ranges::count_if(all, is_user_defined_index)));
  for (const Index& index : all | std::views::filter(is_user_defined_index)) reply.bulk(index.definition.name);
  deliver_reply_later(call, std::move(bytes));
}

void SearchCommandRunner::answer_ft_info(const CommandCall& call, const Index& index) {
  const bool has_remark = index.failure.empty() && !index.failure_of_change.empty();
  const char* const cause =
      index.failure_of_change.starts_with(indexing::kDuplicatesKept) ? "" : "FT.ALTER is undone, because ";
  const search::IndexFigures known{.building = false,
                                   .broken = has_remark ? cause + index.failure_of_change : index.failure,
                                   .aliases = index.aliases,
                                   .cursors_of_index = cursors_.count_owned_by(owner_of_cursors(call, index)),
                                   .cursors_of_node = cursors_.size(),
                                   .cursors_max = SearchCursors::kCursorsMax};
  if (!index.failure.empty())
    return deliver_reply_later(call, search::build_ft_info_reply(index.definition, known, call.proto));
  const auto tell = [index, known, proto = call.proto, deliver = reply_callback(call)](const indexing::StatusPage& all,
                                                                                       std::string_view error) {
    if (!error.empty()) return deliver(error);
    // A global index counts as built when this node uses its terms.
    const bool built = all.slots_built == sharding::kSlots &&
                       (index.definition.scope == search::Scope::kLocal || can_route_by_terms(index));
    constexpr double kNearlyBuilt = 0.99;
    const double share = built ? 1 : std::min(static_cast<double>(all.slots_passed) / sharding::kSlots, kNearlyBuilt);
    search::IndexFigures figures = known;
    figures.documents = all.documents;
    figures.failures = all.failures;
    figures.failure = all.failure;
    figures.failed_key = all.failed_key;
    figures.share_built = share;
    figures.building = !built;
    figures.lag_ms = all.lag_ms;
    deliver(search::build_ft_info_reply(index.definition, figures, proto));
  };
  gather_index_status_from_ranges(asker_, call, index.definition, true, tell);
}

void SearchCommandRunner::explain(const CommandCall& call, const Index& index) {
  const auto parsed =
      search::SearchRequest::parse(index.definition, *unwrap_profile_or_explain_query(*call.spec, call.argv));
  if (!parsed) return deliver_error_later(call, parsed.error().message);
  const search::SearchRequest& question = **parsed;
  const size_t ranges = asker_.ranges.map().spans(call.place.keyspace).size();
  std::string text = question.explain(), bytes;
  if (question.keys()) {
    text += "It asks the ranges of its keys.\n";
  } else if (can_route_by_terms(index) && !question.by_scan() && !required_terms_for_routing(question).empty()) {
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
  deliver_reply_later(call, std::move(bytes));
}

void SearchCommandRunner::start_query(const CommandCall& call, const Index& index) {
  counters_.indexes.queries.add_owned();
  const auto words = unwrap_profile_or_explain_query(*call.spec, call.argv);
  if (!words) return deliver_error_later(call, words.error().message);
  auto question = search::SearchRequest::parse(index.definition, *words);
  if (!question) return deliver_error_later(call, question.error().message);
  IndexQuery::Plan plan{std::move(*question), indexing::encode_search_request(index.definition, *words),
                        can_route_by_terms(index), call.spec->name == "FT.PROFILE"};
  // During a recovery, ranges may have lost postings before the metadata says that the index is built again.
  plan.by_terms = plan.by_terms && !has_unrecorded_lost_nodes(node_.identity.given_up, node_.directory);
  if (plan.question->cursor()) {
    if (plan.profiles) return deliver_error_later(call, "ERR Cairn does not support WITHCURSOR in FT.PROFILE");
    plan.hand_over = [this, owner = owner_of_cursors(call, index), question = plan.question, proto = call.proto](
                         std::unique_ptr<search::SearchReplyBuilder> rows, MemoryReservation memory, ReplyDone done) {
      cursors_.open_and_send_first_rows({owner, question, std::move(rows), std::move(memory)}, proto, std::move(done));
    };
  }
  plan.memory = node_.memory.get();
  plan.make_room = [this] { return cursors_.close_oldest_abandoned(); };
  std::make_shared<IndexQuery>(asker_, call, std::move(plan), reply_callback(call))->start();
}

bool SearchCommandRunner::has_user_defined_indexes(KeyspaceId keyspace) const {
  return std::ranges::any_of(node_.directory.indexes(keyspace).record.indexes, is_user_defined_index);
}

void SearchCommandRunner::drop_user_defined_indexes(KeyspaceId keyspace, ReplyDone done) {
  submit_index_change({.kind = Request::Kind::kDropIndex, .slot = keyspace.value},
                      [done = std::move(done)](std::string_view reply) { done(reply.starts_with('-') ? reply : ""); });
}

// A keyspace with numbered databases gets no label index, because an index would prevent SWAPDB.
void SearchCommandRunner::create_label_index_if_missing(KeyspaceId keyspace) {
  if (is_ordered(keyspace) || (is_default(keyspace) && node_.directory.whole())) return;
  if (node_.directory.indexes(keyspace).record.find("") != nullptr || !labels_asked_.insert(keyspace).second) return;
  loop_.run_after(kLabelsAskedFor, [this, keyspace] { labels_asked_.erase(keyspace); });
  submit_index_change(
      {.kind = Request::Kind::kCreateIndex, .slot = keyspace.value, .text = search::Definition().encode()},
      [](std::string_view /*reply*/) {});
}

// With numbered databases, the reply always waits until the ranges know the change, because they decide whether SWAPDB
// is allowed.
void SearchCommandRunner::submit_index_change(const Request& request, ReplyDone done, bool awaits_ranges) {
  const KeyspaceId keyspace{static_cast<uint32_t>(request.slot)};
  awaits_ranges = awaits_ranges || (is_default(keyspace) && node_.directory.whole());
  send_index_request_retrying_drop(
      system_rows_, loop_, request, loop_.now() + node_.options.wait_for_leader,
      [this, keyspace, awaits_ranges, done = std::move(done)](std::string_view reply) {
        std::string text(reply.starts_with('+') ? "+OK\r\n" : reply);
        if (reply.starts_with(kNoSuchThing) || reply.starts_with(kCannotBe)) text.erase(1, text.find(' '));
        if (!awaits_ranges || reply.starts_with('-')) return loop_.run_later([done, text] { done(text); });
        const auto all_follow = [this, keyspace, version = node_.directory.indexes(keyspace).record.version] {
          return std::ranges::all_of(node_.directory.range_map().spans(keyspace), [&](const auto& span) {
            const sharding::RangeDescriptor& row = *node_.directory.find_range(span.range);
            return row.index_version >= version && !row.order.fences;
          });
        };
        loop_.poll_until(loop_.now() + node_.options.wait_for_leader, all_follow,
                         [this, done, text] { loop_.run_later([done, text] { done(text); }); });
      });
}

ReplyDone SearchCommandRunner::reply_callback(const CommandCall& call) {
  return [&router = asker_.router, target = call.target](std::string_view reply) { router.deliver(target, reply); };
}

void SearchCommandRunner::deliver_reply_later(const CommandCall& call, std::string reply) {
  loop_.run_later([deliver = reply_callback(call), reply = std::move(reply)] { deliver(reply); });
}

void SearchCommandRunner::deliver_error_later(const CommandCall& call, std::string_view error) {
  deliver_reply_later(call, error_reply(error));
}

}  // namespace cairn::server
