#include "server/coordination/clients/time_series_command_runner.h"

#include <algorithm>
#include <deque>
#include <map>
#include <ranges>

#include "base/fields.h"
#include "consensus/protocol.h"
#include "server/call/outcome.h"
#include "server/cluster/state/key_move.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/series/search/delivery.h"
#include "server/commands/series/search/key_page.h"
#include "server/commands/series/search/plot.h"
#include "server/commands/series/search/search_reply.h"
#include "server/coordination/indexes/search_command_runner.h"
#include "server/resp/messages.h"
#include "server/routing/range_broadcast.h"
#include "server/routing/range_walk.h"
#include "server/session/hub.h"
#include "server/session/shared/wording.h"
#include "sharding/key_encoding.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {
// The keys per page are limited, because a page that is read in the background pins all their rows.
constexpr size_t kKeysOfFirstPage = 16, kKeysOfPageMax = 128;
// If the pages are larger than this, the reply is built on a background thread.
constexpr size_t kBytesOnLoopMax = size_t{16} << 10;
// Memory is reserved for the pages and for the reply, which is about twice their size.
constexpr size_t kCopiesOfPages = 3;
constexpr size_t kBatchesOfSlice = 1024, kBytesOfSlice = size_t{1} << 20, kSlicesAtOnce = 4;
constexpr Duration kKeyspacesAwaited = 2 * kSecond;
constexpr std::string_view kNoSeriesThere = "ERR TSDB: a convergent keyspace holds no time series";
constexpr std::string_view kUnreadablePage = "ERR internal error: the answer of a range could not be read";
constexpr ReplyTarget kOwnCall{{ReplyTarget::Kind::kCallback, {}, 0, 0}};

}  // namespace

// Searches one keyspace after another. In each range it alternates between listing a page of keys and reading their
// series.
class TimeSeriesCommandRunner::Searching : public std::enable_shared_from_this<Searching> {
 public:
  // `memory` counts the pages, and the reply that is made of them.
  using Ended = std::function<void(Pages pages, MemoryReservation memory, std::string_view error)>;
  Searching(TimeSeriesCommandRunner& owner, const CommandCall& call, const series::Search& search, size_t bytes_max,
            Ended ended)
      : owner_(owner),
        call_{&series::kKeyPageCommand, {}, call.place, 2, call.target},
        selected_{0, call.place.keyspace, call.place.database},
        filter_(series::encode(search.matchers)),
        reading_(search.reading.encode()),
        latest_(search.reading.latest),
        bytes_max_(bytes_max),
        ended_(std::move(ended)) {
    if (call_.target.consistency == Consistency::kSession) call_.target.consistency = Consistency::kDefault;
    for (const KeyspaceChoices::Rule& rule : choices_.rules) {
      const KeyspaceId taker = choices_.keyspace_of(selected_, rule.prefix);
      if (!consensus::is_convergent(taker)) keyspaces_.insert(taker);
    }
    for (const KeyspaceChoices::Rule& rule : choices_.pending_rules) {
      if (choices_.concerns(rule, selected_) && !consensus::is_convergent(rule.to)) keyspaces_.insert(rule.to);
    }
  }

  void ask_next_keyspace() {
    const KeyspaceId keyspace = call_.place.keyspace = keyspaces_.extract(keyspaces_.begin()).value();
    RangeBroadcast all{call_, kNever, {}, {}};
    all.part_for = [this, keyspace](const sharding::RangeMap::Span& span) {
      auto [from, to] = row_key_bounds_of_span(keyspace, span);
      return next_part(std::make_shared<Cursor>(Cursor{{std::move(from), std::move(to)}}));
    };
    all.done = [this, self = shared_from_this()](const std::vector<std::string>&, std::string_view error) {
      if (error.empty() && !keyspaces_.empty()) return ask_next_keyspace();
      ended_(std::move(pages_), std::move(memory_), error);
    };
    broadcast_to_ranges(owner_.loop_, owner_.ranges_, owner_.range_router_, std::move(all));
  }

 private:
  struct Cursor {
    series::Stretch left;
    std::deque<std::string> keys = {};  // The listed keys whose series have not been read yet.
    size_t keys_at_once = kKeysOfFirstPage;
  };
  static RangeBroadcast::Part failure(std::string_view text) { return {.error = error_reply(text)}; }

  RangeBroadcast::Part next_part(const std::shared_ptr<Cursor>& cursor) {
    if (!cursor->keys.empty()) {
      std::vector<std::string> arguments{filter_, reading_, latest_ ? "LATEST" : ""};
      std::copy_n(cursor->keys.begin(), std::min(cursor->keys.size(), cursor->keys_at_once),
                  std::back_inserter(arguments));
      return {&series::kSamplePageCommand, std::move(arguments), sharding::key_slot(cursor->keys.front()),
              [this, cursor](std::string_view reply) { return take_series(cursor, reply); }};
    }
    if (cursor->left.from >= cursor->left.to) return {};
    std::vector<std::string> arguments = series::key_page_arguments(cursor->left, filter_);
    arguments.push_back(
        to_bytes(known_fences_of(*choices_.known_fences, call_.place.keyspace) | std::ranges::to<std::vector>()));
    return {&series::kKeyPageCommand, std::move(arguments), series::first_slot(cursor->left),
            [this, cursor](std::string_view reply) { return take_keys(cursor, reply); }};
  }

  bool is_reached_by_name(std::string_view key) const {
    return choices_.keyspace_of(selected_, key) == call_.place.keyspace ||
           std::ranges::any_of(choices_.pending_rules, [&](const KeyspaceChoices::Rule& rule) {
             return rule.to == call_.place.keyspace && key.starts_with(rule.prefix) &&
                    choices_.concerns(rule, selected_);
           });
  }

  RangeBroadcast::Part take_keys(const std::shared_ptr<Cursor>& cursor, std::string_view reply) {
    auto page = decode_bulk<series::KeyPage>(reply);
    if (!page || page->next <= cursor->left.from) return failure(kUnreadablePage);
    cursor->left.from = std::move(page->next);
    if (!page->keys.empty()) owner_.indexes_.create_label_index_if_missing(call_.place.keyspace);
    for (std::string& key : page->keys) {
      if (is_reached_by_name(key)) cursor->keys.push_back(std::move(key));
    }
    return next_part(cursor);
  }

  // A range fetches rows for all keys that it is given, so it gets about as many as fit into a page.
  RangeBroadcast::Part take_series(const std::shared_ptr<Cursor>& cursor, std::string_view reply) {
    Decoder page(take_head(reply).text);
    const size_t done = page.u32();
    if (done == 0 || done > cursor->keys.size()) return failure(kUnreadablePage);
    cursor->keys.erase(cursor->keys.begin(), cursor->keys.begin() + static_cast<ptrdiff_t>(done));
    if (!cursor->keys.empty()) cursor->keys_at_once = std::min(2 * done, kKeysOfPageMax);
    bytes_ += page.remaining();
    if (bytes_ > bytes_max_) return failure(kReplyTooLong);
    MemoryBudget& budget = *owner_.node_.memory;
    if (!budget.try_reserve(memory_, MemoryConsumer::kQueries, kCopiesOfPages * bytes_))
      return failure(budget.refuse(MemoryConsumer::kQueries));
    if (!page.at_end()) pages_.emplace_back(page.rest());
    return next_part(cursor);
  }

  TimeSeriesCommandRunner& owner_;
  CommandCall call_;
  const Selection selected_;
  const KeyspaceChoices choices_ = owner_.hub_.keyspaces;
  const std::string filter_, reading_;
  const bool latest_;
  const size_t bytes_max_;
  const Ended ended_;
  std::set<KeyspaceId> keyspaces_{selected_.keyspace};  // The keyspaces that remain to be searched.
  Pages pages_;
  size_t bytes_ = 0;
  MemoryReservation memory_;
};

// Sends batches of samples in slices, one per iteration of the event loop. The ranges get their parts of a slice in
// parallel.
class TimeSeriesCommandRunner::Storing : public std::enable_shared_from_this<Storing> {
 public:
  Storing(TimeSeriesCommandRunner& owner, KeyspaceId keyspace,
          std::shared_ptr<const std::vector<series::SampleBatch>> sample_batches, Done<series::Refusals> done)
      : owner_(owner), selected_{0, keyspace, 0}, sample_batches_(std::move(sample_batches)), done_(std::move(done)) {}

  void go_on() {
    if (has_more() && open_ < kSlicesAtOnce) send_slice();
    if (has_more() && open_ < kSlicesAtOnce)
      return owner_.loop_.run_later([self = shared_from_this()] { self->go_on(); });
    if (open_ > 0 || !done_) return;
    std::exchange(done_, {})(error_ ? Result<series::Refusals>(*error_) : refusals_);
  }

 private:
  using Slice = std::vector<const series::SampleBatch*>;
  bool has_more() const { return !error_ && sent_ < sample_batches_->size(); }

  void send_slice() {
    std::map<KeyspaceId, Slice> slices;
    const size_t end = std::min(sent_ + kBatchesOfSlice, sample_batches_->size());
    for (size_t bytes = 0; sent_ < end && bytes < kBytesOfSlice; ++sent_) {
      const series::SampleBatch& sample_batch = (*sample_batches_)[sent_];
      slices[owner_.hub_.keyspaces.keyspace_of(selected_, sample_batch.key)].push_back(&sample_batch);
      bytes += sample_batch.bytes.size();
    }
    for (auto& [keyspace, slice] : slices) {
      if (consensus::is_convergent(keyspace)) {
        error_ = {ErrorCode::kUnsupported, std::string(kNoSeriesThere)};
      } else {
        send(keyspace, std::move(slice));
      }
    }
  }

  void send(KeyspaceId keyspace, Slice slice) {
    if (is_ordered(keyspace)) std::ranges::sort(slice, {}, &series::SampleBatch::key);
    RangeBroadcast all{{&series::kDeliveryCommand, {}, {keyspace, 0}, 2, kOwnCall}, kNever, {}, {}, true};
    all.part_for = [keyspace, slice = std::move(slice)](const auto& span) { return part_of(slice, keyspace, span); };
    all.done = [this, self = shared_from_this()](const std::vector<std::string>& replies, std::string_view error) {
      --open_;
      if (!error.empty() && !error_) error_ = error_in(error_of_parts(error, sample_batches_->size() > 1));
      for (const std::string& reply : replies) {
        const auto refusals = decode_bulk<series::Refusals>(reply);
        if (refusals) refusals_.count_refused_samples(refusals->samples, refusals->why);
        if (!refusals) error_ = {ErrorCode::kUnavailable, std::string(kUnreadablePage)};
      }
      go_on();
    };
    ++open_;
    broadcast_to_ranges(owner_.loop_, owner_.ranges_, owner_.range_router_, std::move(all));
  }

  static RangeBroadcast::Part part_of(const Slice& slice, KeyspaceId keyspace, const sharding::RangeMap::Span& span) {
    const auto first_from = [&](uint32_t slot, const std::string& bound) {
      return std::ranges::partition_point(slice, [&](const series::SampleBatch* sample_batch) {
        return is_ordered(keyspace) ? sharding::key_bound(keyspace, sample_batch->key) < bound
                                    : sample_batch->slot < slot;
      });
    };
    const std::span sample_batches(first_from(span.first_slot, span.start_key),
                                   first_from(span.last_slot + 1, span.end_key));
    if (sample_batches.empty()) return {};
    RangeBroadcast::Part part{&series::kDeliveryCommand, {}, sample_batches[sample_batches.size() / 2]->slot};
    part.arguments.reserve(2 * sample_batches.size());
    for (const series::SampleBatch* sample_batch : sample_batches) {
      part.arguments.push_back(sample_batch->key);
      part.arguments.push_back(sample_batch->bytes);
    }
    return part;
  }

  TimeSeriesCommandRunner& owner_;
  const Selection selected_;
  const std::shared_ptr<const std::vector<series::SampleBatch>> sample_batches_;
  Done<series::Refusals> done_;
  size_t sent_ = 0;  // The number of batches sent.
  size_t open_ = 0;  // The broadcasts under way.
  series::Refusals refusals_;
  std::optional<Error> error_;
};

void TimeSeriesCommandRunner::execute_multi_series_command(const CommandCall& call) {
  struct Work {
    series::ReplyShape shape;
    Pages pages;
    std::string reply;
    MemoryReservation memory;
  };
  const auto work = std::make_shared<Work>();
  series::Search search;
  std::string refusal = series::parse_multi_series_command(call.argv, search, work->shape);
  if (refusal.empty() && consensus::is_convergent(call.place.keyspace)) refusal = kNoSeriesThere;
  const ReplyTarget target = call.target;
  if (!refusal.empty())
    return loop_.run_later([this, target, refusal] { range_router_.deliver(target, error_reply(refusal)); });
  const auto make_reply = [work, proto = call.proto] {
    work->reply = series::build_multi_series_reply(work->shape, std::exchange(work->pages, {}), proto);
  };
  const auto deliver = [this, work, target] { range_router_.deliver(target, work->reply); };
  const auto ended = [=, this](Pages pages, MemoryReservation memory, std::string_view error) {
    if (!error.empty()) return range_router_.deliver(target, error);
    work->pages = std::move(pages);
    work->memory = std::move(memory);
    if (work->memory.bytes() > kCopiesOfPages * kBytesOnLoopMax)
      return loop_.run_command_in_background(make_reply, deliver);
    make_reply();
    deliver();
  };
  if (is_placeholder_keyspace(call.place.keyspace)) return loop_.run_later([ended] { ended({}, {}, {}); });
  std::make_shared<Searching>(*this, call, search, kReplyBytesMax, ended)->ask_next_keyspace();
}

// A remote-write client drops its samples after a permanent error. So a node reports a missing keyspace only if its
// directory is known to be current.
void TimeSeriesCommandRunner::resolve_keyspace_when_current(const std::string& name, Done<KeyspaceId> done) {
  if (hub_.keyspaces.known && !hub_.keyspaces.holds_moving_keys && node_.directory.keyspace_named(name))
    return done(resolve_keyspace(name, true));
  const auto is_current = [this] {
    return hub_.shared != nullptr &&
           hub_.shared->check_freshness_and_renew_lease() == ClusterWideValues::Currency::kCurrent &&
           hub_.keyspaces.known && !hub_.keyspaces.holds_moving_keys;
  };
  loop_.poll_until(loop_.now() + kKeyspacesAwaited, is_current,
                   [this, name, is_current, done = std::move(done)] { done(resolve_keyspace(name, is_current())); });
}

Result<KeyspaceId> TimeSeriesCommandRunner::resolve_keyspace(const std::string& name, bool current) const {
  if (!current) return Error{ErrorCode::kUnavailable, "this node cannot tell whether its keyspaces are current"};
  const std::optional<KeyspaceId> keyspace = node_.directory.keyspace_named(name);
  if (!keyspace) return Error{ErrorCode::kNotFound, "no keyspace of that name"};
  if (const KeyMoves& moves = node_.directory.key_moves(); moves.is_unfinished(*keyspace))
    return Error{ErrorCode::kUnavailable, moves.running_job_text()};
  if (consensus::is_convergent(*keyspace)) return Error{ErrorCode::kUnsupported, std::string(kNoSeriesThere)};
  return *keyspace;
}

void TimeSeriesCommandRunner::find_series_and_samples(KeyspaceId keyspace, const series::Search& search,
                                                      size_t bytes_max, Done<Pages> done) {
  const auto ended = [done = std::move(done)](Pages pages, MemoryReservation /*memory*/, std::string_view reply) {
    if (reply.empty()) return done(std::move(pages));
    Error error = error_in(reply);
    if (error.message == kReplyTooLong) error.code = ErrorCode::kInvalidArgument;
    done(std::move(error));
  };
  const CommandCall call{nullptr, {}, {keyspace, 0}, 2, kOwnCall};
  std::make_shared<Searching>(*this, call, search, bytes_max, ended)->ask_next_keyspace();
}

void TimeSeriesCommandRunner::store_sample_batches(
    KeyspaceId keyspace, std::shared_ptr<const std::vector<series::SampleBatch>> sample_batches,
    Done<series::Refusals> done) {
  std::make_shared<Storing>(*this, keyspace, std::move(sample_batches), std::move(done))->go_on();
}

void TimeSeriesCommandRunner::fetch_plot_data(KeyspaceId keyspace, const std::string& key, uint64_t from_ms,
                                              uint64_t to_ms, uint64_t width, Done<std::optional<series::Plot>> done) {
  const KeyPlace place{hub_.keyspaces.keyspace_of({0, keyspace, 0}, key), sharding::key_slot(key)};
  if (consensus::is_convergent(place.keyspace)) return done(std::optional<series::Plot>());
  const std::string from = std::to_string(from_ms), to = std::to_string(to_ms), columns = std::to_string(width);
  const std::string_view argv[] = {series::kPlotCommand.name, key, from, to, columns};
  const CommandCall call{&series::kPlotCommand, argv, place, 2, kOwnCall};
  range_router_.ask(call, [done = std::move(done)](std::string_view reply) {
    if (reply.starts_with('-')) return done(error_in(reply));
    done(decode_bulk<series::Plot>(reply));
  });
}

}  // namespace cairn::server
